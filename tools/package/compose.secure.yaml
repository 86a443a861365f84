# Makes the cluster of compose.yaml a secure one: TLS on all its ports, and a login for every client.
#
#   docker compose -p gtstore-secure -f compose.yaml -f tools/package/compose.secure.yaml up -d --wait
#
# It is a new cluster. Without a project name of its own it shares the open cluster's volumes, and `down -v` deletes both.

x-once: &once
  image: ${GTSTORE_IMAGE:-gtstore}
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck: {disable: true}
  # A shell that is the first process ignores SIGTERM.
  init: true

x-secure-node: &node
  depends_on:
    invite: {condition: service_completed_successfully}
  environment:
    GTSTORE_NODE_DATA_DIR: /data/secure/node
    GTSTORE_NODE_TLS: /data/secure/tls
    GTSTORE_NODE_OPEN: "false"
    GTSTORE_NODE_INVITATION_FILE: /invitation/nodes
  volumes: ["invitation:/invitation:ro"]

services:
  # Each manager has the CA in its own volume. An empty volume gets it from another manager's, if that has it.
  ca: &ca
    <<: *once
    command:
      - sh
      - -ec
      - |
        if [ ! -e secure/tls/cert.pem ] && [ -e /other/secure/tls/cert.pem ]; then set -- --from /other/secure/tls; fi
        gtstore certs init /data/secure/tls --admin "$$@"
    network_mode: none
    volumes: [manager:/data, "manager2:/other:ro"]

  ca2:
    <<: *ca
    depends_on:
      ca: {condition: service_completed_successfully}
    volumes: [manager2:/data, "manager:/other:ro"]

  ca3:
    <<: *ca
    depends_on:
      ca: {condition: service_completed_successfully}
    volumes: [manager3:/data, "manager:/other:ro"]

  manager:
    depends_on:
      ca: {condition: service_completed_successfully}
    environment: &manager
      GTSTORE_MANAGER_DATA_DIR: /data/secure/manager
      GTSTORE_MANAGER_TLS: /data/secure/tls
      GTSTORE_MANAGER_OPEN: "false"
      # For `docker compose exec manager gtstore ...`.
      GTSTORE_TLS: /data/secure/tls/admin

  manager2:
    depends_on:
      ca2: {condition: service_completed_successfully}
    environment: *manager

  manager3:
    depends_on:
      ca3: {condition: service_completed_successfully}
    environment: *manager

  # One invitation for all nodes, also later ones. `gtstore certs revoke nodes` ends it.
  invite:
    <<: *once
    depends_on: [manager, manager2, manager3]
    environment: &admin
      GTSTORE_MANAGER: manager.localhost:${GTSTORE_PORT_PREFIX-}7400
      GTSTORE_TLS: /manager/secure/tls/admin
    # The managers must first find each other. The image has no `sleep`, so `ready` makes the pause.
    command:
      - sh
      - -ec
      - |
        tries=0
        until [ -s nodes ] || gtstore certs invite nodes 20 --expires 365d >nodes; do
          [ $$((tries += 1)) -lt 60 ]
          gtstore ready manager:8400 --wait 1s || true
        done
    volumes: ["manager:/manager:ro", invitation:/data]

  # The application's keyspace, user and certificate. Erasing needs the role `cluster`.
  enrol:
    <<: *once
    depends_on: [manager]
    environment: *admin
    command:
      - sh
      - -ec
      - |
        gtstore ready manager:8400 --wait 2m
        if [ -e tls/cert.pem ] && gtstore certs renew tls; then exit; fi
        gtstore keyspace create sharded --strong || [ $$? = 6 ]
        gtstore user add social || [ $$? = 6 ]
        gtstore user set social --read 'sharded/*' --write 'sharded/*' --role cluster
        gtstore certs invite user social | gtstore certs join tls --yes
    volumes: ["manager:/manager:ro", social:/data]

  social:
    depends_on:
      enrol: {condition: service_completed_successfully}
    environment:
      GTSTORE_TLS: /login/tls
    volumes: ["social:/login:ro"]

  node1: *node
  node2: *node
  node3: *node
  node4: *node
  node5: *node
  node6: *node

volumes:
  invitation:
  social:
