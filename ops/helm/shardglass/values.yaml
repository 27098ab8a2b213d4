# docs/operate/containers.md has the procedures.

# The name of the pods and Services. Default: the release's. It cannot change after `shardctl create`.
# Set it where this chart is a dependency, whose `condition` may name a value `enabled` here.
fullnameOverride: ''

# The number of machines. A lower one is refused until the highest pods are decommissioned.
replicas: 3

image:
  # Required: where you pushed the image of ops/container/Dockerfile.
  repository: ''
  # Default: the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# The file cluster.secret of `shardglass secret`. Set one of the two.
secret:
  # The file's content: --set-file secret.value=prod/cluster.secret
  value: ''
  # A Secret with the key cluster.secret.
  secretName: ''

# By default the machines issue and renew their own certificates. Choose before `shardctl create`.
tls:
  # A Secret with tls.crt, tls.key and ca.crt.
  secretName: ''
  # Or a cert-manager issuer with a CA of the cluster's own, as { name: …, kind: Issuer }.
  issuerRef: {}
  # A ConfigMap whose ca.crt replaces the Secret's. cert-manager puts only one CA there, and a change
  # of the CA needs two.
  caConfigMapName: ''
  # Further names or IP addresses in the certificates, such as a load balancer's.
  aliases: []

# Kubernetes lets no upgrade change these. To grow a volume, edit its claim.
storage:
  size: 20Gi
  # Default: the cluster's default class. Network file systems are not supported.
  className: ''

resources:
  requests: { cpu: 500m, memory: 1Gi }

# Variables for all processes of a machine, such as SHARDGLASS_LOG_FORMAT: json.
env: {}
# A Secret with further variables, such as AWS_ACCESS_KEY_ID for `shardctl backup schedule`.
envSecretName: ''
# The machines' service account, which may get a web identity token for the bucket instead.
serviceAccountName: ''

service:
  type: ClusterIP
  annotations: {}
clusterDomain: cluster.local

dashboard:
  # The public URL of your Ingress or proxy for the Service RELEASE-dashboard. Alerts link to it.
  url: ''
  # The sign-in with OpenID Connect (docs/operate/sign-in.md), which needs the url above.
  oidc:
    # Setting the provider's issuer switches it on.
    issuer: ''
    clientId: ''
    # A Secret with the client's secret under the key client-secret.
    secretName: ''
    # The groups of each role, such as { admin: [ops], reader: [dev, support] }.
    roles: {}
    # A ConfigMap with ca.crt, if the provider has a private CA.
    caConfigMapName: ''

# required: a pod stays pending rather than share a node, or unbalance the zones. Or: preferred.
# Zones are the nodes' label topology.kubernetes.io/zone, and `required` uses no node without it.
spread:
  nodes: required
  zones: preferred
# The pod label with the machine's zone. Kubernetes 1.35 and later copy this one from the node.
zoneLabel: topology.kubernetes.io/zone
nodeSelector: {}
tolerations: []
priorityClassName: ''
podAnnotations: {}
podLabels: {}

# Any ids will do. Set each to null where the platform assigns them.
user:
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001

# A backup in a pod of its own, instead of `shardctl backup schedule` or beside it.
backup:
  # Setting a location, such as s3://bucket/prod, starts `shardctl backup --follow`.
  url: ''
  # A Secret with ca.crt, and a token of the role backup under the key token.
  secretName: ''
  # Further flags, such as [--keep, 30d].
  flags: []
  # Variables such as AWS_REGION and AWS_ENDPOINT_URL.
  env: {}
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  envSecretName: ''
  # Or a service account that gets a web identity token.
  serviceAccountName: ''
  resources:
    requests: { cpu: 100m, memory: 256Mi }

# The Job that checks `replicas` before each upgrade and rollback.
scaleCheck:
  resources:
    requests: { cpu: 10m, memory: 128Mi }

monitoring:
  # A ScrapeConfig and a PrometheusRule, for the Prometheus Operator.
  scrape: false
  rules: false
  # A Secret with ca.crt, and a token of the role monitor under the key token.
  secretName: ''
  # The labels by which your Prometheus selects both objects.
  labels: {}
  # One ConfigMap per Grafana dashboard, with the labels that Grafana's sidecar looks for.
  grafana: false
  grafanaLabels: { grafana_dashboard: '1' }
