{{/* A release without the CSI driver creates nothing outside its namespace, so it cannot read the machines. */}}
{{- define "remora.hasZones" -}}
{{ if and (or .Values.zoneLabel .Values.csi.poolLabel) (include "remora.hasCsi" .) }}true{{ end }}
{{- end }}

{{/* Without a Secret, the credentials for the bucket may belong to the default account. */}}
{{- define "remora.voterAccount" -}}
{{- if or .Values.voters.serviceAccount (not .Values.voters.enabled) (not (include "remora.hasZones" .)) -}}
{{ .Values.voters.serviceAccount }}
{{- else if and .Values.bucket.url (not .Values.bucket.secret) -}}
default
{{- else -}}
{{ .Release.Name }}-node
{{- end }}
{{- end }}

{{/* Writes the zone and the pool into the node's configuration file. Mounts wait for the node, so it also starts without the API
     server. Takes the chart's context, and the label that names the pool, or "". */}}
{{- define "remora.zoneContainer" -}}
{{- $poolLabel := index . 1 }}
{{- with index . 0 -}}
- name: zone
  image: {{ include "remora.image" . }}
  command:
    - sh
    - -c
    - |
      touch /run/remora/zone.conf
      host=$KUBERNETES_SERVICE_HOST
      case $host in *:*) host="[$host]" ;; esac
      machine=$(sed 's/^/Authorization: Bearer /' /account/token |
        curl -fsSg --max-time 5 --retry 2 --cacert /account/ca.crt -H @- "https://$host:$KUBERNETES_SERVICE_PORT/api/v1/nodes/$MACHINE?pretty=true") || exit 0
      setting() { printf '%s\n' "$machine" | sed -nE '/^    "labels": \{/,/\}/ s|^ *"'"$2"'": "(.+)",?$|'"$1"' = \1|p'; }
      { setting zone '{{ .Values.zoneLabel }}'; setting pool '{{ $poolLabel }}'; } | tee /run/remora/zone.conf
  env:
    - { name: MACHINE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
  securityContext: {{ include "remora.nodeSecurity" . }}
  volumeMounts:
    - { name: socket, mountPath: /run/remora }
    - { name: account, mountPath: /account, readOnly: true }
{{- end }}
{{- end }}

{{- define "remora.zoneVolume" -}}
- name: account
  projected:
    sources: [{ serviceAccountToken: { path: token } }, { configMap: { name: kube-root-ca.crt } }]
{{- end }}
