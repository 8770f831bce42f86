# Scrapes all peers. Keep the job name, because the alerts depend on it.
global:
  scrape_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: sailring
    # Required if admin.token is set. Put admin.readToken in this file.
    # authorization: { credentials_file: /etc/prometheus/sailring-token }
    # List every worker process: each further one has an admin port that is 100 higher.
    static_configs:
      - targets: ['192.0.2.11:7948', '192.0.2.12:7948', '192.0.2.13:7948']
