# Alert rules, explained in docs/monitoring.md. Adjust the thresholds to your traffic.
#
# The rules treat the nodes with the same labels `job`, `namespace` and `lumesh_cluster` as one cluster. Any of these
# labels may be absent. `without (node)` combines the nodes of an instance that was started with --workers.
groups:
  - name: lumesh
    rules:
      - alert: LumeshNodeDown
        # In a job with another name, as with Kubernetes annotations, a node is recognized by its earlier metrics.
        expr: up{job="lumesh"} == 0 or (up == 0 and on (job, instance) last_over_time(lumesh_channels[1d]))
        for: 1m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is not responding to scrapes"
      - alert: LumeshNodeLost
        # Service discovery stops listing a stopped container or a deleted pod, so LumeshNodeDown cannot report it.
        # The second condition leaves partitions to LumeshViewsDiffer.
        expr: |
          max by (job, namespace, lumesh_cluster, peer) (lumesh_peer_dead) > 0
          unless on (job, namespace, lumesh_cluster)
          min by (job, namespace, lumesh_cluster) (lumesh_peers{state="alive"}) + 1
            < count by (job, namespace, lumesh_cluster) (count by (job, namespace, lumesh_cluster, instance, node) (lumesh_peers{state="alive"}))
        for: 1m
        annotations:
          summary: "{{ $labels.peer }} has crashed or is unreachable, and has not rejoined the cluster"
      - alert: LumeshNotScraped
        expr: absent(up{job="lumesh"}) unless on () lumesh_channels
        for: 5m
        annotations:
          summary: "Prometheus finds no lumesh node; all nodes are gone, or the scrape configuration is wrong"
      - alert: LumeshViewsDiffer
        # Selects the nodes with the fewest peers. After an even split, all nodes have the same number of peers, so the rule
        # also compares it with the number of scraped nodes. The inner count merges the series of a node that is scraped
        # through several Services.
        expr: |
          lumesh_peers{state="alive"} == on (job, namespace, lumesh_cluster) group_left () (
            min by (job, namespace, lumesh_cluster) (lumesh_peers{state="alive"}) < max by (job, namespace, lumesh_cluster) (lumesh_peers{state="alive"})
            or min by (job, namespace, lumesh_cluster) (lumesh_peers{state="alive"})
              < count by (job, namespace, lumesh_cluster) (count by (job, namespace, lumesh_cluster, instance, node) (lumesh_peers{state="alive"})) - 1
          )
        for: 2m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} reaches only {{ $value }} of the other nodes; check for a network partition or a one-way link"
      - alert: LumeshSettingsDiffer
        # The delay leaves time for a rolling restart that changes the setting.
        expr: max by (job, namespace, lumesh_cluster, setting) (lumesh_setting_differs) > 0
        for: 15m
        annotations:
          summary: "{{ $labels.setting }} is not the same on all nodes"
      - alert: LumeshNodeCutOff
        expr: max without (node) (lumesh_cut_off) > 0
        for: 1m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is cut off from the cluster and has stopped serving"
      - alert: LumeshWitnessFailing
        expr: max without (node) (lumesh_witness_failing) > 0
        for: 10m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} does not reach its cluster at cluster.witnessUrl"
      - alert: LumeshGaps
        expr: increase(lumesh_gaps_total[5m]) > 0
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} may have missed messages from a peer"
      - alert: LumeshDrops
        # The excluded reasons are routine: mobile clients often disappear without closing the connection.
        expr: sum without (node) (rate(lumesh_drops_total{reason!~"unsent|closed|idle_timeout"}[5m])) > 1
        for: 5m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is dropping messages or connections: {{ $labels.reason }}"
      - alert: LumeshOverloaded
        # The reconnects after a node has failed end sooner than this.
        expr: sum without (node, reason) (rate(lumesh_drops_total{reason=~"login_overload|request_overload"}[1m])) > 0
        for: 3m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is overloaded and refuses new work"
      - alert: LumeshMemoryFull
        expr: lumesh_memory_pressure > 0
        for: 2m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is nearly out of memory and has reached step {{ $value }} of 3"
      - alert: LumeshPublishSlow
        expr: histogram_quantile(0.99, sum by (job, namespace, lumesh_cluster, le) (rate(lumesh_publish_seconds_bucket[5m]))) > 0.25
        for: 5m
        annotations:
          summary: "The p99 publish latency is above 250 ms"
      - alert: LumeshHistoryPublishSlow
        expr: histogram_quantile(0.99, sum by (job, namespace, lumesh_cluster, le) (rate(lumesh_history_append_seconds_bucket[5m]))) > 0.25
        for: 5m
        annotations:
          summary: "The p99 latency of publishes with history is above 250 ms"
      - alert: LumeshPeerQueueGrows
        expr: max without (node) (lumesh_peer_queue_bytes) > 8388608
        for: 1m
        annotations:
          summary: "The send queue from {{ or $labels.pod $labels.instance }} to {{ $labels.peer }} is above 8 MiB"
      - alert: LumeshQueueNotConsumed
        expr: max without (node) (lumesh_queue_age_seconds) > 60
        for: 1m
        annotations:
          summary: "Queue topic {{ $labels.topic }} on {{ or $labels.pod $labels.instance }} is not being consumed"
      - alert: LumeshLuaErrors
        # The second condition detects a callback that runs rarely and fails in over 25% of its runs.
        expr: |
          sum without (node) (rate(lumesh_lua_errors_total[5m])) > 0.1
          or sum without (node) (rate(lumesh_lua_errors_total[3m])) > 0.25 * sum without (node) (rate(lumesh_lua_callbacks_total[3m]))
        for: 5m
        annotations:
          summary: "Lua callback {{ $labels.callback }} is failing on {{ or $labels.pod $labels.instance }}"
      - alert: LumeshDeadlinesOverdue
        # One failing deadline is retried too rarely to fire LumeshLuaErrors.
        expr: max by (job, namespace, lumesh_cluster, map) (lumesh_lua_deadline_overdue_seconds) > 60
        for: 1m
        annotations:
          summary: "A deadline in {{ $labels.map }} is over a minute late; its handler fails or its map is unavailable"
      - alert: LumeshScriptRefused
        expr: max without (node) (lumesh_lua_script_refused) > 0
        for: 1m
        annotations:
          summary: "{{ $labels.script }} failed to reload on {{ or $labels.pod $labels.instance }}; read that node's warning before you restart it"
      - alert: LumeshScriptMemoryHigh
        # lumesh_lua_memory_bytes is unsuitable: it includes garbage, and callbacks can fail well below the limit.
        expr: max without (node) (lumesh_lua_memory_retained_ratio) > 0.5
        for: 1m
        annotations:
          summary: "{{ $labels.script }} retains over half of lua.memoryLimitMb on {{ or $labels.pod $labels.instance }}"
      - alert: LumeshScriptVersionsDiffer
        # Raise the duration if a rolling update takes longer.
        expr: |
          max by (job, namespace, lumesh_cluster, script) (lumesh_lua_script_version)
          != min by (job, namespace, lumesh_cluster, script) (lumesh_lua_script_version)
        for: 15m
        annotations:
          summary: "Nodes run different versions of {{ $labels.script }}"
      - alert: LumeshLoopBlocked
        expr: nodejs_eventloop_lag_p99_seconds > 0.1 and lumesh_channels
        for: 5m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has an event loop lag above 100 ms; it is overloaded or short of CPU or memory"
      - alert: LumeshWebhookFails
        expr: sum without (node, outcome) (rate(lumesh_webhook_requests_total{outcome!="delivered"}[2m])) > 0
        for: 5m
        annotations:
          summary: "Webhook requests from {{ or $labels.pod $labels.instance }} are failing"
      - alert: LumeshCallsRefused
        # A backend with an outdated key cannot publish, which may otherwise go unnoticed.
        expr: sum without (node) (rate(lumesh_api_errors_total{kind=~"not_authorised|forbidden"}[3m])) > 0.01
        for: 5m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is rejecting API requests: {{ $labels.kind }}"
      - alert: LumeshKeySetUnreachable
        # A node requests the keys only when a client logs in. Cached keys remain usable for an hour.
        expr: sum without (node) (rate(lumesh_jwks_fetch_errors_total[5m])) > 0
        for: 10m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} cannot fetch the keys that verify client tokens from jwksUrl"
      - alert: LumeshClockWrong
        # The threshold is the default of clients.token.clockSkewSeconds.
        expr: max without (node) (abs(lumesh_time_seconds - timestamp(lumesh_time_seconds))) > 5
        for: 5m
        annotations:
          summary: "The clock of {{ or $labels.pod $labels.instance }} differs from that of Prometheus by {{ $value | humanizeDuration }}"
      - alert: LumeshCertificateEnds
        # One week. Lower this if you use short-lived certificates.
        expr: min without (node) (lumesh_certificate_ends_seconds) < 604800
        annotations:
          summary: "Certificate {{ $labels.cert }} on {{ or $labels.pod $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: LumeshStorageWaiting
        expr: lumesh_storage_waiting > 0
        for: 2m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has unavailable durable channels"
      - alert: LumeshStorageFull
        expr: lumesh_storage_full > 0
        for: 1m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has no room for durable messages"
      - alert: LumeshReplicaSlow
        expr: lumesh_storage_slow > 0
        for: 30s
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} is a slow replica of durable channels"
      - alert: LumeshStorageDiskLow
        expr: lumesh_storage_free_bytes < 1073741824
        for: 5m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has less than 1 GiB of free disk space"
      - alert: LumeshStorageDamaged
        expr: lumesh_storage_damaged > 0
        for: 1m
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} found a damaged store at startup; if no other node has replicas, stop it and run lumesh storage repair"
      - alert: LumeshBackupOld
        # 30 hours: a daily backup, and six hours to copy and upload it. The gauge is absent until a backup is recorded.
        # The range keeps the value while the nodes restart.
        expr: time() - max by (job, namespace, lumesh_cluster) (max_over_time(lumesh_storage_last_backup_timestamp_seconds[1h])) > 30 * 3600
        for: 5m
        annotations:
          summary: "The last complete backup is {{ $value | humanizeDuration }} old; check the backup job"
      - alert: LumeshInternalError
        # increase() cannot see what a node counted before its first scrape, so the second condition covers a new process.
        expr: |
          increase(lumesh_internal_errors_total[10m]) > 0
          or (lumesh_internal_errors_total > 0 and time() - process_start_time_seconds < 600)
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} had an internal error; its log has the stack trace"
      - alert: LumeshRestartNeeded
        expr: lumesh_restart_needed > 0
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} keeps running after an uncaught exception; restart it"
      - alert: LumeshConsumerBehind
        # The age does not depend on the rate of a queue. Raise it if jobs may wait longer, for example for a retry.
        expr: max by (job, namespace, lumesh_cluster, consumer) (lumesh_consumer_oldest_age_seconds) > 600
        for: 5m
        annotations:
          summary: "Consumer {{ $labels.consumer }} has a message that is over 10 minutes old"
      - alert: LumeshConsumerMissed
        expr: |
          sum by (job, namespace, lumesh_cluster) (
            increase(lumesh_consumer_missed_total[10m]) > 0
            or (lumesh_consumer_missed_total > 0 and time() - process_start_time_seconds < 600)
          )
        annotations:
          summary: "Retention or a purge removed messages that a backend consumer had not acknowledged"
      - alert: LumeshForwardingBehind
        expr: max by (job, namespace, lumesh_cluster, target) (lumesh_forward_overdue_seconds) > 60
        for: 5m
        annotations:
          summary: "Messages for {{ $labels.target }} are forwarded over a minute late"
      - alert: LumeshForwardingMissed
        expr: |
          sum by (job, namespace, lumesh_cluster) (
            increase(lumesh_forward_missed_total[10m]) > 0
            or (lumesh_forward_missed_total > 0 and time() - process_start_time_seconds < 600)
          )
        annotations:
          summary: "Retention removed messages before they were forwarded"
      - alert: LumeshDeadLetters
        expr: |
          sum by (job, namespace, lumesh_cluster) (
            increase(lumesh_consumer_dead_letters_total[10m]) > 0
            or (lumesh_consumer_dead_letters_total > 0 and time() - process_start_time_seconds < 600)
          )
        annotations:
          summary: "Jobs ran out of attempts and were moved to a dead-letter channel"
