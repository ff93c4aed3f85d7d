# Gives the nodes of docker-compose.yml a shared volume as their object store (make up TIER=1); see docs/operate/tiered-storage.md.

services:
  n1: { environment: { CORDWOOD_TIER_URL: /var/lib/cordwood.tier } }
  n2: { environment: { CORDWOOD_TIER_URL: /var/lib/cordwood.tier } }
  n3: { environment: { CORDWOOD_TIER_URL: /var/lib/cordwood.tier } }
