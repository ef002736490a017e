# A training job that writes to /volumes/runs. Create the volume first: kubectl exec remora-0 -- remora volume create runs
# Checkpoints are committed every few seconds, and whenever the trainer calls `remora commit`. The Job succeeds only after a final commit.
# The trainer renames each finished checkpoint into place, as ../../train.py does, so a preemption never leaves half of one.
# The trainer's image needs the `remora` command. No container is privileged: the Helm chart's helper mounts the volume. With
# founders.yaml, install only the helper: helm install helper node/helm --set image=registry.example/remora,voters.enabled=false
apiVersion: batch/v1
kind: Job
metadata:
  name: training
spec:
  backoffLimit: 10 # Each retry resumes from the last checkpoint.
  template:
    metadata:
      labels: { app: training }
    spec:
      restartPolicy: OnFailure # A retry stays in the pod, where the sidecar still has the uncommitted data.
      terminationGracePeriodSeconds: 300 # A pod that is deleted or drained has this long to commit.
      securityContext: { runAsNonRoot: true, runAsUser: 7410, runAsGroup: 7410, fsGroup: 7410, fsGroupChangePolicy: OnRootMismatch }
      initContainers:
        - name: remora
          image: registry.example/remora
          restartPolicy: Always # A sidecar starts before the trainer and stops after it.
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: REMORA_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: REMORA_LISTEN, value: "tcp://*:7410" }
            - { name: REMORA_ADVERTISE, value: "tcp://$(POD_IP):7410" }
            - { name: REMORA_JOIN, value: "tcp://remora:7410" } # This name resolves to all founders.
            - { name: REMORA_KEY, value: /etc/remora/cluster.key }
            - { name: REMORA_CACHE_SIZE, value: 40Gi }
            - { name: REMORA_EPHEMERAL, value: "true" } # The data directory is deleted with the pod.
            - { name: REMORA_MOUNT, value: "runs:/volumes/runs" }
            - { name: REMORA_MOUNTD, value: /run/remora-mountd/mountd.sock }
            - { name: REMORA_KEEP_MOUNTS, value: "true" }
            - { name: REMORA_SHUTDOWN_TIMEOUT, value: "280" }
          startupProbe:
            exec: { command: [remora, wait, --mount, /volumes/runs, --timeout, "3"] }
            timeoutSeconds: 5
            failureThreshold: 60
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext: &unprivileged { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: remora-volumes, mountPath: /volumes, mountPropagation: HostToContainer }
            - { name: remora-mountd, mountPath: /run/remora-mountd, readOnly: true }
            - { name: remora-socket, mountPath: /run/remora }
            - { name: data, mountPath: /var/lib/remora }
            - { name: key, mountPath: /etc/remora, readOnly: true }
      containers:
        - name: trainer
          image: registry.example/trainer
          # Kubernetes ignores a sidecar's exit code, so the final commit must run in this container.
          command:
            - sh
            - -c
            - |
              python3 train.py /volumes/runs &
              trap 'kill $!; wait; remora commit --timeout 240 /volumes/runs; exit 143' TERM
              wait $! && remora commit --timeout 240 /volumes/runs
          env:
            - { name: REMORA_SOCKET, value: /run/remora/remora.sock }
          securityContext: *unprivileged
          volumeMounts:
            # readOnly does not apply to the Remora mount inside. It makes writes fail where nothing is mounted.
            - { name: remora-volumes, mountPath: /volumes, mountPropagation: HostToContainer, readOnly: true }
            - { name: remora-socket, mountPath: /run/remora }
      volumes:
        - { name: remora-mountd, hostPath: { path: /run/remora-pods, type: Directory } }
        # The helper finds these two by their names.
        - { name: remora-volumes, emptyDir: {} }
        - { name: remora-socket, emptyDir: { medium: Memory } }
        # This disk holds the cache and, in addition, all uncommitted data. When it is full, the trainer's writes fail. An emptyDir
        # that exceeds its sizeLimit would instead get the pod evicted, and the uncommitted data deleted.
        - name: data
          ephemeral:
            volumeClaimTemplate:
              spec:
                accessModes: [ReadWriteOnce]
                resources: { requests: { storage: 100Gi } }
        - { name: key, secret: { secretName: remora-key, defaultMode: 0440 } }
