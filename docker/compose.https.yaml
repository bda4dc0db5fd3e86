# Runs a public server and relay on port 443, with a certificate from Let's Encrypt. Point a DNS A
# record at this machine, allow inbound traffic to the `ports` listed below, and run:
#
#   echo MEETPOINT_PUBLIC=turn.example.org:443 >>docker/.env
#   docker compose --file docker/compose.https.yaml up --detach
#
# For a new installation, first create the settings file as described in compose.yaml.
#
# By requesting a certificate, you accept the certificate authority's terms of service.
#
# All other settings come from compose.yaml, which must be in the same directory. The container uses
# a bridge network, so the drawbacks described in compose.bridge.yaml also apply here.
services:
  server:
    extends: {file: compose.yaml, service: server}
    network_mode: bridge
    environment:
      MEETPOINT_PUBLIC: ${MEETPOINT_PUBLIC:?the DNS name of this machine}
      MEETPOINT_ACME: ${MEETPOINT_ACME:-true}
      MEETPOINT_HTTP: 0.0.0.0:443
      # Port 443 also accepts TURN over TLS, so port 5349 is not needed.
      MEETPOINT_STUN_TLS: "off"
      # These ports must be published under the same numbers on the host.
      MEETPOINT_RELAY_SHARED_PORTS: 49152-49155
    ports:
      - 443:443/tcp
      - 3478:3478/udp
      - 3478:3478/tcp
      - 3479:3479/udp
      - 49152-49155:49152-49155/udp
    # Lets the server bind port 443 without any capabilities. This does not affect the host.
    sysctls:
      net.ipv4.ip_unprivileged_port_start: 0

volumes:
  data:
