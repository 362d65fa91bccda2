# The Prometheus configuration for the rules and the dashboard in this directory. Use one scrape job per cluster.
# See docs/operations/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

scrape_configs:
  - job_name: raftsman
    # With TLS and tokens, uncomment the next three lines. Put both files in this directory; `viewer-token` contains a viewer token.
    # scheme: https
    # tls_config: {ca_file: ca.pem}
    # authorization: {credentials_file: viewer-token}
    static_configs:
      - targets: ["n1:5870", "n2:5870", "n3:5870"]
  # TaskTrackers that were started with `--http`.
  - job_name: raftsman-tasktrackers
    # If they use `--http-cert-file`, uncomment the next two lines.
    # scheme: https
    # tls_config: {ca_file: ca.pem}
    static_configs:
      - targets: ["w1:5880", "w2:5880"]
