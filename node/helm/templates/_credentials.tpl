{{/* Each of these gives the name of the Secret that a kind of pod mounts. By default, credentials.yaml derives it. */}}
{{- define "remora.cacheSecret" -}}
{{ default (print .Release.Name "-cache-key") (.Values.csi).keySecret }}
{{- end }}

{{- define "remora.sidecarSecret" -}}
{{ default (print .Release.Name "-sidecar-key") .Values.sidecar.keySecret }}
{{- end }}

{{/* Without voters of its own, a release may have no other key than csi.keySecret. */}}
{{- define "remora.provisionerSecret" -}}
{{ default (print .Release.Name "-provisioner-key") (ternary "" .Values.csi.keySecret .Values.voters.enabled) }}
{{- end }}

{{/* Is empty unless the provisioner runs the resizer. */}}
{{- define "remora.expands" -}}
{{ if or .Values.csi.expansion (eq (get .Values.csi.storageClass.parameters "quota") "true") }}true{{ end }}
{{- end }}

{{/*
The volumes that a sidecar may use, as a JSON list in which "*" means all. They follow from the mounts, unless sidecar.volumes
names them. Without mounts the application names its volumes through the API, and only an unscoped cache can add a URL.
*/}}
{{- define "remora.sidecarVolumes" -}}
{{- $sources := list }}
{{- range .Values.sidecar.mounts }}
{{- $sources = append $sources (dict "volume" .volume "suffix" (has "ro" (default list .options) | ternary ":ro" "")) }}
{{- end }}
{{- range (.Values.s3).sources }}
{{- $sources = append $sources (dict "volume" . "suffix" ":ro") }}
{{- end }}
{{- if .Values.hub.enabled }}
{{- $sources = append $sources (dict "volume" .Values.hub.volume "suffix" "") }}
{{- end }}
{{- $needed := empty .Values.sidecar.mounts | ternary (list "*") list }}
{{- range $sources }}
{{- $needed = append $needed (contains "://" .volume | ternary "*" (print (regexFind "^[A-Za-z0-9_.-]+" .volume) .suffix)) }}
{{- end }}
{{- default $needed .Values.sidecar.volumes | uniq | toJson }}
{{- end }}

{{/* A JSON map from each Secret that the chart derives to the flags of its `remora keygen`. */}}
{{- define "remora.derivedSecrets" -}}
{{- $secrets := dict }}
{{- if not .Values.sidecar.keySecret }}
{{- $flags := list "--name=sidecar" "--role=cache" }}
{{- $volumes := include "remora.sidecarVolumes" . | fromJsonArray }}
{{- range has "*" $volumes | ternary list $volumes }}
{{- $flags = append $flags (print "--volume=" .) }}
{{- end }}
{{- $_ := set $secrets (include "remora.sidecarSecret" .) $flags }}
{{- end }}
{{- if include "remora.hasCsi" . }}
{{- if not .Values.csi.keySecret }}
{{- $_ := set $secrets (include "remora.cacheSecret" .) (list "--name=cache" "--role=cache") }}
{{- end }}
{{- if and .Values.csi.storageClass.enabled (or .Values.voters.enabled (not .Values.csi.keySecret)) }}
{{- /* Only a full credential may choose a bucket, erase a claim's objects there, or raise a quota. */}}
{{- $role := empty (or .Values.bucket.url (include "remora.expands" .)) | ternary "cache" "voter" }}
{{- $_ := set $secrets (include "remora.provisionerSecret" .) (list "--name=provisioner" (print "--role=" $role)) }}
{{- end }}
{{- end }}
{{- toJson $secrets }}
{{- end }}
