# Model servers that map their weights from ordinary files in /volumes/weights. No container is privileged, and FUSE is not needed.
# Create the volume first: kubectl exec remora-0 -- remora volume create weights
# To release a new model, commit it and replace the pods:
#   remora put -f weights model.gguf /model.gguf
#   kubectl rollout restart deployment/inference
apiVersion: apps/v1
kind: Deployment
metadata:
  name: inference
spec:
  replicas: 2
  strategy:
    rollingUpdate: { maxUnavailable: 0 } # An old pod serves until its replacement is ready.
  selector:
    matchLabels: { app: inference }
  template:
    metadata:
      labels: { app: inference }
    spec:
      terminationGracePeriodSeconds: 40
      securityContext: { runAsNonRoot: true, runAsUser: 7410, runAsGroup: 7410, fsGroup: 7410 }
      initContainers:
        - name: remora
          image: registry.example/remora
          restartPolicy: Always # This sidecar keeps running, and serves the model to the caches of new pods.
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: REMORA_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: REMORA_LISTEN, value: "tcp://0.0.0.0:7410" }
            - { name: REMORA_ADVERTISE, value: "tcp://$(POD_IP):7410" }
            - { name: REMORA_JOIN, value: "tcp://remora:7410" } # This name resolves to all founders.
            - { name: REMORA_KEY, value: /etc/remora/cluster.key }
            - { name: REMORA_CACHE_SIZE, value: 40Gi }
          startupProbe:
            exec: { command: [remora, wait, --volume, weights, --timeout, "3"] }
            timeoutSeconds: 5
            failureThreshold: 60
          resources: &small
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 1Gi }
          securityContext: &unprivileged { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: socket, mountPath: /run/remora }
            - { name: data, mountPath: /var/lib/remora }
            - { name: key, mountPath: /etc/remora, readOnly: true }
        # A pod checks out one model in its lifetime. With --follow, every pod would store the new model beside the one that its
        # server has open, and all pods would exceed sizeLimit at the same moment. Init containers run again after a reboot.
        - name: weights
          image: registry.example/remora
          command: [sh, -c, "test -e /volumes/weights || exec remora checkout weights /volumes/weights"]
          resources: *small
          securityContext: *unprivileged
          volumeMounts:
            - { name: socket, mountPath: /run/remora }
            - { name: volumes, mountPath: /volumes }
      containers:
        - name: server
          image: ghcr.io/ggml-org/llama.cpp:server
          args: [--model, /volumes/weights/model.gguf, --host, 0.0.0.0, --port, "8080"]
          ports:
            - { name: http, containerPort: 8080 }
          readinessProbe: # The server is healthy once it has loaded the model.
            httpGet: { path: /health, port: http }
          volumeMounts:
            - { name: volumes, mountPath: /volumes, readOnly: true }
      volumes:
        - { name: volumes, emptyDir: { sizeLimit: 50Gi } } # This must hold the whole volume "weights".
        - { name: socket, emptyDir: { medium: Memory } }
        - { name: data, emptyDir: { sizeLimit: 50Gi } } # This must be larger than REMORA_CACHE_SIZE.
        - { name: key, secret: { secretName: remora-key, defaultMode: 0440 } }
