# The cluster of "mw cluster" on one machine: three servers, each with a master, plus workers. It has
# mTLS, the HTTP API, the web UI and a blob store. Load or build the image, and run in this directory:
#
#   docker compose up --wait
#   docker compose cp mw1:/var/lib/mw/cluster/ca.pem .
#   docker compose exec -T mw1 mw token create me --role admin > me.token
#   mw login --tls-ca ca.pem https://localhost:7181,https://localhost:7281,https://localhost:7381 < me.token
#   mw submit 'echo hello'
#   docker compose scale worker=2
#
# To serve other machines, remove 127.0.0.1 from the ports, and add this machine's name with --host.
# If the volume mw1 is lost, give mw1 a join command like mw2's, because init would create a second cluster.
name: mw

x-host: &host
  image: mw:1
  restart: always
  init: true

x-server: &server
  <<: *host
  networks: {default: {aliases: [servers]}}
  healthcheck:
    test: test -e /tokens/worker.token && mw server status --server $$HOSTNAME:2181 && nc $$HOSTNAME 7181 -e true
    interval: 3s
    start_period: 5m

# A server's own volume holds its keys, its data and the master's upload spool.
services:
  mw1:
    <<: *server
    hostname: mw1
    command: cluster init --address mw1 --host localhost --no-worker --store /blobs --token-dir /tokens --token-expires 0
    ports: ["127.0.0.1:7181:7181"]
    volumes: ["mw1:/var/lib/mw", "blobs:/blobs", "tokens:/tokens"]
  mw2:
    <<: *server
    hostname: mw2
    command: cluster join --address mw2 --host localhost --no-worker --token-file /tokens/server.token --server servers --wait 5m
    ports: ["127.0.0.1:7281:7181"]
    volumes: ["mw2:/var/lib/mw", "blobs:/blobs", "tokens:/tokens:ro"]
  mw3:
    <<: *server
    hostname: mw3
    command: cluster join --address mw3 --host localhost --no-worker --token-file /tokens/server.token --server servers --wait 5m
    ports: ["127.0.0.1:7381:7181"]
    volumes: ["mw3:/var/lib/mw", "blobs:/blobs", "tokens:/tokens:ro"]

  worker-token: # keeps the servers' join token away from the workers
    image: mw:1
    entrypoint: cp /tokens/worker.token /join/token
    volumes: ["tokens:/tokens:ro", "worker-token:/join"]
    depends_on:
      mw1: {condition: service_healthy}
      mw2: {condition: service_healthy}
      mw3: {condition: service_healthy}
  worker:
    <<: *host
    command: cluster join --temporary --token-file /join/token --server servers --wait 5m
    volumes: ["worker-token:/join:ro"]
    depends_on: {worker-token: {condition: service_completed_successfully}}
    # A stopping worker gives its tasks 10 minutes. It then sends them SIGTERM; their grace period is at most an hour.
    environment: {MW_WORKER_DRAIN_TIMEOUT: 10m}
    stop_grace_period: 71m

volumes: {mw1: {}, mw2: {}, mw3: {}, blobs: {}, tokens: {}, worker-token: {}}
