# In the style of confluentinc/cp-kafka: a script is the health check, and a second service creates a topic once it passes.
services:
  kafka:
    image: cordwood:kafka
    hostname: kafka
    environment:
      CLUSTER_ID: Y29yZHdvb2QtZXhhbXBsZQ
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://kafka:29092,CONTROLLER://kafka:29093,PLAINTEXT_HOST://0.0.0.0:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:29093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_DELETE_TOPIC_ENABLE: "true"
      KAFKA_HEAP_OPTS: -Xmx512M -Xms512M
      KAFKA_JMX_PORT: 9101
      KAFKA_LOG4J_ROOT_LOGLEVEL: WARN
    volumes: ["data:/var/lib/kafka/data"]
    healthcheck: { test: "kafka-topics --bootstrap-server kafka:29092 --list", interval: 1s, timeout: 20s, retries: 60 }
  init:
    image: cordwood:kafka
    depends_on: { kafka: { condition: service_healthy } }
    entrypoint: [/bin/sh, -c]
    command: ["kafka-topics --bootstrap-server kafka:29092 --create --if-not-exists --topic orders --partitions 3 --replication-factor 1"]
volumes:
  data:
