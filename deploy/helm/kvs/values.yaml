# SPDX-License-Identifier: MIT
#
# The four kinds of servers have the same settings. `settings` is merged over the configuration that the chart
# generates, and accepts all settings of kvsd, as in /etc/kvs/*.yaml and `kvsd --help-plugin NAME`:
#
#   storage: {settings: {plugins: {persistence: {wal: {snapshot_interval: 5m}}}}}

# Neither name can change after the installation. Each has at most 24 characters.
nameOverride: "" # replaces kvs in names and labels; needed if a chart depends on this one twice
fullnameOverride: "" # NAME, with which the names of all objects begin; default: RELEASE-kvs
commonLabels: {} # for all objects

# For all pods. Each kind of server also accepts these six, as in storage.nodeSelector.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# The services for clients, NAME and NAME-redis. Add clients outside of Kubernetes to networkPolicy.clients.
service:
  type: ClusterIP
  annotations: {}

image:
  repository: kvs
  tag: "" # default: the version of the chart
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of secrets

# Metadata servers manage tables, partitions and leaders: a quorum of 1, 3 or 5. With 0, the first three storage
# servers do this as well; then only `join`, `awsRole`, `secret` and the settings of consensus.raft, service.metadata and
# service.backup apply. Whether it is 0 cannot be changed after the installation.
metadata:
  replicas: 3
  # Reserved processors, such as 2 or 500m; rounded up, the number of event loops. Default: what the servers already
  # have, or 100m (storage: 500m). In production, reserve at least 1 for metadata and storage servers.
  cpu: ""
  memory: 512Mi # reserved memory, and its limit
  resources: {} # requests and limits that override `cpu` and `memory`
  disk: 4Gi
  storageClass: "" # default: the default of the cluster
  secret: "" # name of a secret, mounted at /etc/kvs/secret
  awsRole: "" # on EKS: ARN of the role for an archive in S3, which must trust the service account NAME-archive
  join: false # true: a member without data joins the existing quorum instead of forming one; see deploy/README.md
  settings: {}
  # For scheduled backups and restores to any point in time (sdk/manual/backups.md), set awsRole or put the S3
  # credentials in that secret, and:
  # settings:
  #   plugins:
  #     service:
  #       backup: {to: "s3://backups/shop", endpoint: "https://s3.example.org", credentials_file: /etc/kvs/secret/s3}

# Storage servers contain the items.
storage:
  replicas: 3
  cpu: ""
  memory: 2Gi # writes are refused when items use three quarters of it
  disk: 16Gi # at least three times the memory: journal and two snapshots
  storageClass: ""
  settings: {}

# The Redis protocol, on port 6379 of the service NAME-redis. The password is a token. It uses TLS if `tls.secret` is set.
redis:
  enabled: false
  json: true # JSON.SET and the other JSON commands
  search: true # FT.SEARCH and the other search commands

# The web interface of the cluster, with a login: 0 or 1.
dashboard:
  replicas: 1
  cpu: ""
  memory: 256Mi
  disk: 1Gi # users, and results of load tests
  storageClass: ""
  settings: {}
  ingress:
    host: "" # kvs.example.org; empty: no ingress
    className: ""
    tlsSecret: ""
    annotations: {}

# The example shop, a sample application: at /shop on the dashboard's ingress, if there is one. It only supports
# HTTP, so with `tls.secret` an ingress that uses HTTPS cannot reach it.
shop:
  enabled: false

# Serves configuration from a git repository to any program.
config:
  replicas: 0
  repository: "" # https://.., ssh://..
  # Name of a secret with the credentials, mounted at /etc/kvs/secret. Refer to its files in `settings`, as here for ssh:
  #   {plugins: {service: {config: {key_file: /etc/kvs/secret/key, known_hosts: /etc/kvs/secret/hosts}}}}
  secret: ""
  cpu: ""
  memory: 256Mi
  disk: 1Gi # the last valid commit, which is also served while git is unavailable
  storageClass: ""
  settings: {}

# Access control. The chart creates the secret of the cluster and two tokens, `admin` and `viewer`, once.
access:
  # Additional tokens: lines written by `kvsd token new --file FILE`. They contain only hashes.
  #   - shop writer 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08 2026-12-17 orders-*
  tokens: []
  # Your own secret with the keys cluster, tokens, admin-token, viewer-token and, with the example shop, shop-token.
  # Needed by tools that render charts without access to the cluster, because these would create new tokens each time.
  existingSecret: ""
  # Your own identities and an audit log, as in the manual's page Security: plugins.access and node.access.grants of
  # all servers. With `audit: {}`, the log is on the volume, and rotates unless a release before 0.8.0 has set that up.
  #   plugins: {oidc/company: {issuer: "https://login.example.org", audience: kvs}, audit: {file: /dev/stdout}}
  #   grants: ["admin * oidc/company group kvs-admins"]
  plugins: {}
  grants: []
  # Networks of the ingress and of TCP load balancers: node.access.trusted_proxies and tcp_proxies.
  trustedProxies: []
  tcpProxies: []
  # Name of a secret with the files that these plugins need, mounted at /etc/kvs/identity.
  secret: ""
  # Accept the tokens of this cluster's service accounts for the audience kvs, as the plugin oidc/k8s; the example shop
  # then uses its own. This is their issuer, which `kubectl get --raw /.well-known/openid-configuration` shows.
  #   serviceAccountIssuer: https://kubernetes.default.svc.cluster.local
  #   grants: ["writer orders-* oidc/k8s user system:serviceaccount:shop:*"]
  serviceAccountIssuer: ""

# TLS between servers and for clients. Without it, only the network policy protects the traffic.
tls:
  # A secret with tls.crt, tls.key and ca.crt, as written by cert-manager, for the names kvs, kvs-redis, kvs-metadata,
  # kvs-dashboard, kvs-config, *.kvs-metadata.NAMESPACE.svc and *.kvs-storage.NAMESPACE.svc, if the release is
  # called kvs. An ingress must then use HTTPS for the dashboard, which usually requires an annotation.
  secret: ""

# Encrypts the volumes of metadata and storage servers, and the archive. It cannot be turned off again.
encryption:
  # Your secret with the entry `keys`: one key per line, from `openssl rand -hex 32`. Keep a copy outside of the
  # cluster, because the data cannot be recovered without it.
  secret: ""

# Replicas are placed in different zones and on different machines: always (DoNotSchedule), or if possible
# (ScheduleAnyway).
spread: ScheduleAnyway
# With DoNotSchedule: the number of zones that machines can be added in. Pods wait for these instead of sharing a zone.
zones: 1
# The same for machines. 0: what the servers already have, or 3. Argo CD always renders that as 3, so set it there if the
# cluster has fewer machines.
machines: 0
# The zone whose servers lead all partitions, as in the label topology.kubernetes.io/zone. Choose the one where your
# programs run if the zones are in different regions. The cluster takes this value whenever it changes, except to "".
# In between, `kvsctl settings change --leader-zone` overrides it.
leaderZone: ""

# How the chart keeps servers running that the cluster needs; see "Upgrades and rollbacks" in deploy/README.md.
hooks:
  check: true # a job refuses upgrades and rollbacks that would stop such a server
  stopSeconds: 300 # how long such a server keeps running after its pod was deleted
  # For that job and for `helm test`, for example to keep the sidecar of a service mesh out.
  podLabels: {}
  podAnnotations: {}

networkPolicy:
  enabled: true
  clients: # who can reach the API and the Redis protocol, besides Prometheus. Default: this namespace; []: no one else
    - podSelector: {}

# For the Prometheus operator: targets and alerts; and a dashboard for the sidecar of Grafana.
monitoring:
  enabled: false
  interval: 30s
  labels: {} # labels that your Prometheus selects
  runbooks: deploy/runbooks # alerts link to pages in this location: set a URL that people can open
