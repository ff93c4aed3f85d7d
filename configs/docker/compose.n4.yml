# Adds a fourth node to the running cluster of docker-compose.yml; see docs/start/compose.md. Paths are relative to docker-compose.yml.

services:
  n4:
    image: cordwood:latest
    environment: { CORDWOOD_BROKERS: "n1:9092,n2:9092,n3:9092" }
    hostname: n4
    volumes: ["./configs/docker/n4.yaml:/etc/cordwood/cordwood.yaml:ro", "n4:/var/lib/cordwood"]
    ports: ["127.0.0.1:32092:19092", "127.0.0.1:8084:8080"]
    stop_grace_period: 30s
    restart: on-failure

volumes:
  n4:
