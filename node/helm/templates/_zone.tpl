{{/* A release without the CSI driver creates nothing outside its namespace, so it cannot read the machines. */}}
{{- define "remora.hasZones" -}}
{{ if and .Values.zoneLabel (include "remora.hasCsi" .) }}true{{ end }}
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

{{/* Writes the zone into the node's configuration file. Mounts wait for the node, so it also starts without the API server. */}}
{{- define "remora.zoneContainer" -}}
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
      printf '%s\n' "$machine" | sed -nE '/^    "labels": \{/,/\}/ s|^ *"{{ .Values.zoneLabel }}": "(.+)",?$|zone = \1|p' | tee /run/remora/zone.conf
  env:
    - { name: MACHINE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
  securityContext: {{ include "remora.nodeSecurity" . }}
  volumeMounts:
    - { name: socket, mountPath: /run/remora }
    - { name: account, mountPath: /account, readOnly: true }
{{- end }}

{{- define "remora.zoneVolume" -}}
- name: account
  projected:
    sources: [{ serviceAccountToken: { path: token } }, { configMap: { name: kube-root-ca.crt } }]
{{- end }}
