# Three nodes. Clients in containers use n1:9092, clients on the host localhost:19092, 29092 and 31092.
# `make up` builds the image from a ready binary; `docker compose up --build` compiles it, without Go on the host.

services:
  n1:
    build: { context: . }
    image: cordwood:latest
    environment: { CORDWOOD_BROKERS: "n1:9092,n2:9092,n3:9092" }
    hostname: n1
    volumes: ["./configs/docker/n1.yaml:/etc/cordwood/cordwood.yaml:ro", "n1:/var/lib/cordwood", "tier:/var/lib/cordwood.tier"]
    command: ["serve", "--config", "/etc/cordwood/cordwood.yaml"]
    ports: ["127.0.0.1:19092:19092", "127.0.0.1:8081:8080"]
    healthcheck: { test: ["CMD", "/cordwood", "health", "--local", "--config", "/etc/cordwood/cordwood.yaml"], interval: 1s, timeout: 3s, retries: 30 }
    stop_grace_period: 30s
    restart: on-failure
  n2:
    build: { context: . }
    image: cordwood:latest
    environment: { CORDWOOD_BROKERS: "n1:9092,n2:9092,n3:9092" }
    hostname: n2
    volumes: ["./configs/docker/n2.yaml:/etc/cordwood/cordwood.yaml:ro", "n2:/var/lib/cordwood", "tier:/var/lib/cordwood.tier"]
    command: ["serve", "--config", "/etc/cordwood/cordwood.yaml"]
    ports: ["127.0.0.1:29092:19092", "127.0.0.1:8082:8080"]
    healthcheck: { test: ["CMD", "/cordwood", "health", "--local", "--config", "/etc/cordwood/cordwood.yaml"], interval: 1s, timeout: 3s, retries: 30 }
    stop_grace_period: 30s
    restart: on-failure
  n3:
    build: { context: . }
    image: cordwood:latest
    environment: { CORDWOOD_BROKERS: "n1:9092,n2:9092,n3:9092" }
    hostname: n3
    volumes: ["./configs/docker/n3.yaml:/etc/cordwood/cordwood.yaml:ro", "n3:/var/lib/cordwood", "tier:/var/lib/cordwood.tier"]
    command: ["serve", "--config", "/etc/cordwood/cordwood.yaml"]
    ports: ["127.0.0.1:31092:19092", "127.0.0.1:8083:8080"]
    healthcheck: { test: ["CMD", "/cordwood", "health", "--local", "--config", "/etc/cordwood/cordwood.yaml"], interval: 1s, timeout: 3s, retries: 30 }
    stop_grace_period: 30s
    restart: on-failure

volumes:
  n1:
  n2:
  n3:
  tier: # empty without make up TIER=1; always mounted, because down -v may skip a volume that no service uses
