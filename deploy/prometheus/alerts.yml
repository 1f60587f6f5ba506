# Alert rules, explained in docs/monitoring.md. Adjust the thresholds to your traffic. The job is called `lumesh` in
# prometheus.yml: where yours has another name, as with Kubernetes' annotations, write that one here.
groups:
  - name: lumesh
    rules:
      - alert: LumeshNodeDown
        expr: up{job="lumesh"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: LumeshViewsDiffer
        # By node, because an instance with --workers has several.
        expr: max(sum by (instance, node) (lumesh_peers{state="alive"})) != min(sum by (instance, node) (lumesh_peers{state="alive"}))
        for: 2m
        annotations:
          summary: "nodes disagree about who is alive: a partition, or a link that works one way only"
      - alert: LumeshGaps
        expr: increase(lumesh_gaps_total[5m]) > 0
        annotations:
          summary: "{{ $labels.instance }} may have missed messages of a peer"
      - alert: LumeshDrops
        # Clients that go without a word are no news: a phone in a tunnel is enough.
        expr: sum by (instance, reason) (rate(lumesh_drops_total{reason!~"unsent|closed|idle_timeout"}[5m])) > 1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} drops: {{ $labels.reason }}"
      - alert: LumeshPublishSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(lumesh_publish_seconds_bucket[5m]))) > 0.25
        for: 5m
        annotations:
          summary: "one publish in a hundred takes more than 250 ms"
      - alert: LumeshPeerQueueGrows
        expr: max by (instance, peer) (lumesh_peer_queue_bytes) > 8388608
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} cannot send to {{ $labels.peer }} as fast as it should"
      - alert: LumeshQueueNotConsumed
        expr: max by (instance, topic) (lumesh_queue_age_seconds) > 60
        for: 1m
        annotations:
          summary: "nobody consumes topic {{ $labels.topic }} of {{ $labels.instance }}"
      - alert: LumeshLuaErrors
        expr: sum by (instance, callback) (rate(lumesh_lua_errors_total[5m])) > 0.1
        for: 5m
        annotations:
          summary: "{{ $labels.callback }} fails on {{ $labels.instance }}"
      - alert: LumeshLoopBlocked
        expr: nodejs_eventloop_lag_p99_seconds{job="lumesh"} > 0.1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} is late by more than 100 ms: too busy, or it does not get CPU or memory"
      - alert: LumeshWebhookFails
        expr: sum by (instance) (rate(lumesh_webhook_requests_total{outcome!="delivered"}[2m])) > 0
        for: 5m
        annotations:
          summary: "a webhook does not take what {{ $labels.instance }} tells it"
      - alert: LumeshCallsRefused
        # A back end with an old key publishes nothing, and perhaps nobody reads its log.
        expr: sum by (instance, kind) (rate(lumesh_api_errors_total{kind=~"not_authorised|forbidden"}[5m])) > 0.1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} refuses calls of back ends: {{ $labels.kind }}"
      - alert: LumeshCertificateEnds
        # A week; less where certificates live for days only.
        expr: min by (instance, cert) (lumesh_certificate_ends_seconds) < 604800
        annotations:
          summary: "{{ $labels.cert }} of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
