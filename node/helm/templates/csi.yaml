{{- if include "remora.hasCsi" . }}
{{- $csi := .Values.csi }}
{{- $driver := include "remora.driver" . }}
{{- $kubelet := .Values.mountd.kubeletDirectory }}
{{- $directory := printf "%s/%s" $csi.directory $driver }}
{{- $cacheLabels := include "remora.labels" (list . "cache") }}
{{- $driverLabels := include "remora.labels" (list . "csi") }}
{{- $settings := dict "advertise" "tcp://$(POD_IP):7410" "join" (include "remora.csiJoin" .) "name" "$(MACHINE)" "cache-size" $csi.cacheSize
                      "mountd" "/run/remora-mountd/mountd.sock" "keep-mounts" true "free-space" "15%" }}
{{- $hasZones := include "remora.hasZones" . }}
{{- if $hasZones }}
{{- $_ := set $settings "config" "/run/remora/zone.conf" }}
{{- end }}
{{- $diskSecret := default .Values.encryption.secret .Values.encryption.sidecarSecret }}
{{- if $diskSecret }}
{{- $_ := set $settings "encrypt-key" "/etc/remora-disk/disk.key" }}
{{- end }}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ $driver }}
  labels: {{ $driverLabels }}
spec:
  attachRequired: false
  podInfoOnMount: true # The driver checks the namespace of a pod with an inline volume.
  fsGroupPolicy: None # The kubelet would change the group of every file.
  volumeLifecycleModes: [Persistent, Ephemeral]
---
# GKE admits critical pods only in a namespace that has a quota for them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ .Release.Name }}-critical
  labels: {{ $driverLabels }}
spec:
  hard: { pods: 1M }
  scopeSelector:
    matchExpressions: [{ scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical] }]
---
# The cache node of each machine. It sees nothing of the kubelet's directory.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-cache
  labels: {{ $cacheLabels }}
spec:
  selector:
    matchLabels: {{ $cacheLabels }}
  template:
    metadata:
      labels: {{ include "remora.podLabels" (list . $cacheLabels $csi.serviceAccount) }}
      annotations: {{ merge (include "remora.annotations" . | fromYaml) (include "remora.daemonAnnotations" . | fromYaml) | toJson }}
    spec:
      {{- include "remora.csiPlacement" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ get $csi.settings "shutdown-timeout" | int | max 25 | add 15 }}
      securityContext: {{- include "remora.podSecurity" 7410 | nindent 8 }}
      initContainers:
        - name: directories # The kubelet creates them for root.
          image: {{ include "remora.image" . }}
          command: [chown, "7410:7410", /var/lib/remora, /run/remora]
          securityContext:
            { runAsUser: 0, runAsNonRoot: false, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true,
              capabilities: { drop: [ALL], add: [CHOWN] } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/remora }
            - { name: socket, mountPath: /run/remora }
        {{- if $hasZones }}
        {{- include "remora.zoneContainer" (list . (default "" $csi.poolLabel)) | nindent 8 }}
          resources: {{ toJson $csi.cacheResources }}
        {{- end }}
      {{- with $csi.serviceAccount | default (and $hasZones (print .Release.Name "-node")) }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: remora
          image: {{ include "remora.image" . }}
          env:
            - { name: MACHINE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            {{- include "remora.environment" (list . $settings $csi.settings) | nindent 12 }}
            {{- with .Values.bucket.region }}
            - { name: AWS_REGION, value: {{ quote . }} }
            {{- end }}
            {{- with .Values.bucket.endpoint }}
            - { name: AWS_ENDPOINT_URL_S3, value: {{ quote . }} }
            {{- end }}
          ports: {{- include "remora.ports" . | nindent 12 }}
          readinessProbe:
            exec: { command: [remora, wait, --timeout, "3"] }
            timeoutSeconds: 5
          resources: {{ toJson $csi.cacheResources }}
          securityContext: {{ include "remora.nodeSecurity" . }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/remora }
            - { name: socket, mountPath: /run/remora }
            - { name: key, mountPath: /etc/remora, readOnly: true }
            - { name: mountd, mountPath: /run/remora-mountd, readOnly: true }
            {{- if $diskSecret }}
            - { name: disk-key, mountPath: /etc/remora-disk, readOnly: true }
            {{- end }}
      volumes:
        {{- if $hasZones }}
        {{- include "remora.zoneVolume" . | nindent 8 }}
        {{- end }}
        - { name: data, hostPath: { path: {{ print $directory "/data" | quote }}, type: DirectoryOrCreate } }
        - { name: socket, hostPath: { path: {{ print $directory "/run" | quote }}, type: DirectoryOrCreate } }
        - { name: mountd, hostPath: { path: /run/remora-pods, type: DirectoryOrCreate } }
        - { name: key, secret: { secretName: {{ include "remora.cacheSecret" . | quote }}, defaultMode: 0440 } }
        {{- with $diskSecret }}
        - { name: disk-key, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
        {{- end }}
---
# The driver has a pod of its own, so that a change of its settings does not pause the mounts.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-csi
  labels: {{ $driverLabels }}
spec:
  selector:
    matchLabels: {{ $driverLabels }}
  template:
    metadata:
      labels: {{ $driverLabels }}
      annotations: {{ include "remora.daemonAnnotations" . }}
    spec:
      {{- include "remora.csiPlacement" . | nindent 6 }}
      # Root owns the kubelet's directories, and the group may use the node's socket.
      securityContext: { runAsUser: 0, runAsGroup: 0, supplementalGroups: [7410], seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: driver
          image: {{ include "remora.image" . }}
          command:
            - remora-csi
            - --listen=/registry/{{ $driver }}.sock
            - --name={{ $driver }}
            - --machine=$(MACHINE)
            {{- range $namespace, $volumes := $csi.namespaces }}
            {{- if $volumes }}
            - {{ printf "--allow=%s=%s" $namespace (join "," $volumes) | quote }}
            {{- end }}
            {{- end }}
          env:
            - { name: MACHINE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
          resources: {{ toJson $csi.driverResources }}
          securityContext: {{ include "remora.nodeSecurity" . }}
          volumeMounts:
            - { name: pods, mountPath: {{ print $kubelet "/pods" | quote }}, mountPropagation: HostToContainer }
            - { name: registry, mountPath: /registry }
            - { name: socket, mountPath: /run/remora, readOnly: true }
            - { name: mountd, mountPath: /run/remora-mountd, readOnly: true }
      volumes:
        - { name: pods, hostPath: { path: {{ print $kubelet "/pods" | quote }}, type: Directory } }
        - { name: registry, hostPath: { path: {{ print $kubelet "/plugins_registry" | quote }}, type: Directory } }
        - { name: socket, hostPath: { path: {{ print $directory "/run" | quote }}, type: DirectoryOrCreate } }
        - { name: mountd, hostPath: { path: /run/remora-pods, type: DirectoryOrCreate } }
{{- end }}
