# Adds a bucket to compose.yaml. Export the four AWS variables and REMORA_DEFAULT_BUCKET=s3://BUCKET/PREFIX, and run:
#   docker compose -f docs/examples/containers/compose.yaml -f docs/examples/containers/compose.bucket.yaml up --build
x-founder: &founder
  environment: # Only the founders get the credentials.
    AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID:?}
    AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY:?}
    AWS_REGION: ${AWS_REGION:?}
    AWS_ENDPOINT_URL: ${AWS_ENDPOINT_URL:-} # Leave it empty for AWS. The cache must be able to reach this address too.
    REMORA_DEFAULT_BUCKET: ${REMORA_DEFAULT_BUCKET:?}

services:
  founder-1: *founder
  founder-2: *founder
  founder-3: *founder
  cache: # The service `models` creates its volume through this node.
    environment:
      REMORA_DEFAULT_BUCKET: ${REMORA_DEFAULT_BUCKET:?}
