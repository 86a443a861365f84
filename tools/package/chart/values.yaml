# The values of the GTStore chart. docs/kubernetes.md has the tasks that use them.

# The number of pods: 1, or 3 and more. Before you lower it, have the last pods leave the cluster.
replicas: 3

image:
  repository: gtstore
  # Empty means the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # A list such as [{name: my-registry}].
  pullSecrets: []

# The chart makes each of these secrets once, unless existingSecret names a Secret of yours that has it under `key`.
# Name your own under Argo CD and `helm template`, which cannot look up what the chart has made earlier.
#
# The password of Redis clients has 8 or more characters.
password: {existingSecret: "", key: password}
# The cluster key has 32 or more random characters. It gives all rights, and the volumes need it.
clusterKey: {existingSecret: "", key: cluster-key}

# Whether clients must use TLS. They always may, and the pods always use it among themselves.
requireTls: false

# Any settings of `gtstore serve --help`, such as {redis-max-clients: 20000, redis-sentinel: [mymaster, jobs]}.
# A pod ignores a name that it does not know, and warns of it in its log.
settings: {}

# Lets the last pod with data go on after the other two have lost their volumes. Turn it off again afterwards.
alone: false

# The node keeps its keys, its cache and its clients' buffers within the memory limit.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

# Each pod's volume. Kubernetes does not let an upgrade change these. An empty class means the default one.
persistence: {size: 10Gi, storageClass: ""}

# Whether the pods go to different machines: preferred, required, or none for a trial on one machine.
antiAffinity: preferred
nodeAffinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

service: {type: ClusterIP, annotations: {}}

prometheus:
  # Makes the user `monitor`, who may read the metrics and no keys.
  enabled: false
  # Its token is `gts_` and 64 hexadecimal digits.
  token: {existingSecret: "", key: token}
  # A PodMonitor needs the Prometheus Operator.
  podMonitor: {enabled: true, labels: {}, interval: 15s}
  # A ConfigMap with the key ca.pem. With it Prometheus uses TLS, so requireTls needs it.
  caConfigMap: ""

backup:
  enabled: false
  schedule: "0 3 * * *"
  # Without pipe.command, the job keeps this many runs in a volume, which outlasts the release. The volume needs room
  # for two whole backups, and for the changes of the other runs.
  keep: 14
  persistence: {size: 30Gi, storageClass: ""}
  # With a command, the job gives it a whole backup on standard input instead. The image needs `sh`.
  pipe: {image: "", command: "", env: [], envFrom: []}
  serviceAccountName: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}

# The name of the Service, with which all other names begin. Empty means RELEASE-gtstore. It can never change.
fullnameOverride: ""
