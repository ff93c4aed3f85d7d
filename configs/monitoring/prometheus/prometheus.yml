# Scrapes the nodes of docker-compose.yml. For nodes that require a login, see docs/operate/http-logins.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: cordwood
    static_configs: [{ targets: ["n1:8080", "n2:8080", "n3:8080"] }]
