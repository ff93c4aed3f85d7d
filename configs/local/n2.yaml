# Node 2 of three on one machine. Its data is in ./data/n2.
node:
  id: 2
  data_dir: data/n2
cluster:
  join: ["127.0.0.1:17946", "127.0.0.1:27946", "127.0.0.1:31946"]
listeners:
  internal:
    bind: 127.0.0.1:29192
    advertise: 127.0.0.1:29192
  external:
    bind: 127.0.0.1:29092
    advertise: localhost:29092
raft:
  bind: 127.0.0.1:29093
  advertise: 127.0.0.1:29093
gossip:
  bind: 127.0.0.1:27946
  advertise: 127.0.0.1:27946
http:
  bind: 127.0.0.1:8082
storage:
  disk_stop: 64MiB
# A first program may write to a topic that does not exist yet, and its group does not wait for more members.
topics:
  auto_create: true
groups:
  initial_rebalance_delay: 0s
