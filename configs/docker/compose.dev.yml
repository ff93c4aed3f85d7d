# Enables dev_mode on the nodes of docker-compose.yml (make up DEV=1), which `cordwood bench commit --slow-node` needs.
# dev_mode also permits changes through the console without authentication. Use it only on your own machine.

services:
  n1: { environment: { CORDWOOD_DEV_MODE: "true" } }
  n2: { environment: { CORDWOOD_DEV_MODE: "true" } }
  n3: { environment: { CORDWOOD_DEV_MODE: "true" } }
