# Scrapes a Meetpoint server that was started with --metrics 127.0.0.1:9100.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: meetpoint
    static_configs:
      - targets: ["127.0.0.1:9100"]
  # To scrape a remote server that runs without --metrics, use the viewer token instead:
  # - job_name: meetpoint
  #   scheme: https
  #   # ca_file is a copy of tls/cert.pem from the server's data directory. Omit tls_config if the
  #   # certificate was issued by a public CA.
  #   tls_config: { ca_file: /etc/prometheus/meetpoint.pem, server_name: localhost }
  #   authorization: { credentials_file: /etc/prometheus/meetpoint-viewer-token }
  #   static_configs:
  #     - targets: ["meet.example.org:8080"]
