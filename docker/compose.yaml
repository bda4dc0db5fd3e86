# The server on the host's network, on a machine with a public address: recommended for production. On a Docker network, each of
# the thousands of relay ports needs a firewall rule and a proxy process, and clients are behind one more NAT.
#
#   MEETPOINT_SEEDS=main@203.0.113.10:8080 docker compose --file docker/compose.yaml up --detach
#
# Replace the address with your own public one. Behind a cloud's 1:1 NAT, also set MEETPOINT_EXTERNAL_IP. Without
# MEETPOINT_SEEDS, the cluster accepts only nodes with private addresses. Nodes use the same image.
#
# To try it on this machine alone, with a server and two nodes:
#
#   docker compose --file docker/compose.yaml run --rm demo
services:
  server:
    image: ${MEETPOINT_IMAGE:-meetpoint}
    build:
      context: ..
      dockerfile: docker/Dockerfile
    network_mode: host
    # Passed on from the environment of compose, or from a file `.env` beside this one. Empty variables count as not set. Each
    # flag of `meetpoint serve` has a variable: add those that you need.
    environment:
      - MEETPOINT_SEEDS
      - MEETPOINT_HTTP
      - MEETPOINT_STUN
      - MEETPOINT_EXTERNAL_IP
      - MEETPOINT_RELAY_IP
      - MEETPOINT_RELAY_PORTS
      - MEETPOINT_PUBLIC_DOMAIN
      - MEETPOINT_PUBLIC_PORTS
      - MEETPOINT_LOG
      - MEETPOINT_LOG_FORMAT
      # How long nodes have to move to another server after `docker compose stop`. Must be below stop_grace_period.
      - MEETPOINT_DRAIN_TIMEOUT=${MEETPOINT_DRAIN_TIMEOUT:-20s}
      # URL for the health check, if the server does not listen on 127.0.0.1:8080.
      - MEETPOINT_SERVER
    volumes:
      - data:/data
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Docker kills the server after this time: MEETPOINT_DRAIN_TIMEOUT plus 20 s to close connections and the registry.
    stop_grace_period: ${MEETPOINT_STOP_GRACE:-45s}
    restart: unless-stopped

  demo:
    profiles: [demo]
    image: ${MEETPOINT_IMAGE:-meetpoint}
    build:
      context: ..
      dockerfile: docker/Dockerfile
    command: [demo, --loopback, --once]
    network_mode: none
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

volumes:
  data:
