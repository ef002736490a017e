apiVersion: v2
name: remora
description: Peer-to-peer replicated volumes, with a StorageClass for unprivileged pods
type: application
version: 0.8.0
kubeVersion: ">=1.29.0-0" # for native sidecars
