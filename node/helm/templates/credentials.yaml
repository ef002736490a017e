{{- /*
Before each installation and upgrade, a Job derives the credentials of the caches, the sidecars and the provisioner, so that only the
voters keep the cluster key. Templates cannot sign, and so it takes a pod. Its account may touch only these Secrets, and ends with it.
*/}}
{{- $secrets := include "remora.derivedSecrets" . | fromJson }}
{{- if $secrets }}
{{- $name := print .Release.Name "-credentials" }}
{{- $labels := include "remora.labels" (list . "credentials") }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  annotations: {{ toJson $hook }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  annotations: {{ toJson $hook }}
rules: # `create` can be limited by name, because the Job uses server-side apply.
  - { apiGroups: [""], resources: [secrets], resourceNames: {{ keys $secrets | sortAlpha | toJson }}, verbs: [get, create, patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  annotations: {{ toJson $hook }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }} }]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "1") $hook | toJson }} # It runs after the hook that creates the cluster key.
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: {{ $labels }}
      annotations: { sidecar.istio.io/inject: "false", linkerd.io/inject: disabled } # A mesh's proxy would keep the Job from ending.
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.voters.nodeSelector }}
      tolerations: {{ toJson .Values.voters.tolerations }}
      securityContext: {{- include "remora.podSecurity" 7410 | nindent 8 }}
      containers:
        - name: derive
          image: {{ include "remora.image" . }}
          workingDir: /scratch
          command:
            - sh
            - -ec
            - |
              {{- .Files.Get "derive.sh" | nindent 14 }}
              {{- if .Values.voters.enabled }}
              require_key {{ include "remora.keySecret" . | squote }}
              {{- else }}
              [ -e "$ISSUER" ] || exit 0 # The pods that this release runs may all have Secrets of their own.
              {{- end }}
              {{- range $secret, $flags := $secrets }}
              derive {{ $secret }}{{ range $flags }} {{ replace "'" "'\\''" . | squote }}{{ end }}
              {{- end }}
          env:
            - { name: ISSUER, value: /etc/remora/cluster.key }
            - { name: ACCOUNT, value: /var/run/secrets/kubernetes.io/serviceaccount }
          resources:
            requests: { cpu: 10m, memory: 16Mi }
            limits: { memory: 128Mi }
          securityContext: {{ include "remora.nodeSecurity" . }}
          volumeMounts:
            - { name: scratch, mountPath: /scratch }
            - { name: key, mountPath: /etc/remora, readOnly: true }
      volumes:
        - { name: scratch, emptyDir: { medium: Memory } }
        - { name: key, secret: { secretName: {{ include "remora.keySecret" . | quote }}, defaultMode: 0440, optional: true } }
{{- end }}
