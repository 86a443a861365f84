# A cluster on one machine: three managers, five nodes and the example application.
# docs/reference/packages.md has the details.
#
#   docker compose up -d --wait                    localhost:3000 is the application, :8400 the web console, :7379 Redis
#   docker compose --profile sixth up -d --wait    adds a sixth node; give later commands the profile too
#   docker compose down                            keeps the data; with -v it is deleted
#
# This cluster has no logins, so its ports are published on loopback only. tools/package/compose.secure.yaml adds TLS
# and users. A second cluster needs volumes and ports of its own: COMPOSE_PROJECT_NAME=second GTSTORE_PORT_PREFIX=1.
#
# Clients are told to reach node N as nodeN.localhost:740N. That is a container's alias inside, and loopback outside.
# The same holds for the Redis ports, from 7379 on. Each is also a sentinel, and so is nodeN:26379 inside.

x-managers: &managers "manager.localhost:${GTSTORE_PORT_PREFIX-}7400,manager2.localhost:${GTSTORE_PORT_PREFIX-}7302,\
  manager3.localhost:${GTSTORE_PORT_PREFIX-}7303"

x-container: &container
  image: ${GTSTORE_IMAGE:-gtstore}
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s
  logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}

x-server: &server
  <<: *container
  # The image's check, more often, so that `up --wait` returns soon.
  healthcheck: {interval: 4s}

x-manager: &manager
  <<: *server
  environment:
    GTSTORE_MANAGER: *managers
    GTSTORE_MANAGER_MANAGERS: *managers
    GTSTORE_MANAGER_MIN_NODES: "5"
    GTSTORE_MANAGER_OPEN: "true"

x-node: &node
  <<: *server
  depends_on: [manager]
  environment:
    GTSTORE_MANAGER: *managers
    GTSTORE_NODE_OPEN: "true"
    GTSTORE_NODE_CACHE_BYTES: 256MiB
    GTSTORE_NODE_SENTINEL: 0.0.0.0:26379

services:
  manager:
    <<: *manager
    build: .
    command: gtstore-manager --host manager --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7400 --http 0.0.0.0:8400
    networks: {default: {aliases: [manager.localhost]}}
    volumes: [manager:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7400:${GTSTORE_PORT_PREFIX-}7400
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8400:8400

  manager2:
    <<: *manager
    depends_on: [manager]
    command: gtstore-manager --host manager2 --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7302 --http 0.0.0.0:8400
    networks: {default: {aliases: [manager2.localhost]}}
    volumes: [manager2:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7302:${GTSTORE_PORT_PREFIX-}7302
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8302:8400

  manager3:
    <<: *manager
    depends_on: [manager]
    command: gtstore-manager --host manager3 --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7303 --http 0.0.0.0:8400
    networks: {default: {aliases: [manager3.localhost]}}
    volumes: [manager3:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7303:${GTSTORE_PORT_PREFIX-}7303
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8303:8400

  social:
    <<: *container
    command: gtstore-social --listen 0.0.0.0:3000 --open --seed
    environment:
      # With a node in the list, it also starts while that manager is down.
      GTSTORE_MANAGER: manager.localhost:${GTSTORE_PORT_PREFIX-}7400,node1.localhost:${GTSTORE_PORT_PREFIX-}7401
    depends_on: [manager]
    healthcheck: {test: [CMD, gtstore, ready, "127.0.0.1:3000"], interval: 4s}
    tmpfs: [/data]
    ports: ["127.0.0.1:${GTSTORE_PORT_PREFIX-}3000:3000"]

  node1:
    <<: *node
    command: >-
      gtstore-storage --host node1 --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7401 --http 0.0.0.0:8401
      --redis 0.0.0.0:${GTSTORE_PORT_PREFIX-}7379 --advertise-clients node1.localhost --advertise-redis node1.localhost
    networks: {default: {aliases: [node1.localhost]}}
    volumes: [node1:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7401:${GTSTORE_PORT_PREFIX-}7401
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8401:8401
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7379:${GTSTORE_PORT_PREFIX-}7379

  node2:
    <<: *node
    command: >-
      gtstore-storage --host node2 --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7402 --http 0.0.0.0:8401
      --redis 0.0.0.0:${GTSTORE_PORT_PREFIX-}7380 --advertise-clients node2.localhost --advertise-redis node2.localhost
    networks: {default: {aliases: [node2.localhost]}}
    volumes: [node2:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7402:${GTSTORE_PORT_PREFIX-}7402
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8402:8401
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7380:${GTSTORE_PORT_PREFIX-}7380

  node3:
    <<: *node
    command: >-
      gtstore-storage --host node3 --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7403 --http 0.0.0.0:8401
      --redis 0.0.0.0:${GTSTORE_PORT_PREFIX-}7381 --advertise-clients node3.localhost --advertise-redis node3.localhost
    networks: {default: {aliases: [node3.localhost]}}
    volumes: [node3:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7403:${GTSTORE_PORT_PREFIX-}7403
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8403:8401
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7381:${GTSTORE_PORT_PREFIX-}7381

  node4:
    <<: *node
    command: >-
      gtstore-storage --host node4 --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7404 --http 0.0.0.0:8401
      --redis 0.0.0.0:${GTSTORE_PORT_PREFIX-}7382 --advertise-clients node4.localhost --advertise-redis node4.localhost
    networks: {default: {aliases: [node4.localhost]}}
    volumes: [node4:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7404:${GTSTORE_PORT_PREFIX-}7404
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8404:8401
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7382:${GTSTORE_PORT_PREFIX-}7382

  node5:
    <<: *node
    command: >-
      gtstore-storage --host node5 --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7405 --http 0.0.0.0:8401
      --redis 0.0.0.0:${GTSTORE_PORT_PREFIX-}7383 --advertise-clients node5.localhost --advertise-redis node5.localhost
    networks: {default: {aliases: [node5.localhost]}}
    volumes: [node5:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7405:${GTSTORE_PORT_PREFIX-}7405
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8405:8401
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7383:${GTSTORE_PORT_PREFIX-}7383

  node6:
    <<: *node
    profiles: [sixth]
    command: >-
      gtstore-storage --host node6 --listen 0.0.0.0:${GTSTORE_PORT_PREFIX-}7406 --http 0.0.0.0:8401
      --redis 0.0.0.0:${GTSTORE_PORT_PREFIX-}7384 --advertise-clients node6.localhost --advertise-redis node6.localhost
    networks: {default: {aliases: [node6.localhost]}}
    volumes: [node6:/data]
    ports:
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7406:${GTSTORE_PORT_PREFIX-}7406
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}8406:8401
      - 127.0.0.1:${GTSTORE_PORT_PREFIX-}7384:${GTSTORE_PORT_PREFIX-}7384

volumes:
  manager:
  manager2:
  manager3:
  node1:
  node2:
  node3:
  node4:
  node5:
  node6:
