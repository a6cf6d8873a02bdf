# Every value with its default. `helm show values` prints this file; docs/kubernetes.md explains the first steps.

# Members. To add one, first run `meridian member add`, then increase this number: see "Operation" in docs/kubernetes.md.
replicas: 3

image:
  # No registry has this image: build it, push it to yours, and name it here (docs/kubernetes.md).
  repository: meridian
  # The version of the chart if empty.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Required: a secret with ca.crt, tls.crt and tls.key, or an issuer of cert-manager that creates it.
tls:
  secretName: ""
  certManager:
    # For example {name: internal, kind: ClusterIssuer}
    issuerRef: {}

# Required: a secret with the entry `key`, which encrypts the data. The chart never creates it, so that no upgrade can replace it.
encryption:
  secretName: ""

cluster:
  # `existing` for members that are added later.
  initialState: new
  # The first administrator: the SPIFFE ID of a client certificate. If empty, the first leader creates a token.
  initialAdmin: ""
  token: meridian

# Further settings, named as the flags of `meridian server`: {heartbeat-interval: 100, log-level: info}
settings: {}

storage:
  size: 20Gi
  # The default class of the cluster if empty.
  className: ""

resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 4Gi}

nodeSelector: {}
tolerations: []
priorityClassName: ""

backup:
  # A secret with the entry `credentials`, in the format of ~/.aws/credentials. `meridian backup set` turns backups on.
  credentialsSecretName: ""

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  labels: {}
rules:
  enabled: false
  labels: {}

networkPolicy:
  enabled: false
  # Who may use the port for clients, and the one for metrics. Everybody in the cluster if empty. Pods with a sidecar are clients.
  clients: []
  monitoring: []

# `meridian agent` on every node: documents and flags for the programs of the node, also while all members are away.
agent:
  enabled: false
  # The content of agent.toml; see docs/agent-endpoint.md. `serve` has to name the documents that programs can read.
  config: |
    cache = "/var/cache/meridian/documents"

    [http]
    listen = ["0.0.0.0:2378"]
    serve = []
  # A secret with the entry `token`, with which the agent reads.
  tokenSecretName: ""
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  tolerations: []

# `meridian agent` in the pods of programs. The ConfigMap RELEASE-sidecar has its settings, and a patch that adds it to a workload.
sidecar:
  enabled: false
  # The content of agent.toml. The program starts when the documents of `prefetch` are there.
  config: |
    cache = "/var/cache/meridian/documents"

    [http]
    serve = []
  # A secret with the entry `token`. If empty, the agent reads as the service account of its pod, with a token for `audience`.
  tokenSecretName: ""
  audience: meridian
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}

# `helm test` shows the state of all members if a secret has a token for it, in the entry `token`.
test:
  tokenSecretName: ""

# Merged into the specification of the members' pods. Lists are replaced.
podPatch: {}

# Further objects that belong to the release. Templates are possible.
extraObjects: []
