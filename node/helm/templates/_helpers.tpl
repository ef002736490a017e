{{- define "remora.image" -}}
{{ required "set `image` to the image that you built from docs/examples/containers/Dockerfile" .Values.image | quote }}
{{- end }}

{{/* Takes a list of the root context and a component's name. */}}
{{- define "remora.labels" -}}
{ app.kubernetes.io/name: remora, app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}, app.kubernetes.io/component: {{ last . }} }
{{- end }}

{{- define "remora.service" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Takes a user id. Without OnRootMismatch, the kubelet would change the mode of every stored file at each start. */}}
{{- define "remora.podSecurity" -}}
runAsNonRoot: true
runAsUser: {{ int . }}
runAsGroup: {{ int . }}
fsGroup: {{ int . }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "remora.nodeSecurity" -}}
{ allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
{{- end }}

{{/* Takes a list of the root context, the chart's settings and the user's, which win. toJson keeps large numbers exact. */}}
{{- define "remora.environment" -}}
{{- $metrics := (first .).Values.metrics }}
{{- $settings := dict "listen" "tcp://*:7410" "key" "/etc/remora/cluster.key" "name" "$(POD_NAME)" }}
{{- if $metrics.enabled }}
{{- $_ := set $settings "metrics" (printf "*:%d" (int $metrics.port)) }}
{{- end -}}
- { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
- { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
{{- range $name, $value := mergeOverwrite $settings (index . 1) (last .) }}
{{- if ne (toString $value) "" }}
- { name: REMORA_{{ $name | upper | replace "-" "_" }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }} }
{{- end }}
{{- end }}
{{- end }}

{{- define "remora.ports" -}}
- { name: remora-control, containerPort: 7410 }
- { name: remora-data, containerPort: 7411 }
- { name: remora-bulk, containerPort: 7412 }
{{- if .Values.metrics.enabled }}
- { name: remora-metrics, containerPort: {{ .Values.metrics.port }} }
{{- end }}
{{- end }}

{{- define "remora.annotations" -}}
{ {{- if .Values.metrics.enabled }} prometheus.io/scrape: "true", prometheus.io/port: {{ quote .Values.metrics.port }} {{ end -}} }
{{- end }}

{{/* Takes the values of the voters or the sidecar. */}}
{{- define "remora.claim" -}}
accessModes: [ReadWriteOnce]
resources: { requests: { storage: {{ quote .storage }} } }
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "remora.keySecret" -}}
{{ default "remora-key" .Values.voters.keySecret }}
{{- end }}

{{/* Is empty if the release has no CSI driver. After `helm upgrade --reuse-values` from 0.2, there are no such values. */}}
{{- define "remora.hasCsi" -}}
{{- $wanted := (.Values.csi).enabled -}}
{{ if and (eq (toString $wanted) "auto" | ternary .Values.mountd.enabled $wanted) (or .Values.voters.enabled (.Values.csi).join) }}true{{ end }}
{{- end }}

{{/* The kubelet and Karpenter stop critical pods last, and the kubelet never evicts them. */}}
{{- define "remora.priorityClass" -}}
{{ .Values.mountd.priorityClass | default (and (include "remora.hasCsi" .) "system-node-critical") | quote }}
{{- end }}

{{/* The cluster autoscaler would evict the pods of a DaemonSet together with the workloads. */}}
{{- define "remora.daemonAnnotations" -}}
{ cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false" }
{{- end }}

{{- define "remora.driver" -}}
{{ default (print .Release.Name ".csi") .Values.csi.driver }}
{{- end }}

{{- define "remora.csiJoin" -}}
{{ default (printf "tcp://%s:7410" (include "remora.service" .)) .Values.csi.join }}
{{- end }}

{{/* Takes the root, a pod's labels and the service account that the user has chosen for it. */}}
{{- define "remora.podLabels" -}}
{{- $labels := index . 1 | fromYaml }}
{{- if and (first .).Values.azureWorkloadIdentity (index . 2) }}
{{- $_ := set $labels "azure.workload.identity/use" "true" }}
{{- end }}
{{- toJson $labels }}
{{- end }}

{{/* The cache node and the driver run wherever the helper does. */}}
{{- define "remora.csiPlacement" -}}
automountServiceAccountToken: false
enableServiceLinks: false
priorityClassName: {{ include "remora.priorityClass" . }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.mountd.nodeSelector }}
tolerations: {{ toJson .Values.mountd.tolerations }}
{{- end }}
