# Gives the founders of founders.yaml a bucket. Sidecars need no change, but must be able to reach the bucket's endpoint.
#   kubectl create secret generic remora-bucket --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=… \
#       --from-literal=AWS_REGION=… --from-literal=REMORA_DEFAULT_BUCKET=s3://BUCKET/PREFIX
#   kubectl patch statefulset remora --patch-file founders-bucket.patch.yaml
# For a server other than AWS, add AWS_ENDPOINT_URL_S3. On EKS, omit the two keys and give the pods a service account with an IAM role.
spec:
  template:
    spec:
      containers:
        - name: remora
          envFrom:
            - secretRef: { name: remora-bucket }
