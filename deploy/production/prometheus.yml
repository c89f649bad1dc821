global: {scrape_interval: 15s}
rule_files: [/usr/share/tidemark/alerts.yml, /usr/share/tidemark/production/archive-alerts.yml]
scrape_configs:
  - job_name: tidemark
    scheme: https
    tls_config: {ca_file: /etc/prometheus/tidemark-ca.pem}
    authorization: {credentials_file: /etc/prometheus/tidemark-read.token}
    static_configs:
      - targets: [n1.example:9644, n2.example:9644, n3.example:9644]
  # The node exporter of the machine that verifies the archive.
  - job_name: node
    static_configs:
      - targets: [localhost:9100]
