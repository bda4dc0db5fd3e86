# An image with the `meetpoint` binary and its libraries only: no shell, no packages.
#
#   docker build --file docker/Dockerfile --tag meetpoint .
#   docker run --rm meetpoint demo --loopback --once
#
# docker/compose.yaml and docs/guides/deployment.md explain ports, volumes and networks. The build does not need BuildKit.
#
# tools/packages/build makes the image of a release without an engine, and reads its settings from the last stage of this file.

# Any image with Rust 1.95 or newer, a C compiler, make and CA certificates. Its glibc has to be 2.36 or newer, which reads packed
# relocations: they save a megabyte.
ARG BUILDER=rust:1.95-bookworm
FROM ${BUILDER} AS build

# An existing binary in the build context to use instead of building one. Its libraries are taken from this stage.
ARG BINARY=
# The Cargo profile.
ARG PROFILE=release

WORKDIR /source
COPY . .
ENV SQLX_OFFLINE=true CARGO_TARGET_DIR=/target

# Collects the image's files in /image, with the libraries that ldd lists. The resolver is in the C library; nsswitch.conf has it
# use /etc/hosts, then DNS. The certificate authorities are for nodes without a fingerprint. /data has another owner, so it is
# copied separately.
RUN set -eu; \
    binary=${BINARY:-/target/$PROFILE/meetpoint}; \
    [ -n "$BINARY" ] || cargo rustc --locked --profile "$PROFILE" --features jemalloc --package meetpoint-cli --bin meetpoint \
        -- -C link-arg=-Wl,-z,pack-relative-relocs; \
    mkdir -p /image/usr/local/bin /image/etc/ssl/certs /empty; \
    mkdir --mode=0775 /empty/data; \
    cp "$binary" /image/usr/local/bin/meetpoint; \
    [ -n "$BINARY" ] || strip /image/usr/local/bin/meetpoint; \
    ldd "$binary" | grep -o '/[^ ]*' | xargs --no-run-if-empty cp --parents --dereference --target-directory=/image; \
    cp --dereference /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/; \
    echo 'hosts: files dns' >/image/etc/nsswitch.conf; \
    echo 'meetpoint:x:65532:65532::/data:/nonexistent' >/image/etc/passwd; \
    echo 'meetpoint:x:65532:' >/image/etc/group

FROM scratch

ARG VERSION=unknown
ARG REVISION=unknown
LABEL org.opencontainers.image.title="Meetpoint" \
      org.opencontainers.image.description="Lets nodes that cannot reach each other meet: the rendezvous server, a node, and the operator's tools" \
      org.opencontainers.image.source="https://github.com/meetpoint/meetpoint" \
      org.opencontainers.image.documentation="https://github.com/meetpoint/meetpoint/blob/main/docs/guides/deployment.md" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"

COPY --from=build /image/ /
# The folder's group is that of OpenShift's arbitrary users, so that these can write to it too.
COPY --from=build --chown=65532:0 /empty/ /

# A number, so that orchestrators can verify that the user is not root.
USER 65532:65532
# All files are written here, also temporary ones; the rest of the file system can be read-only. The data directory has its
# default name ./meetpoint-data, so `docker exec NAME meetpoint nodes` finds the tokens.
ENV PATH=/usr/local/bin TMPDIR=/data
# The programs that the server hands out. The image of a release has them; without the folder the server hands out only itself.
ENV MEETPOINT_PROGRAMS=/usr/share/meetpoint/programs
WORKDIR /data
VOLUME /data

# HTTP, control channel and dashboard; STUN and TURN over UDP and TCP; the alternate STUN port; TURN over TLS. The ports of the
# relay (--relay-ports) are too many to list.
EXPOSE 8080/tcp 3478/udp 3478/tcp 3479/udp 5349/tcp

# Asks the server at http://127.0.0.1:8080, or at MEETPOINT_SERVER, whether it is ready.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s --retries=3 CMD ["meetpoint", "healthcheck"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["meetpoint"]
CMD ["serve"]
