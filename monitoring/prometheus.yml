# What Prometheus needs for the rules and the dashboard beside this file. One scrape job is one cluster; docs/operations/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

scrape_configs:
  - job_name: raftsman
    # With TLS and tokens. Both files lie beside this one; the second has a viewer's token.
    # scheme: https
    # tls_config: {ca_file: ca.pem}
    # authorization: {credentials_file: viewer-token}
    static_configs:
      - targets: ["n1:5870", "n2:5870", "n3:5870"]
  # Those that run with `--http`.
  - job_name: raftsman-tasktrackers
    # And with `--http-cert-file`.
    # scheme: https
    # tls_config: {ca_file: ca.pem}
    static_configs:
      - targets: ["w1:5880", "w2:5880"]
