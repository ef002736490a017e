{{- if .Values.voters.enabled }}
{{- $voters := .Values.voters }}
{{- $labels := include "remora.labels" (list . "voter") }}
{{- if and .Values.azureWorkloadIdentity (not $voters.serviceAccount) }}
{{- fail "azureWorkloadIdentity needs voters.serviceAccount, an account with the annotation azure.workload.identity/client-id" }}
{{- end }}
{{- $service := include "remora.service" . }}
{{- $join := list }}
{{- range until (int $voters.replicas) }}
{{- $join = append $join (printf "tcp://%s-%d.%s:7410" $.Release.Name . $service) }}
{{- end }}
{{- $settings := dict "advertise" (printf "tcp://$(POD_NAME).%s:7410" $service) "join" (join "," $join) "expect" $voters.replicas
                      "default-bucket" .Values.bucket.url }}
{{- if .Values.bucket.keySecret }}
{{- $_ := set $settings "bucket-key" "/etc/remora-bucket/bucket.key" }}
{{- end }}
{{- if .Values.encryption.secret }}
{{- $_ := set $settings "encrypt-key" "/etc/remora-disk/disk.key" }}
{{- end }}
{{- $roots := keys $voters.originRoots | sortAlpha }}
{{- $_ := set $settings "origin-roots" (join "," $roots) }}
{{- $hasZones := include "remora.hasZones" . }}
{{- if $hasZones }}
{{- $_ := set $settings "config" "/run/remora/zone.conf" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if and .spec.replicas (ne (int .spec.replicas) (int $voters.replicas)) }}
{{- fail (printf "voters.replicas cannot be changed: the cluster was bootstrapped with %d" (int .spec.replicas)) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ $labels }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # The voters must find each other to become ready, and sidecars need them when one is down.
  selector: {{ $labels }}
  ports:
    - { name: control, port: 7410 }
    - { name: data, port: 7411 }
    - { name: bulk, port: 7412 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1 # Also with five pods, because a volume may have only three voters.
  selector:
    matchLabels: {{ $labels }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ $labels }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ $voters.replicas }}
  podManagementPolicy: Parallel # No voter is ready until all of them run.
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ include "remora.podLabels" (list . $labels $voters.serviceAccount) }}
      annotations: {{ include "remora.annotations" . }}
    spec:
      terminationGracePeriodSeconds: {{ get $voters.settings "shutdown-timeout" | int | max 25 | add 15 }}
      serviceAccountName: {{ include "remora.voterAccount" . | quote }}
      priorityClassName: {{ $voters.priorityClass | default (and (include "remora.hasCsi" .) "system-cluster-critical") | quote }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson $voters.nodeSelector }}
      tolerations: {{ toJson $voters.tolerations }}
      securityContext: {{- include "remora.podSecurity" 7410 | nindent 8 }}
      {{- with $voters.topologyKey }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ quote . }}
              labelSelector:
                matchLabels: {{ $labels }}
      {{- end }}
      {{- if $hasZones }}
      initContainers: {{- include "remora.zoneContainer" (list . "") | nindent 8 }}
          resources: {{ toJson $voters.resources }}
      {{- end }}
      containers:
        - name: remora
          image: {{ include "remora.image" . }}
          env: {{- include "remora.environment" (list . $settings $voters.settings) | nindent 12 }}
            {{- with .Values.bucket.region }}
            - { name: AWS_REGION, value: {{ quote . }} }
            {{- end }}
            {{- with .Values.bucket.endpoint }}
            - { name: AWS_ENDPOINT_URL_S3, value: {{ quote . }} }
            {{- end }}
          {{- with .Values.bucket.secret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports: {{- include "remora.ports" . | nindent 12 }}
          readinessProbe: # Ready means that another voter may be stopped now.
            exec: { command: [remora, wait, {{ if gt (int $voters.replicas) 1 }}--redundant, {{ end }}--timeout, "3"] }
            timeoutSeconds: 5
            periodSeconds: 5
            failureThreshold: 1
          resources: {{ toJson $voters.resources }}
          securityContext: {{ include "remora.nodeSecurity" . }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/remora }
            - { name: socket, mountPath: /run/remora }
            - { name: key, mountPath: /etc/remora, readOnly: true }
            {{- if .Values.bucket.keySecret }}
            - { name: bucket-key, mountPath: /etc/remora-bucket, readOnly: true }
            {{- end }}
            {{- if .Values.encryption.secret }}
            - { name: disk-key, mountPath: /etc/remora-disk, readOnly: true }
            {{- end }}
            {{- range $i, $path := $roots }}
            - { name: origin-{{ $i }}, mountPath: {{ quote $path }}, readOnly: true }
            {{- end }}
      volumes:
        {{- range $i, $path := $roots }}
        {{- $volume := deepCopy (get $voters.originRoots $path) }}
        {{- range omit $volume "hostPath" }}
        {{- $_ := set . "readOnly" true }}{{/* Otherwise the kubelet gives all its files to the pod's fsGroup. */}}
        {{- end }}
        - {{ set $volume "name" (printf "origin-%d" $i) | toJson }}
        {{- end }}
        {{- if $hasZones }}
        {{- include "remora.zoneVolume" . | nindent 8 }}
        {{- end }}
        - { name: socket, emptyDir: { medium: Memory } }
        - { name: key, secret: { secretName: {{ include "remora.keySecret" . | quote }}, defaultMode: 0440 } }
        {{- with .Values.bucket.keySecret }}
        - { name: bucket-key, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
        {{- end }}
        {{- with .Values.encryption.secret }}
        - { name: disk-key, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: {{- include "remora.claim" $voters | nindent 8 }}
{{- end }}
