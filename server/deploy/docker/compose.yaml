# Stile is not published yet, and a registry's image with the name below is not ours.
# Run `make image` in a clone, which builds the image stile.
#
# Three nodes in quorum mode on one machine. "Three nodes with Docker Compose" says how to make
# the secrets, and how to start and change the nodes:
# https://github.com/stile-lock/stile/blob/main/docs/install.md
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
  # If your nodes run in another mode, name that mode in .env before `docker compose up`. To change
  # the mode, follow the guide. Only the change from sync to quorum mode keeps the locks.
  STILE_REPLICATION: ${STILE_REPLICATION:-quorum}
  # The name of a container can't be resolved before it runs. In async and sync mode, a node
  # without contact to its peers waits this long before it becomes active.
  STILE_STARTUP_TIMEOUT: 30s
  # The containers' network is on this machine, so secrets may cross it without TLS. Clients in that
  # network need this variable too. Turn on TLS before you publish a port to other machines.
  STILE_PLAINTEXT: "true"
  STILE_SECRET_FILE: /run/secrets/clients
  STILE_CLUSTER_SECRET_FILE: /run/secrets/cluster
  STILE_ADMIN: 0.0.0.0:5626
  STILE_ADMIN_SECRET_FILE: /run/secrets/admin
  # With these variables, the command stile needs no flags in `docker compose exec`.
  STILE_ADDRS: stile1:5625,stile2:5625,stile3:5625
  STILE_ADMIN_ADDRS: http://stile1:5626,http://stile2:5626,http://stile3:5626 # with TLS, write https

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
