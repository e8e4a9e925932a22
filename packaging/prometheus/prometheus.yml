# An example configuration for a Prometheus on another host.  The alert rules and the dashboard need these job names,
# and the label `cluster` on every target.  The hosts are those of docs/operations/cluster.md and teams.md.
global:
  scrape_interval: 15s # With a longer interval, HoldfastNoLeader cannot tell a short outage from an election.
  evaluation_interval: 15s

rule_files:
  - holdfast.rules.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["localhost:9093"]

scrape_configs:
  - job_name: holdfast-node # In node.conf: "http HOST:7200" and "http-insecure".
    static_configs:
      - targets: ["a:7200", "b:7200", "c:7200"]
        labels: {cluster: main}
  - job_name: holdfast-mount # In mounts/locks.conf: "http HOST:7201" and "http_insecure".
    static_configs:
      - targets: ["a:7201", "b:7201", "c:7201", "web1:7201"] # Each node also has a mount.
        labels: {cluster: main}
  - job_name: holdfast-gateway # Use the names that were given to "holdfast cluster invite gateway --name".
    scheme: https
    tls_config:
      ca_file: holdfast-ca.crt # A copy of a gateway's /etc/holdfast/tls-gateway/ca.crt, next to this file.
    static_configs:
      - targets: ["a:8443", "b:8443"]
        labels: {cluster: main}
