{{- /*
The first installation creates the cluster key, unless a Secret is named or exists. As a hook, the Secret is no part of the release,
so upgrades, rollbacks and uninstalling leave it alone. Without a cluster, as in `helm template`, lookups find nothing, and a new key
would replace the real one.
*/}}
{{- $name := include "remora.keySecret" . }}
{{- if and .Release.IsInstall .Values.voters.enabled (not .Values.voters.keySecret) }}
{{- if and (not (lookup "v1" "Secret" .Release.Namespace $name)) (lookup "v1" "Namespace" "" "default") }}
{{- $seed := randBytes 32 | sha256sum }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "remora.labels" (list . "key") }}
  annotations: { helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-failed }
data:
  cluster.key: {{ printf "remora-cluster-key-2 %s%s\n" $seed (sha256sum $seed | trunc 8) | b64enc }}
{{- end }}
{{- end }}
