# A trial setup on one machine: three founders, and an application with a cache. Run it from the root of the repository:
#   docker compose -f docs/examples/containers/compose.yaml up --build
# In production, run each founder on its own machine, and replace its service name with an address that the others can reach.
name: remora

x-node: &node
  image: remora
  restart: unless-stopped
  stop_grace_period: 40s # The final commits take up to --shutdown-timeout (25 s).
  depends_on:
    key: { condition: service_completed_successfully }

x-founder: &founder
  <<: *node
  healthcheck: # Healthy means that another founder may be stopped now.
    test: [CMD, remora, wait, --redundant, --timeout, "3"]

x-founding: &founding
  REMORA_KEY: /etc/remora/cluster.key
  REMORA_JOIN: tcp://founder-1:7410,tcp://founder-2:7410,tcp://founder-3:7410
  REMORA_EXPECT: 3

services:
  key: # This service creates the cluster key once.
    image: remora
    build: { context: ../../.., dockerfile: docs/examples/containers/Dockerfile }
    entrypoint: [sh, -c, "test -e /etc/remora/cluster.key || remora keygen /etc/remora/cluster.key"]
    volumes: ["key:/etc/remora"]

  founder-1:
    <<: *founder
    environment: { <<: *founding, REMORA_NAME: founder-1, REMORA_LISTEN: "tcp://founder-1:7410" }
    volumes: ["key:/etc/remora:ro", "founder-1:/var/lib/remora"]
  founder-2:
    <<: *founder
    environment: { <<: *founding, REMORA_NAME: founder-2, REMORA_LISTEN: "tcp://founder-2:7410" }
    volumes: ["key:/etc/remora:ro", "founder-2:/var/lib/remora"]
  founder-3:
    <<: *founder
    environment: { <<: *founding, REMORA_NAME: founder-3, REMORA_LISTEN: "tcp://founder-3:7410" }
    volumes: ["key:/etc/remora:ro", "founder-3:/var/lib/remora"]

  cache: # This node caches what the application reads. Its data can be deleted.
    <<: *node
    environment:
      REMORA_KEY: /etc/remora/cluster.key
      REMORA_JOIN: tcp://founder-1:7410,tcp://founder-2:7410,tcp://founder-3:7410
      REMORA_NAME: cache
      REMORA_LISTEN: tcp://cache:7410
    volumes: ["key:/etc/remora:ro", "cache:/var/lib/remora", "socket:/run/remora"]

  models: # This service keeps the latest commit as ordinary files, without FUSE or privileges.
    image: remora
    restart: unless-stopped
    depends_on:
      cache: { condition: service_healthy }
    entrypoint: [sh, -c, "remora volume create --if-missing models && exec remora checkout models /volumes/models --follow"]
    volumes: ["socket:/run/remora", "volumes:/volumes"]

  application: # Replace this service with yours. It prints /volumes/models/greeting whenever the file changes.
    image: docker.io/library/debian:12-slim
    restart: unless-stopped
    init: true
    command:
      - sh
      - -c
      - |
        while sleep 1; do
          new=$$(cat /volumes/models/greeting 2>/dev/null) && [ "$$new" != "$$old" ] && echo "$$new"
          old=$$new
        done
    volumes: ["volumes:/volumes:ro"]

volumes:
  key:
  founder-1:
  founder-2:
  founder-3:
  cache:
  socket:
  volumes:
