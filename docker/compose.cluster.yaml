# Runs three replicated servers on one machine, so that you can try out failover. For a deployment
# on three machines, see addons/manual/high-availability.md.
#
#   openssl rand -hex 32 >docker/servers-secret && chown 65532 docker/servers-secret
#   docker compose --file docker/compose.cluster.yaml up --detach
#   docker compose --file docker/compose.cluster.yaml exec a meetpoint servers
#   docker compose --file docker/compose.cluster.yaml kill a  # another server takes over within seconds
#
# For a new installation, first create the settings file as described in compose.yaml. The servers do
# not read their settings from it: add those to `x-environment` below.
x-server: &server
  image: ${MEETPOINT_IMAGE:-meetpoint}
  build:
    context: ..
    dockerfile: docker/Dockerfile
  secrets: [servers-secret]
  # By default, Docker keeps a container's log without any limit.
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "5"}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped

x-environment: &environment
  MEETPOINT_JOIN: 172.30.79.2:8081,172.30.79.3:8081,172.30.79.4:8081
  MEETPOINT_SEEDS: a@172.30.79.2:8080,b@172.30.79.3:8080,c@172.30.79.4:8080
  MEETPOINT_RAFT_SECRET_FILE: /run/secrets/servers-secret

# The volumes use the long syntax, because Compose reads `a:/data` as a path on a Windows drive.
services:
  a:
    <<: *server
    environment:
      <<: *environment
      MEETPOINT_RAFT_ADDR: 172.30.79.2:8081
    networks: {servers: {ipv4_address: 172.30.79.2}}
    volumes: [{type: volume, source: a, target: /data}]
  b:
    <<: *server
    environment:
      <<: *environment
      MEETPOINT_RAFT_ADDR: 172.30.79.3:8081
    networks: {servers: {ipv4_address: 172.30.79.3}}
    volumes: [{type: volume, source: b, target: /data}]
  c:
    <<: *server
    environment:
      <<: *environment
      MEETPOINT_RAFT_ADDR: 172.30.79.4:8081
    networks: {servers: {ipv4_address: 172.30.79.4}}
    volumes: [{type: volume, source: c, target: /data}]

networks:
  servers:
    ipam:
      config:
        # Any subnet that is not already in use on this machine.
        - subnet: 172.30.79.0/29

secrets:
  servers-secret:
    file: ./servers-secret

volumes:
  a:
  b:
  c:
