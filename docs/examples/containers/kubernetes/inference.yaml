# Model servers that map their weights from ordinary files in /volumes/weights. No container is privileged, and FUSE is not needed.
# Create the volume first: kubectl exec remora-0 -- remora volume create weights
# One pod downloads the model from the Hugging Face Hub, and all others get it from their peers. Later pods do not contact the Hub.
# To deploy another model, change MODEL (OWNER/NAME[@REVISION]) or FILE below, and apply this file again.
# For a gated model: kubectl create secret generic hugging-face --from-literal=HF_TOKEN=...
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
            - { name: REMORA_LISTEN, value: "tcp://*:7410" }
            - { name: REMORA_ADVERTISE, value: "tcp://$(POD_IP):7410" }
            - { name: REMORA_JOIN, value: "tcp://remora:7410" } # This name resolves to all founders.
            - { name: REMORA_KEY, value: /etc/remora/cluster.key }
            - { name: REMORA_CACHE_SIZE, value: 40Gi }
            - { name: REMORA_EPHEMERAL, value: "true" } # The data directory is deleted with the pod.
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
          env: &model
            - { name: MODEL, value: ggml-org/gemma-3-1b-it-GGUF }
            - { name: FILE, value: gemma-3-1b-it-Q4_K_M.gguf }
          envFrom:
            - secretRef: { name: hugging-face, optional: true }
          command:
            - sh
            - -ec
            - |
              if test -e /volumes/weights; then exit; fi
              release="/$MODEL/${FILE%.gguf}"
              remora stat weights "$release" >/dev/null 2>&1 || remora import weights "hf://$MODEL" "$release" --include "/$FILE"
              exec remora checkout "weights:$release" /volumes/weights
          resources: *small
          securityContext: *unprivileged
          volumeMounts:
            - { name: socket, mountPath: /run/remora }
            - { name: volumes, mountPath: /volumes }
      containers:
        - name: server
          image: ghcr.io/ggml-org/llama.cpp:server
          env: *model
          args: [--model, "/volumes/weights/$(FILE)", --host, 0.0.0.0, --port, "8080"]
          ports:
            - { name: http, containerPort: 8080 }
          readinessProbe: # The server is healthy once it has loaded the model.
            httpGet: { path: /health, port: http }
          volumeMounts:
            - { name: volumes, mountPath: /volumes, readOnly: true }
      volumes:
        - { name: volumes, emptyDir: { sizeLimit: 50Gi } } # This must hold the model.
        - { name: socket, emptyDir: { medium: Memory } }
        - { name: data, emptyDir: { sizeLimit: 50Gi } } # This must be larger than REMORA_CACHE_SIZE.
        - { name: key, secret: { secretName: remora-key, defaultMode: 0440 } }
