# Values of the Cordwood chart, with their defaults. The guides are docs/operate/kubernetes.md and README.md.

# Number of nodes. A pod's ordinal is its node id. Decommission the highest ids before you lower it.
replicas: 3
# Ids of decommissioned nodes whose pods cannot show that, because they do not run. Helm lets replicas drop below them.
decommissioned: []
# Ids of nodes to stop while their pods keep running, so that `kubectl exec` can work on their volumes. A change restarts no pod.
maintenance: []

# No image is published. Build one with `make image` and push it to your registry.
image:
  repository: cordwood
  tag: latest
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# Prefix of every object's name. Empty: the release name, followed by "-cordwood" unless it contains that. Never change it.
fullnameOverride: ""
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

# Node configuration, with the keys of cordwood.yaml, such as {storage: {retention_ms: 3d}, access: {mode: enforce}}. The chart sets
# ids, addresses, listeners and the paths of Secrets itself. A change restarts the nodes one at a time.
config: {}
# Before `helm upgrade` changes anything, a pod checks the new configuration with the new image. Disable it if such a pod cannot finish,
# as with a service mesh that injects a sidecar.
configCheck:
  enabled: true

# Authentication between nodes. Nodes reload changed Secrets without a restart.
cluster:
  # Secret whose key "secret" is the cluster secret. Set it at installation: adding it later requires TLS between nodes.
  secretName: ""
  tls:
    # Secret with tls.crt, tls.key and ca.crt for mutual TLS. The certificate needs the DNS name cordwood-node.
    secretName: ""

# Secret whose key "user" is name:password of the first super user. It is read while the cluster has no users.
firstUser:
  secretName: ""

listeners:
  # For clients in the Kubernetes cluster, on port 9092.
  client:
    tls:
      # Secret with tls.crt and tls.key, and with ca.crt unless clientAuth is none.
      secretName: ""
      # Client certificates: none, requested or required.
      clientAuth: none
    sasl:
      # Any of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER. PLAIN and OAUTHBEARER need TLS.
      mechanisms: []
      # Session lifetime, after which a client must re-authenticate. 0s: no re-authentication.
      lifetime: 0s
  # For clients outside it.
  external:
    enabled: false
    # LoadBalancer: a Service for each node. NodePort: one Service, through which each host reaches only its own pod.
    type: LoadBalancer
    # Advertised host name. LoadBalancer: required, and contains {id}, the node id, as in kafka-{id}.example.com.
    # NodePort: contains {host}, the name of the Kubernetes node, or is empty for that node's IP address.
    host: ""
    # Port of the load balancers.
    port: 19092
    # Port on the hosts, for the type NodePort.
    nodePort: 31092
    # Annotations of the Services. For the type LoadBalancer, {id} in a value is replaced by the node id.
    annotations: {}
    # CIDR blocks that may connect to the load balancers. Empty: all.
    sourceRanges: []
    # Whether to allow this listener without SASL or required client certificates.
    allowAnonymous: false
    tls:
      secretName: ""
      clientAuth: none
    sasl:
      mechanisms: []
      lifetime: 0s

# The console, probes and metrics, on port 8080.
http:
  tls:
    # Secret with tls.crt and tls.key, and with ca.crt for client certificates and for the ServiceMonitor.
    secretName: ""
    # none or requested. The kubelet's probes have no certificate.
    clientAuth: none

# The schema registry, on port 8081 of the bootstrap Service.
registry:
  enabled: false
  tls:
    # Secret with tls.crt and tls.key, and with ca.crt for client certificates.
    secretName: ""
    # none, requested or required.
    clientAuth: none

# A hook that runs `cordwood apply` after each installation and upgrade. See docs/operate/apply.md.
apply:
  # Text of the file, as from --set-file apply.file=desired.yaml. Empty: no hook.
  file: ""
  # The schema files that it names, by file name.
  schemaFiles: {}
  # The user to log in as, if the client listener has SASL.
  user: ""
  # Secret whose key "password" is that user's password. Each key is also a variable, and a file in /secrets/apply.
  secretName: ""
  # Secret whose key "ca.crt" signs the client listener's certificate. Empty: the CAs of the image.
  caSecretName: ""
  # Prefix of the names that are removed if the file lacks them. Empty: nothing is removed.
  prune: ""
  # Whether the hook may delete data, weaken guarantees and lift restrictions.
  allowDestructive: false
  # More flags, such as --cert=/secrets/apply/client.pem.
  extraArgs: []

# One volume for each node. Kubernetes rejects changes to this section after installation.
persistence:
  size: 100Gi
  # Empty: the default class.
  storageClassName: ""

# A node sizes its heap and buffers from the memory limit. The page cache, which is the only record cache, counts against it too.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi

# Time that a starting node may take to check its logs, before the liveness probe applies.
startupTimeoutSeconds: 3600
# Time that a pod may take to stop. The last 90 seconds are for the node's shutdown. Before that it waits while writes depend on it.
terminationGracePeriodSeconds: 300

# required: one node on each host. preferred: nodes may share a host, and then fail together.
antiAffinity: required
# Pods are spread over the values of this node label where possible. Empty: no spreading.
spreadTopologyKey: topology.kubernetes.io/zone
# Pod label whose value is node.rack, such as topology.kubernetes.io/zone. Empty: no racks.
rackLabel: ""
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccountName: ""
podLabels: {}
podAnnotations: {}

# On OpenShift, which assigns the ids itself, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise the kubelet changes the owner of every segment at every start.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Additions to the pod, such as a CA file that config refers to.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Lets evictions take one node at a time.
podDisruptionBudget:
  enabled: true

# Admits only this release's pods to the inter-broker, raft and gossip ports.
networkPolicy:
  enabled: true
  # NetworkPolicy peers that may connect to the client listener and the HTTP port. Empty: all.
  clients: []

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  # Labels by which Prometheus selects it.
  labels: {}
  interval: 30s
  # Secret with the keys "username" and "password" of a user who may describe the cluster. Required unless access.mode is off.
  basicAuthSecretName: ""

# The alert rules for this release, as a PrometheusRule. Needs serviceMonitor.
prometheusRule:
  enabled: false
  # Labels by which Prometheus selects it.
  labels: {}
  # Address of the console, which serves the runbooks that alerts link to. The default works with kubectl port-forward.
  consoleURL: http://localhost:8080
  # Alerts to leave out, such as CordwoodGroupInactive.
  omit: []
