# The three founders, which store the volumes. Each has its own disk. Create the cluster key first:
#   remora keygen cluster.key
#   kubectl create secret generic remora-key --from-file=cluster.key
apiVersion: v1
kind: Service
metadata:
  name: remora
spec:
  clusterIP: None
  publishNotReadyAddresses: true # The founders must find each other to become ready, and sidecars need them when one is down.
  selector: { app: remora }
  ports:
    - { name: control, port: 7410 }
    - { name: data, port: 7411 }
    - { name: bulk, port: 7412 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: remora
spec:
  maxUnavailable: 1 # Two of three founders are a majority.
  selector:
    matchLabels: { app: remora }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: remora
spec:
  serviceName: remora
  replicas: 3
  podManagementPolicy: Parallel # No founder is ready until all three run, so they cannot start one by one.
  selector:
    matchLabels: { app: remora }
  template:
    metadata:
      labels: { app: remora }
    spec:
      terminationGracePeriodSeconds: 40 # The final commits take up to --shutdown-timeout (25 s).
      securityContext: { runAsNonRoot: true, runAsUser: 7410, runAsGroup: 7410, fsGroup: 7410 }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: remora }
      containers:
        - name: remora
          image: registry.example/remora
          env:
            - { name: REMORA_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: REMORA_LISTEN, value: "tcp://*:7410" }
            - { name: REMORA_ADVERTISE, value: "tcp://$(REMORA_NAME).remora:7410" }
            - { name: REMORA_JOIN, value: "tcp://remora-0.remora:7410,tcp://remora-1.remora:7410,tcp://remora-2.remora:7410" }
            - { name: REMORA_EXPECT, value: "3" }
            - { name: REMORA_KEY, value: /etc/remora/cluster.key }
          ports:
            - { name: control, containerPort: 7410 }
            - { name: data, containerPort: 7411 }
            - { name: bulk, containerPort: 7412 }
          # Ready means that another founder may be stopped now. While one founder is down or catching up, no founder is ready,
          # which pauses rolling updates and node drains. Never use this command as a liveness probe.
          readinessProbe:
            exec: { command: [remora, wait, --redundant, --timeout, "3"] }
            timeoutSeconds: 5
            periodSeconds: 5
            failureThreshold: 1
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/remora }
            - { name: socket, mountPath: /run/remora }
            - { name: key, mountPath: /etc/remora, readOnly: true }
      volumes:
        - { name: socket, emptyDir: { medium: Memory } }
        - { name: key, secret: { secretName: remora-key, defaultMode: 0440 } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
