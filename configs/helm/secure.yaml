# Values for a cluster with TLS on every port, SASL and ACLs. cordwood/README.md shows how to create the Secrets.
cluster:
  secretName: cordwood-cluster
  tls: { secretName: cordwood-tls }
firstUser: { secretName: cordwood-admin }
listeners:
  client:
    tls: { secretName: cordwood-tls }
    sasl: { mechanisms: [SCRAM-SHA-512] }
http:
  tls: { secretName: cordwood-tls }
config:
  access: { mode: enforce }
