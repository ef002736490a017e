{{- $sidecar := .Values.sidecar }}
{{- $hub := .Values.hub }}
{{- $s3 := default dict .Values.s3 }}
{{- $mounts := list }}
{{- $probes := list "remora wait --timeout 3" }}
{{- range $name, $mount := $sidecar.mounts }}
{{- $mounts = concat (list $mount.volume (print "/volumes/" $name)) (default list $mount.options) | join ":" | append $mounts }}
{{- $probes = printf "remora wait --mount /volumes/%s --timeout 3" $name | append $probes }}
{{- end }}
{{- $settings := dict "advertise" "tcp://$(POD_IP):7410" "join" (default (printf "tcp://%s:7410" (include "remora.service" .)) $sidecar.join)
                      "ephemeral" true "cache-size" $sidecar.cacheSize "shutdown-timeout" (sub $sidecar.gracePeriodSeconds 10) }}
{{- if $mounts }}
{{- $settings = merge $settings (dict "mount" (join "," $mounts) "mountd" "/run/remora-mountd/mountd.sock" "keep-mounts" true) }}
{{- end }}
{{- if $hub.enabled }}
{{- $settings = merge $settings (dict "hub" (print "127.0.0.1:" $hub.port) "hub-volume" $hub.volume "hub-upstream" $hub.upstream
                                      "hub-size" $hub.size) }}
{{- end }}
{{- if $s3.sources }}
{{- $_ := required "s3.sources needs s3.secret, the name of a Secret with the key s3.secret" $s3.secret }}
{{- $settings = merge $settings (dict "s3" (print "127.0.0.1:" $s3.port) "s3-source" (join "," $s3.sources)
                                      "s3-secret" "/etc/remora-s3/s3.secret") }}
{{- end }}
{{- $diskSecret := default .Values.encryption.secret .Values.encryption.sidecarSecret }}
{{- if $diskSecret }}
{{- $_ := set $settings "encrypt-key" "/etc/remora-disk/disk.key" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-sidecar
  labels: {{ include "remora.labels" (list . "sidecar") }}
data:
  # A strategic merge patch for a Job, Deployment, StatefulSet or DaemonSet.
  patch: |
    spec:
      template:
        metadata:
          annotations: {{ include "remora.annotations" . }}
        spec:
          terminationGracePeriodSeconds: {{ $sidecar.gracePeriodSeconds }}
          securityContext: {{- include "remora.podSecurity" $sidecar.user | nindent 12 }}
          {{- with .Values.imagePullSecrets }}
          imagePullSecrets: {{ toJson . }}
          {{- end }}
          initContainers:
            - name: remora
              image: {{ include "remora.image" . }}
              restartPolicy: Always # A sidecar starts before the application and stops after it.
              env: {{- include "remora.environment" (list . $settings $sidecar.settings) | nindent 16 }}
              ports: {{- include "remora.ports" . | nindent 16 }}
              startupProbe:
                exec: { command: [sh, -c, {{ join " && " $probes | quote }}] }
                timeoutSeconds: 5
                periodSeconds: 2
                failureThreshold: 300
              resources: {{ toJson $sidecar.resources }}
              securityContext: {{ include "remora.nodeSecurity" . }}
              volumeMounts:
                - { name: remora-socket, mountPath: /run/remora }
                - { name: remora-data, mountPath: /var/lib/remora }
                - { name: remora-key, mountPath: /etc/remora, readOnly: true }
                {{- if $s3.sources }}
                - { name: remora-s3-secret, mountPath: /etc/remora-s3, readOnly: true }
                {{- end }}
                {{- if $diskSecret }}
                - { name: remora-disk-key, mountPath: /etc/remora-disk, readOnly: true }
                {{- end }}
                {{- if $mounts }}
                - { name: remora-volumes, mountPath: /volumes, mountPropagation: HostToContainer }
                - { name: remora-mountd, mountPath: /run/remora-mountd, readOnly: true }
                {{- end }}
          containers:
            - name: {{ quote $sidecar.container }}
              env:
                - { name: REMORA_SOCKET, value: /run/remora/remora.sock }
                {{- if $hub.enabled }}
                - { name: HF_ENDPOINT, value: "http://127.0.0.1:{{ $hub.port }}" }
                {{- end }}
                {{- if $s3.sources }}
                {{- range list "AWS_ENDPOINT_URL" "AWS_ENDPOINT_URL_S3" "S3_ENDPOINT_URL" "RUNAI_STREAMER_S3_ENDPOINT" }}
                - { name: {{ . }}, value: "http://127.0.0.1:{{ $s3.port }}" }
                {{- end }}
                - { name: AWS_ACCESS_KEY_ID, value: remora }
                - { name: AWS_SECRET_ACCESS_KEY, valueFrom: { secretKeyRef: { name: {{ quote $s3.secret }}, key: s3.secret } } }
                - { name: AWS_REGION, value: us-east-1 }
                - { name: AWS_ALLOW_HTTP, value: "true" }
                - { name: RUNAI_STREAMER_S3_USE_VIRTUAL_ADDRESSING, value: "0" }
                - { name: DUCKDB_S3_ENDPOINT, value: "localhost:{{ $s3.port }}" }
                - { name: DUCKDB_S3_USE_SSL, value: "false" }
                {{- end }}
              securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
              volumeMounts:
                - { name: remora-socket, mountPath: /run/remora }
                {{- if $mounts }}
                # readOnly does not apply to the mounts inside. It makes writes fail where nothing is mounted.
                - { name: remora-volumes, mountPath: /volumes, mountPropagation: HostToContainer, readOnly: true }
                {{- end }}
          volumes:
            # The helper finds the two emptyDirs by their names.
            - { name: remora-socket, emptyDir: { medium: Memory } }
            {{- if $mounts }}
            - { name: remora-volumes, emptyDir: {} }
            - { name: remora-mountd, hostPath: { path: /run/remora-pods, type: Directory } }
            {{- end }}
            - name: remora-key
              secret: { secretName: {{ include "remora.sidecarSecret" . | quote }}, defaultMode: 0440 }
            {{- if $s3.sources }}
            - { name: remora-s3-secret, secret: { secretName: {{ quote $s3.secret }}, defaultMode: 0440 } }
            {{- end }}
            {{- with $diskSecret }}
            - { name: remora-disk-key, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
            {{- end }}
            - name: remora-data
              ephemeral:
                volumeClaimTemplate:
                  spec: {{- include "remora.claim" $sidecar | nindent 20 }}
