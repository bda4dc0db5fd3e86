# Runs the server with host networking. docs/guides/docker.md explains how to operate it. Run these
# commands from the repository root.
#
# For a new installation, first create the settings file. It sets the project name, so that no other
# project in a directory named `docker` shares the data volume. Skip this for an existing
# installation, because a different name selects a different, empty volume. For the same reason,
# this file must not set `name`.
#
#   cp docker/example.env docker/.env
#
# Start the server. This builds the `meetpoint` image, unless you have already built or loaded it:
#
#   docker compose --file docker/compose.yaml up --detach --wait
#
# If the image exists, you can also start the server without Compose:
#
#   docker run --detach --name meetpoint --network host --restart unless-stopped --log-driver local --volume meetpoint:/data meetpoint
#
# With Docker Desktop, publish the ports instead:
#
#   docker run --detach --name meetpoint --publish 8080:8080 --publish 3478-3479:3478-3479/udp --volume meetpoint:/data meetpoint
#
# Once the server is running, print the admin token (for http://127.0.0.1:8080/docs) and the join
# token (for nodes):
#
#   docker cp meetpoint:/data/meetpoint-data/admin-token - | tar -xOf -
#   docker cp meetpoint:/data/meetpoint-data/join-token - | tar -xOf -
#
# The cluster is private until you register a public seed. To make it public from the start and
# enable the relay, set MEETPOINT_PUBLIC in docker/.env to this machine's public IP address or
# hostname.
#
# If host networking is not available, use compose.bridge.yaml. For port 443 and a trusted
# certificate, use compose.https.yaml.
#
# To run a local demo with a server and two nodes:
#
#   docker compose --file docker/compose.yaml run --rm demo
services:
  server:
    image: ${MEETPOINT_IMAGE:-meetpoint}
    build:
      context: ..
      dockerfile: docker/Dockerfile
    container_name: ${MEETPOINT_CONTAINER:-meetpoint}
    network_mode: host
    environment:
      # How long relayed calls may continue after `docker compose stop`. Must be less than
      # stop_grace_period.
      MEETPOINT_DRAIN_TIMEOUT: ${MEETPOINT_DRAIN_TIMEOUT:-20s}
      # Repeats the image's default, because listing the variable without a value would unset it.
      # This is the former name of MEETPOINT_BINARIES, so you can override it with either name.
      MEETPOINT_PROGRAMS: ${MEETPOINT_PROGRAMS:-/usr/share/meetpoint/programs}
      # All other settings (see docs/reference/configuration.md) are passed through from the `.env`
      # file in this directory, or from your shell. Paths refer to files inside the container.
      # `env_file` cannot replace this list, because it ignores the shell and `--env-file`, and
      # older versions of Compose fail if its file is missing.
      <<: {
        MEETPOINT_ACME, MEETPOINT_ACME_DIRECTORY, MEETPOINT_ACME_DOMAIN, MEETPOINT_ACME_HTTP,
        MEETPOINT_ACME_EAB_ID, MEETPOINT_ACME_EAB_KEY_FILE,
        MEETPOINT_ADMIN_NETWORK, MEETPOINT_ADMIN_TOKEN, MEETPOINT_ADMIN_TOKEN_FILE,
        MEETPOINT_ADMIT_RELAYED, MEETPOINT_ALLOW_ORIGIN,
        MEETPOINT_ANNOUNCE, MEETPOINT_ANNOUNCE_GROUP, MEETPOINT_ANNOUNCE_INTERVAL,
        MEETPOINT_ANNOUNCE_NAME, MEETPOINT_AUDIT_RETENTION, MEETPOINT_BINARIES,
        MEETPOINT_CLUSTER_NETWORK_TYPE,
        MEETPOINT_CONFIG, MEETPOINT_DATA, MEETPOINT_EDGE,
        MEETPOINT_ELECTION_TIMEOUT, MEETPOINT_EXTERNAL_IP,
        MEETPOINT_FOREIGN_CLUSTERS, MEETPOINT_HTTP, MEETPOINT_JOIN, MEETPOINT_JOIN_TOKEN,
        MEETPOINT_LIMIT_CONNECTIONS, MEETPOINT_LIMIT_INTRODUCTIONS,
        MEETPOINT_LIMIT_INTRODUCTIONS_BLOCK, MEETPOINT_LIMIT_JOINS, MEETPOINT_LIMIT_JOIN_FAILURES,
        MEETPOINT_LIMIT_JOIN_FAILURES_BLOCK, MEETPOINT_LIMIT_REST, MEETPOINT_LIMIT_REST_BLOCK,
        MEETPOINT_LOG, MEETPOINT_LOGS_QUOTA, MEETPOINT_LOG_FORMAT, MEETPOINT_MAX_NODES,
        MEETPOINT_METRICS, MEETPOINT_NODES_PER_SOURCE, MEETPOINT_NODE_NETWORK_TYPE,
        MEETPOINT_NOTIFY_CA, MEETPOINT_NOTIFY_COMMAND, MEETPOINT_NOTIFY_DISK_BELOW,
        MEETPOINT_NOTIFY_EMAIL, MEETPOINT_NOTIFY_EMAIL_FROM, MEETPOINT_NOTIFY_IGNORE,
        MEETPOINT_NOTIFY_KINDS, MEETPOINT_NOTIFY_MATRIX, MEETPOINT_NOTIFY_MATRIX_ROOM,
        MEETPOINT_NOTIFY_MATRIX_TOKEN, MEETPOINT_NOTIFY_NTFY, MEETPOINT_NOTIFY_NTFY_TOKEN,
        MEETPOINT_NOTIFY_OFFLINE_AFTER, MEETPOINT_NOTIFY_SLACK, MEETPOINT_NOTIFY_SMTP,
        MEETPOINT_NOTIFY_SMTP_PASSWORD, MEETPOINT_NOTIFY_SMTP_USER, MEETPOINT_NOTIFY_WEBHOOK,
        MEETPOINT_NOTIFY_WEBHOOK_SECRET, MEETPOINT_OPEN_JOIN, MEETPOINT_PRIVATE_NETWORK,
        MEETPOINT_PUBLIC, MEETPOINT_PUBLIC_CERT,
        MEETPOINT_PUBLIC_CERT_KEY, MEETPOINT_PUBLIC_DOMAIN, MEETPOINT_PUBLIC_HTTP,
        MEETPOINT_PUBLIC_HTTPS, MEETPOINT_PUBLIC_KEY, MEETPOINT_PUBLIC_PORTS,
        MEETPOINT_PUBLIC_PROXY, MEETPOINT_PUBLIC_REQUESTS_PER_SOURCE, MEETPOINT_RAFT_ADDR,
        MEETPOINT_RAFT_ADVERTISE, MEETPOINT_RAFT_SECRET_FILE, MEETPOINT_REGION,
        MEETPOINT_REGISTER_WITH, MEETPOINT_RELAY_ALLOCATIONS,
        MEETPOINT_RELAY_ALLOCATIONS_PER_SOURCE, MEETPOINT_RELAY_ALLOCATIONS_PER_USER,
        MEETPOINT_RELAY_ALLOW_PEER, MEETPOINT_RELAY_CREDENTIAL_GRACE, MEETPOINT_RELAY_DENY_PEER,
        MEETPOINT_RELAY_IP, MEETPOINT_RELAY_KERNEL, MEETPOINT_RELAY_NO_HTTP, MEETPOINT_RELAY_NO_UDP,
        MEETPOINT_RELAY_PEERS, MEETPOINT_RELAY_PORTS,
        MEETPOINT_RELAY_RATE, MEETPOINT_RELAY_RATE_PER_SOURCE, MEETPOINT_RELAY_RATE_PER_USER,
        MEETPOINT_RELAY_RATE_TOTAL, MEETPOINT_RELAY_REALM, MEETPOINT_RELAY_SECRET,
        MEETPOINT_RELAY_SECRET_FILE, MEETPOINT_RELAY_SHARED_PORTS,
        MEETPOINT_RELAY_USERNAME_ANONYMITY, MEETPOINT_SECRET_FILE, MEETPOINT_SEEDS,
        MEETPOINT_SEED_TOKEN, MEETPOINT_SERVER, MEETPOINT_STUN, MEETPOINT_STUN_ALT_PORT,
        MEETPOINT_STUN_BUDGET, MEETPOINT_STUN_TCP, MEETPOINT_STUN_THREADS, MEETPOINT_STUN_TLS,
        MEETPOINT_TLS_CERT, MEETPOINT_TLS_KEY, MEETPOINT_TRUSTED_PROXY, MEETPOINT_TURNS_PORT,
        MEETPOINT_UNSOLICITED_AFTER, MEETPOINT_VIEWER_TOKEN_FILE,
        # Outbound proxies and trusted certificate authorities.
        ALL_PROXY, HTTPS_PROXY, HTTP_PROXY, NO_PROXY, all_proxy, https_proxy, http_proxy, no_proxy,
        SSL_CERT_DIR, SSL_CERT_FILE,
        # Tracing (see docs/guides/traces.md).
        OTEL_BSP_MAX_EXPORT_BATCH_SIZE, OTEL_BSP_MAX_QUEUE_SIZE, OTEL_BSP_SCHEDULE_DELAY,
        OTEL_EXPORTER_OTLP_CERTIFICATE, OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE,
        OTEL_EXPORTER_OTLP_CLIENT_KEY, OTEL_EXPORTER_OTLP_COMPRESSION, OTEL_EXPORTER_OTLP_ENDPOINT,
        OTEL_EXPORTER_OTLP_HEADERS, OTEL_EXPORTER_OTLP_PROTOCOL, OTEL_EXPORTER_OTLP_TIMEOUT,
        OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE, OTEL_EXPORTER_OTLP_TRACES_CLIENT_CERTIFICATE,
        OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY, OTEL_EXPORTER_OTLP_TRACES_COMPRESSION,
        OTEL_EXPORTER_OTLP_TRACES_ENDPOINT, OTEL_EXPORTER_OTLP_TRACES_HEADERS,
        OTEL_EXPORTER_OTLP_TRACES_PROTOCOL, OTEL_EXPORTER_OTLP_TRACES_TIMEOUT,
        OTEL_RESOURCE_ATTRIBUTES, OTEL_SDK_DISABLED, OTEL_SERVICE_NAME, OTEL_TRACES_EXPORTER,
        OTEL_TRACES_SAMPLER, OTEL_TRACES_SAMPLER_ARG
        }
    volumes:
      - data:/data
    # By default, Docker keeps a container's log without any limit.
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "5"}
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Docker kills the server after this time. Allow MEETPOINT_DRAIN_TIMEOUT plus 20 seconds for
    # closing connections and the database.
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
