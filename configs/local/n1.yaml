# Node 1 of three on one machine. Its data is in ./data/n1.
node:
  id: 1
  data_dir: data/n1
cluster:
  join: ["127.0.0.1:17946", "127.0.0.1:27946", "127.0.0.1:31946"]
listeners:
  internal:
    bind: 127.0.0.1:19192
    advertise: 127.0.0.1:19192
  external:
    bind: 127.0.0.1:19092
    advertise: localhost:19092
raft:
  bind: 127.0.0.1:19093
  advertise: 127.0.0.1:19093
gossip:
  bind: 127.0.0.1:17946
  advertise: 127.0.0.1:17946
http:
  bind: 127.0.0.1:8081
storage:
  disk_stop: 64MiB
# A first program may write to a topic that does not exist yet, and its group does not wait for more members.
topics:
  auto_create: true
groups:
  initial_rebalance_delay: 0s
