# Stile is not published yet, and a registry's image with the name below is not ours.
# Run `make image` in a clone, which builds the image stile.
#
# Three nodes in quorum mode on one machine. In the directory of this file, run:
#
#   echo STILE_IMAGE=stile >> .env                          # every later command reads it too
#   mkdir -m 700 secrets
#   for s in clients admin cluster; do head -c 24 /dev/urandom | base64 | tr -d '/+=' > secrets/$s; done
#   chmod 400 secrets/* && sudo chown 65532 secrets/*       # the user of the image
#   docker compose up -d
#
# Clients in the network stile_default use the addresses
# stile1:5625,stile2:5625,stile3:5625 and the secret in secrets/clients, each from a copy
# that its user can read: sudo install -m 400 -o "$USER" secrets/clients FILE. The admin
# ports are 127.0.0.1:5626, 5636 and 5646, with the secret in secrets/admin.
#
# After a change of a setting, of TLS or of the image, run `docker compose up -d` again. It
# replaces all three nodes at once, so clients wait for some seconds. The locks stay held.
#
# For another mode, add STILE_REPLICATION=async or sync to .env. In these modes, each such
# change frees all locks. So does a change of the mode, for which you first stop all nodes
# with `docker compose stop`. If they leave quorum mode, then run:
#
#   for n in 1 2 3; do docker compose run --rm stile$n --discard-log; done
#
# To change a secret, write into the same file (`sudo tee secrets/clients`): containers
# don't see a file that replaces it. The nodes reload it within 10 s. No client is
# disconnected.
#
# Nodes are healthy when they are ready: `docker compose up -d --wait` waits for all
# three, `docker compose up -d --wait --no-deps stile3` for one after its upgrade.
# `docker compose exec stile1 /stiled --check active` shows whether stile1 serves.
name: stile

x-node: &node
  image: ${STILE_IMAGE:-ghcr.io/stile-lock/stile:latest} # releases insert their version here
  restart: always # with unless-stopped, a SIGHUP would count as a manual stop
  stop_grace_period: 15s # more than --stop-timeout
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]
  secrets: [clients, admin, cluster]
  healthcheck:
    test: [CMD, /stiled, --check, readyz]
    interval: 5s
    timeout: 5s
    start_period: 60s # more than STILE_STARTUP_TIMEOUT
  ulimits:
    nofile: 20000 # twice --max-connections

x-environment: &environment
  STILE_LISTEN: 0.0.0.0:5625
  STILE_PEERS: stile1:5625,stile2:5625,stile3:5625
  STILE_REPLICATION: ${STILE_REPLICATION:-quorum}
  # The name of a container can't be resolved before it runs. In async and sync mode, a node
  # without contact to its peers waits this long before it becomes active.
  STILE_STARTUP_TIMEOUT: 30s
  STILE_SECRET_FILE: /run/secrets/clients
  STILE_CLUSTER_SECRET_FILE: /run/secrets/cluster
  STILE_ADMIN: 0.0.0.0:5626
  STILE_ADMIN_SECRET_FILE: /run/secrets/admin

services:
  stile1:
    <<: *node
    environment:
      <<: *environment
      STILE_ADVERTISE: stile1:5625
    ports: ["127.0.0.1:5626:5626"]
    volumes: ["state1:/var/lib/stile"]
  stile2:
    <<: *node
    environment:
      <<: *environment
      STILE_ADVERTISE: stile2:5625
    ports: ["127.0.0.1:5636:5626"]
    volumes: ["state2:/var/lib/stile"]
  stile3:
    <<: *node
    environment:
      <<: *environment
      STILE_ADVERTISE: stile3:5625
    ports: ["127.0.0.1:5646:5626"]
    volumes: ["state3:/var/lib/stile"]

secrets:
  clients:
    file: ./secrets/clients
  admin:
    file: ./secrets/admin
  cluster:
    file: ./secrets/cluster

volumes:
  state1:
  state2:
  state3:
