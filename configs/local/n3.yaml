# Node 3 of three on one machine. Its data is in ./data/n3. Its ports are below 32768, because
# Linux uses the ports above for outgoing connections.
node:
  id: 3
  data_dir: data/n3
cluster:
  join: ["127.0.0.1:17946", "127.0.0.1:27946", "127.0.0.1:31946"]
listeners:
  internal:
    bind: 127.0.0.1:31192
    advertise: 127.0.0.1:31192
  external:
    bind: 127.0.0.1:31092
    advertise: localhost:31092
raft:
  bind: 127.0.0.1:31093
  advertise: 127.0.0.1:31093
gossip:
  bind: 127.0.0.1:31946
  advertise: 127.0.0.1:31946
http:
  bind: 127.0.0.1:8083
storage:
  disk_stop: 64MiB
# A first program may write to a topic that does not exist yet, and its group does not wait for more members.
topics:
  auto_create: true
groups:
  initial_rebalance_delay: 0s
