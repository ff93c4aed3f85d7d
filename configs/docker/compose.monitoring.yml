# Adds Prometheus (http://localhost:9090) and Grafana (http://localhost:3000) to docker-compose.yml: make up MONITORING=1.
# Neither requires a login, so their ports are published on loopback only. Paths are relative to docker-compose.yml.

services:
  prometheus:
    image: prom/prometheus:v3.5.0
    volumes: ["./configs/monitoring/prometheus:/etc/prometheus:ro"]
    ports: ["127.0.0.1:9090:9090"]
  grafana:
    image: grafana/grafana:12.1.0
    environment:
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/cordwood/dashboards/cluster.json
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    volumes:
      - ./configs/monitoring/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./configs/monitoring/grafana/dashboards:/etc/cordwood/dashboards:ro
    ports: ["127.0.0.1:3000:3000"]
