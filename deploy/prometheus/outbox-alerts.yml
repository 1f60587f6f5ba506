# Alert rules for `lumesh outbox`, explained in docs/outbox.md. Relays with the same labels `job`, `namespace` and `table`
# are treated as replicas.
groups:
  - name: lumesh-outbox
    rules:
      - alert: LumeshOutboxDown
        # The earlier metrics identify a relay that service discovery no longer lists.
        expr: |
          group by (job, namespace, table) (last_over_time(lumesh_outbox_database_up[1d]))
            unless on (job, namespace, table) lumesh_outbox_database_up == 1
          or on (job, namespace) max by (job, namespace) (up{job="lumesh-outbox"}) == 0
        for: 1m
        annotations:
          summary: "No relay is reading {{ or $labels.table \"the outbox table\" }}"
      - alert: LumeshOutboxBehind
        expr: |
          max by (job, namespace, table) (lumesh_outbox_oldest_row_age_seconds and lumesh_outbox_database_up == 1) > 60
        for: 1m
        annotations:
          summary: "A row of {{ $labels.table }} has waited for over a minute; the relay's log has the cause"
      - alert: LumeshOutboxFailedRows
        expr: max by (job, namespace, table) (lumesh_outbox_failed_rows and lumesh_outbox_database_up == 1) > 0
        annotations:
          summary: "Rows of {{ $labels.table }} cannot be delivered; their error column has the cause"
      - alert: LumeshOutboxDroppedRows
        # The second condition covers rows that were dropped before the first scrape.
        expr: |
          sum by (job, namespace, table) (
            increase(lumesh_outbox_attempts_total{outcome="dropped"}[10m]) > 0
            or (lumesh_outbox_attempts_total{outcome="dropped"} > 0 unless lumesh_outbox_attempts_total offset 10m)
          )
        annotations:
          summary: "Invalid rows were deleted from {{ $labels.table }}; the relay's log has the cause"
