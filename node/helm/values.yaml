# docs/guides/kubernetes.md explains how the parts work together.

image: "" # Required: the image that you built from docs/examples/containers/Dockerfile.
imagePullSecrets: []
# With the CSI driver, voters and cache nodes take their zone from this label of their machine. "" disables that, and its ClusterRole.
zoneLabel: topology.kubernetes.io/zone
# Labels the pods that have voters.serviceAccount or csi.serviceAccount, so that AKS gives them that account's workload identity.
azureWorkloadIdentity: false

voters:
  enabled: true
  replicas: 3 # 1, 3 or 5. The number is fixed by the first installation.
  # A Secret with the entry cluster.key. By default it is remora-key, which `helm install` creates if it is missing.
  keySecret: ""
  storage: 100Gi
  storageClass: "" # The default class.
  serviceAccount: "" # For example, one with an IAM role or a workload identity that may read your origins and write to bucket.url.
  # Shares for file:// URLs (docs/guides/directories.md). Each is mounted read-only at its path, and allowed as a root. For example:
  #   /lustre/models: { persistentVolumeClaim: { claimName: lustre-models } }
  originRoots: {}
  priorityClass: "" # With the CSI driver, the default is system-cluster-critical, so that the last commits of a machine have a quorum.
  settings: {} # Further flags of `remora node`, such as "capacity: 90G".
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 1Gi }
  topologyKey: kubernetes.io/hostname # No two voters share a value of this label. "" allows a trial on one machine.
  nodeSelector: {}
  tolerations: []

# The mount helper, which is the only privileged container. Install it once per Kubernetes cluster.
mountd:
  enabled: true
  kubeletDirectory: /var/lib/kubelet
  users: [] # The ids of further users whose sidecars it serves, besides sidecar.user.
  priorityClass: "" # With the CSI driver, the default is system-node-critical. A lower class stops together with the workloads.
  resources:
    requests: { cpu: 10m, memory: 32Mi }
  nodeSelector: { kubernetes.io/os: linux }
  tolerations: [{ operator: Exists }] # GPU machines are usually tainted.

# The CSI driver, and a cache node on each machine. Both have the helper's priorityClass, nodeSelector and tolerations.
csi:
  enabled: auto # True if this release has the helper. A second release needs true, and names that the first does not use.
  driver: "" # The name of the CSIDriver. The default is RELEASE.csi.
  storageClass:
    enabled: true # Without it there is no provisioner, and only PersistentVolumes and inline volumes work.
    name: "" # The name of the release. To change the next two values later, delete the StorageClass before `helm upgrade`.
    reclaimPolicy: Delete # Or Retain. A deleted volume can be undeleted for one day, and is then erased from the bucket.
    parameters: {} # Attributes of its volumes (docs/reference/csi.md), such as shared: "false". With quota: "true", a claim's size is its quota.
  expansion: false # Runs the resizer, for your own classes with a quota. The parameter quota: "true" above implies it.
  # The volumes that the pods of a namespace may mount inline without a Secret. "*" matches all. For example:
  #   serving: ["weights:ro"]
  namespaces: {}
  join: "" # The voters of this release.
  keySecret: "" # For the cache nodes. By default it is RELEASE-cache-key, with a derived credential of the role cache.
  serviceAccount: "" # For the cache nodes, as voters.serviceAccount. Without it, they read private origins and gs:// buckets through the voters.
  directory: /var/lib/remora-csi # On each machine. It holds the cache and all uncommitted data.
  cacheSize: 40Gi
  poolLabel: "" # The cache nodes join the pool that this label of their machine names, such as karpenter.sh/nodepool.
  settings: {} # Further flags of the cache nodes. free-space is 15%, the highest default eviction threshold of the kubelet.
  cacheResources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 2Gi }
  driverResources:
    requests: { cpu: 10m, memory: 16Mi }
    limits: { memory: 128Mi }
  provisionerImage: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
  resizerImage: registry.k8s.io/sig-storage/csi-resizer:v2.2.1
  provisionerResources:
    requests: { cpu: 10m, memory: 64Mi }

# The patch that adds a node and its mounts to your workload.
sidecar:
  container: app # The name of your container.
  user: 7410 # The node and your container run with this user and group id.
  # Each entry is mounted at /volumes/NAME. For example:
  #   runs: { volume: runs }
  #   model: { volume: weights@production, options: [ro] }
  mounts: {}
  join: "" # The voters of this release.
  # The volumes that its credential allows, such as ["weights:ro", runs]. "*" allows all. By default they are those of mounts, hub and
  # s3.sources, or all if there is no mount or one of these is a URL.
  volumes: []
  keySecret: "" # By default it is RELEASE-sidecar-key, with a derived credential for those volumes.
  cacheSize: 40Gi
  storage: 100Gi # This disk holds the cache and all uncommitted data.
  storageClass: ""
  gracePeriodSeconds: 300 # A pod that is deleted has this long to commit.
  settings: {}
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 1Gi }

bucket:
  url: "" # s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://ACCOUNT/CONTAINER/PREFIX. Volumes that are created on a voter get a prefix below it.
  region: "" # For S3.
  endpoint: "" # For an S3 server other than AWS.
  secret: "" # A Secret with variables such as AWS_ACCESS_KEY_ID or AZURE_STORAGE_KEY, unless voters.serviceAccount has access. Only the voters get it.
  keySecret: "" # A Secret with the entry bucket.key, for new claims and volumes created with --encrypt. Only the voters get it.

# Voters, sidecars and cache nodes encrypt their disks (docs/guides/encryption.md). Set this at the first installation. Their storage
# classes and csi.directory must use ext4 with the feature `encrypt`.
encryption:
  secret: "" # A Secret with the entry disk.key, from `remora keygen --encryption disk.key`.
  sidecarSecret: "" # A separate key for the sidecars and cache nodes. By default they use `secret`.

# Each sidecar serves the Hugging Face Hub's protocol on its pod's loopback, and your container gets HF_ENDPOINT.
hub:
  enabled: false
  port: 7415
  volume: hub
  upstream: https://huggingface.co
  size: 50G # This must fit into voters.storage.

# Each sidecar serves these sources to S3 clients on its pod's loopback, and your container gets their variables.
s3:
  sources: [] # such as s3://models/llama or weights@v1
  secret: "" # The Secret whose key s3.secret has 16 to 128 random characters, without a line break.
  port: 7416

# Voters, sidecars and cache nodes serve Prometheus metrics without authentication, and get the prometheus.io annotations.
metrics:
  enabled: false
  port: 7414
