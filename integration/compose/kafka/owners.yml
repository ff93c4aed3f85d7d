# The bind mounts and users of Kafka's images, each with that image's start script. test.sh prepares MOUNTS.
services:
  wurstmeister:
    image: cordwood:kafka
    command: start-kafka.sh
    volumes: ["${MOUNTS}/0:/kafka"]
  apache:
    image: cordwood:kafka
    command: /etc/kafka/docker/run
    volumes: ["${MOUNTS}/1000:/var/lib/kafka/data"]
  bitnami:
    image: cordwood:kafka
    entrypoint: /opt/bitnami/scripts/kafka/entrypoint.sh
    command: /opt/bitnami/scripts/kafka/run.sh
    volumes: ["${MOUNTS}/1001:/bitnami"]
  kafka:
    image: cordwood:kafka
    user: "4321:4321"
    command: kafka-server-start.sh /opt/kafka/config/kraft/server.properties --override log.dirs=/var/lib/kafka/data
    volumes: ["data:/var/lib/kafka"]
volumes:
  data:
