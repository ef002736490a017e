{{- if and (include "remora.hasCsi" .) .Values.csi.storageClass.enabled }}
{{- $csi := .Values.csi }}
{{- $driver := include "remora.driver" . }}
{{- $expands := include "remora.expands" . }}
{{- $name := print .Release.Name "-provisioner" }}
{{- $labels := include "remora.labels" (list . "provisioner") }}
{{- $settings := dict "advertise" "tcp://$(POD_IP):7410" "join" (include "remora.csiJoin" .) "ephemeral" true "cache-size" "100M"
                      "default-bucket" .Values.bucket.url }}
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ default .Release.Name $csi.storageClass.name }}
  labels: {{ $labels }}
provisioner: {{ $driver }}
reclaimPolicy: {{ $csi.storageClass.reclaimPolicy }}
{{- if $expands }}
allowVolumeExpansion: true
{{- end }}
{{- with $csi.storageClass.parameters }}
parameters: {{ toJson . }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $driver }}
  labels: {{ $labels }}
rules:
  - { apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete] }
  - { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update] }
  - { apiGroups: [""], resources: [nodes], verbs: [get, list, watch] }
  - { apiGroups: [""], resources: [events], verbs: [list, watch, create, update, patch] }
  - { apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes], verbs: [get, list, watch] }
{{- if $expands }}
  - { apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch] }
  - { apiGroups: [storage.k8s.io], resources: [volumeattributesclasses], verbs: [get, list, watch] }
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $driver }}
  labels: {{ $labels }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $driver }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }} }]
---
# Creating, expanding and deleting a volume are idempotent, so there is no leader election.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.voters.nodeSelector }}
      tolerations: {{ toJson .Values.voters.tolerations }}
      securityContext: {{- include "remora.podSecurity" 7410 | nindent 8 }}
      containers:
        - name: provisioner
          image: {{ quote $csi.provisionerImage }}
          args: [--csi-address=/run/remora/csi.sock, --timeout=120s, --worker-threads=16]
          resources: {{ toJson $csi.provisionerResources }}
          securityContext: {{ include "remora.nodeSecurity" . }}
          volumeMounts:
            - { name: sockets, mountPath: /run/remora }
        {{- if $expands }}
        - name: resizer
          image: {{ quote $csi.resizerImage }}
          # A volume expands while it is in use, so the resizer need not watch all pods.
          args: [--csi-address=/run/remora/csi.sock, --timeout=120s, --handle-volume-inuse-error=false]
          resources: {{ toJson $csi.provisionerResources }}
          securityContext: {{ include "remora.nodeSecurity" . }}
          volumeMounts:
            - { name: sockets, mountPath: /run/remora }
        {{- end }}
        - name: driver
          image: {{ include "remora.image" . }}
          command: [remora-csi, --listen=/run/remora/csi.sock, --name={{ $driver }}]
          resources: {{ toJson $csi.driverResources }}
          securityContext: {{ include "remora.nodeSecurity" . }}
          volumeMounts:
            - { name: sockets, mountPath: /run/remora }
        - name: remora
          image: {{ include "remora.image" . }}
          env: {{- include "remora.environment" (list . $settings dict) | nindent 12 }}
          resources: {{ toJson $csi.provisionerResources }}
          securityContext: {{ include "remora.nodeSecurity" . }}
          volumeMounts:
            - { name: sockets, mountPath: /run/remora }
            - { name: data, mountPath: /var/lib/remora }
            - { name: key, mountPath: /etc/remora, readOnly: true }
      volumes:
        - { name: sockets, emptyDir: { medium: Memory } }
        - { name: data, emptyDir: {} }
        - { name: key, secret: { secretName: {{ include "remora.provisionerSecret" . | quote }}, defaultMode: 0440 } }
{{- end }}
