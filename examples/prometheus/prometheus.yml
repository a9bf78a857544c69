# Prometheus for Troupe, at core.metrics_address. docs/how-to/monitoring.md says how to make the three files in tls/, a directory beside this file.
global:
  scrape_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: troupe
    scheme: https
    metrics_path: /1.0/metrics
    static_configs:
      - targets: ["10.0.0.1:9100"]
    tls_config:
      ca_file: tls/server.crt
      cert_file: tls/metrics.crt
      key_file: tls/metrics.key
      server_name: my-server # a name in server.crt: the server's host name
