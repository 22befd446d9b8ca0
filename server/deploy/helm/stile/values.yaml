# The manual: https://github.com/stile-lock/stile/blob/main/docs/kubernetes.md

# quorum, sync or async. A change needs a stop of all nodes.
mode: quorum

# The number of nodes, 1 to 7. In quorum mode, three survive one failure, and five survive two.
replicas: 3

# The number of further pods that run while their nodes leave a cluster in quorum mode. To go from
# five nodes to three, upgrade with replicas=3 and leaving=2, and then with leaving=0.
leaving: 0

# Runs only the first pod, which has the locks, while a single node in sync mode grows. To go from one
# node to three, upgrade with replicas=3 and firstNodeOnly=true, and then with firstNodeOnly=false.
firstNodeOnly: false

image:
  # Stile is not published yet, and an image of this name in a registry is not ours.
  # Run `make image IMAGE=NAME` in a clone, push the image to your registry, and name it here.
  repository: ghcr.io/stile-lock/stile
  # Default: the appVersion of the chart. It may end with a digest, as in TAG@sha256:DIGEST.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of the objects. Default: the name of the release, followed by -stile unless it contains that word.
fullnameOverride: ""

# Your own Secret, with the keys clients, admin, read and cluster, and account-NAME for each account
# without a certificate. Default: the chart generates one. Set it if your tool runs `helm template`,
# as Argo CD does, or each run makes new secrets.
existingSecret: ""

# The one address for clients.
service:
  # Without the Service, clients need the list of nodes.
  enabled: true
  # ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  port: 5625
  # 0 lets Kubernetes choose.
  nodePort: 0
  annotations: {}
  loadBalancerSourceRanges: []

# Locks over HTTP, at another port of the Service.
http:
  enabled: false
  port: 5627
  nodePort: 0

# Choose either tls.enabled or plaintext. Turning TLS on or off later needs a stop of all nodes.
tls:
  # With true, also set either existingSecret or certManager.issuerRef.name.
  enabled: false
  # Your own Secret, with the keys tls.crt, tls.key and ca.crt.
  existingSecret: ""
  certManager:
    # The issuer must supply ca.crt, as a CA issuer does.
    issuerRef:
      name: ""
      kind: Issuer
      group: cert-manager.io
    # Further names and addresses that clients dial, such as those of a load balancer.
    dnsNames: []
    ipAddresses: []
  # mTLS: clients need a certificate of the CA in ca.crt.
  clientCertificates: false

# Runs without TLS, so whoever can read the pods' network learns the secrets. Choose it if you trust
# that network, or if a service mesh encrypts it. Clients then need STILE_PLAINTEXT=true.
plaintext: false

# The end of the Services' full names, for the certificate.
clusterDomain: cluster.local

# The content of the accounts file, without secret-file. For example:
#   billing: {keys: [billing/], max-held: 100000}
#   search: {keys: [search/], certificate: search.example}
# An account with a certificate needs tls.clientCertificates. A change of the accounts restarts the
# pods only if it adds the first account or removes the last account.
accounts: {}

# Further settings of stiled, such as max-lease: 1h. A change restarts the pods.
settings:
  log-format: json
  # When a pod starts, its network may not work yet, and a sidecar may refuse connections. Without a
  # quorum, a node that reaches no peer waits this long before it becomes active.
  startup-timeout: 30s

# The volume of each node. Kubernetes can't change these values of an existing StatefulSet:
# see "Enlarge the volumes" in the chart's README.
storage:
  # Twice the memory limit is enough for as many locks as the memory holds.
  size: 2Gi
  # Default: the default class of the cluster.
  className: ""

resources:
  requests:
    cpu: 100m
    memory: 64Mi
  limits:
    memory: 1Gi

# Whether the pods run on different machines, and evenly in the zones: preferred, required or none.
spread:
  machines: preferred
  zones: preferred

# Any ids work. Where the platform assigns them, as OpenShift does, set all three to null.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault

# How long a pod still serves after it was told to stop, so that Services and load balancers can take it out.
preStopSeconds: 5

# These go into the pods as they are.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
serviceAccountName: ""
dnsPolicy: ""
dnsConfig: {}

# Further entries for the pods, in the form that Kubernetes has for each. The first two go into the container stiled.
extraEnv: []
extraVolumeMounts: []
extraVolumes: []
extraContainers: []

# Further labels for all objects of the chart, and for the pods. A change restarts the pods.
commonLabels: {}

# The nodes always reach each other. The lists have the form of `from` in a NetworkPolicy.
networkPolicy:
  enabled: true
  # Who reaches the ports for clients. Empty: everybody.
  clients: []
  # Who reaches the admin port. Empty: the pods of this namespace, or with serviceMonitor those of all namespaces.
  admin: []

# These two need the Prometheus Operator. The labels are those by which your Prometheus selects them.
serviceMonitor:
  enabled: false
  interval: 15s
  # The key of the Secret that Prometheus sends. It must contain one secret, and no line end.
  secretKey: read
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
  # The names of alerts to leave out, such as StileLockHeldLong.
  disabledAlerts: []
