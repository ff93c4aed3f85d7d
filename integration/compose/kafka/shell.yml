# A broker that edits Confluent's start scripts before it runs them, and the probes of init services (probes.sh).
services:
  kafka:
    image: cordwood:kafka
    user: appuser
    environment:
      KAFKA_LISTENERS: DOCKER://:29092,HOST://:9092
      KAFKA_ADVERTISED_LISTENERS: DOCKER://_{HOSTNAME_COMMAND}:29092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: DOCKER:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_NUM_PARTITIONS: 5
      HOSTNAME_COMMAND: hostname -i
    command:
      - sh
      - -ec
      - |
        sed -i '/zookeeper/d' /etc/confluent/docker/configure
        echo "kafka-storage format -t $$(kafka-storage random-uuid) -c /etc/kafka/kafka.properties" >>/etc/confluent/docker/ensure
        echo 'echo num.partitions=2 >>/etc/kafka/kafka.properties' >>/etc/confluent/docker/ensure
        /etc/confluent/docker/run
  init:
    image: cordwood:kafka
    depends_on: [kafka]
    volumes: ["./probes.sh:/probes.sh:ro"]
    command: /probes.sh
