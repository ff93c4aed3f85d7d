# In the style of wurstmeister/kafka. The malformed entry and the one with too many replicas must not affect the others.
services:
  kafka:
    image: cordwood:kafka
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      HOSTNAME_COMMAND: echo localhost
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_CREATE_TOPICS: "malformed:many:1,orders:3:1,replicated:1:3,state:1:1:compact"
