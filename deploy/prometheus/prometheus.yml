# Scrapes every node of a cluster:
#
#   prometheus --config.file=deploy/prometheus/prometheus.yml --storage.tsdb.path=/tmp/prometheus
#
# If access.metrics is "users", add basic_auth with a user that has the "metrics" role.
global:
  scrape_interval: 15s

rule_files:
  - alerts.yml
  - outbox-alerts.yml

scrape_configs:
  - job_name: lumesh
    metrics_path: /metrics
    static_configs:
      # The three nodes that `npm start` runs.
      - targets: ["127.0.0.1:6789", "127.0.0.1:6799", "127.0.0.1:6809"]
      # If this job scrapes several clusters, give each its own label, or they look like one partitioned cluster:
      # - { targets: ["10.0.1.1:6789"], labels: { lumesh_cluster: staging } }
    # In Kubernetes, replace static_configs with DNS discovery through the headless Service in deploy/kubernetes:
    # dns_sd_configs:
    #   - names: ["lumesh-nodes.default.svc.cluster.local"]
    #     type: A
    #     port: 6789
  # For `lumesh outbox --metrics-port 6792`:
  # - job_name: lumesh-outbox
  #   static_configs: [{ targets: ["127.0.0.1:6792"] }]
