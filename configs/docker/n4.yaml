# The node that compose.n4.yml adds. All other keys keep the defaults of configs/cordwood.yaml.
node:
  id: 4
  data_dir: /var/lib/cordwood
cluster:
  join: [n1:7946, n2:7946, n3:7946]
listeners:
  # For other containers.
  internal:
    bind: 0.0.0.0:9092
    advertise: n4:9092
  # For clients on the host, through the published port.
  external:
    bind: 0.0.0.0:19092
    advertise: localhost:32092
raft:
  bind: 0.0.0.0:9093
  advertise: n4:9093
gossip:
  bind: 0.0.0.0:7946
  advertise: n4:7946
http:
  bind: 0.0.0.0:8080
  advertise: localhost:8084
# A first program may write to a topic that does not exist yet, and its group does not wait for more members.
topics:
  auto_create: true
groups:
  initial_rebalance_delay: 0s
