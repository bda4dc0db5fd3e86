# Builds a minimal image that contains the `meetpoint` binary and its shared libraries, without a
# shell or package manager.
#
#   docker build --file docker/Dockerfile --tag meetpoint .
#   docker run --rm meetpoint demo --loopback --once
#
# For ports, volumes and networking, see docker/compose.yaml and docs/guides/deployment.md. BuildKit
# is not required.
#
# tools/packages/build assembles the release image without a container engine. It reads the image
# configuration from the last stage of this file.

# The builder can be any image with Rust 1.95 or newer, a C compiler, make and CA certificates. It
# needs glibc 2.36 or newer to support packed relocations, which save about a megabyte.
ARG BUILDER=rust:1.95-bookworm
FROM ${BUILDER} AS build

# Optional path to a prebuilt binary in the build context, which skips compilation. Its shared
# libraries are copied from this stage.
ARG BINARY=
# The Cargo profile.
ARG PROFILE=release

WORKDIR /source
COPY . .
ENV SQLX_OFFLINE=true CARGO_TARGET_DIR=/target

# Assembles the root file system in /image, including the libraries listed by ldd. nsswitch.conf
# configures the C library to check /etc/hosts before DNS. The CA certificates are needed by nodes
# that do not pin a fingerprint. /data is copied separately because it has a different owner.
#
# jemalloc aborts if the kernel's pages are larger than those it was built for. ARM kernels use up
# to 64 KiB, so the page size of the build machine is not a safe default there.
RUN set -eu; \
    binary=${BINARY:-/target/$PROFILE/meetpoint}; \
    [ -n "$BINARY" ] || [ "$(uname -m)" != aarch64 ] || export JEMALLOC_SYS_WITH_LG_PAGE=16; \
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
      org.opencontainers.image.description="Self-hosted rendezvous server with STUN, TURN and hole punching, and its command-line tools" \
      org.opencontainers.image.source="https://github.com/meetpoint/meetpoint" \
      org.opencontainers.image.documentation="https://github.com/meetpoint/meetpoint/blob/main/docs/guides/deployment.md" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"

COPY --from=build /image/ /
# /data belongs to group 0, so that the arbitrary user IDs assigned by OpenShift can write to it.
COPY --from=build --chown=65532:0 /empty/ /

# A numeric user ID lets orchestrators verify that the container does not run as root.
USER 65532:65532
# All files, including temporary ones, are written under /data, so the root file system can be
# read-only. The data directory stays at its default location, ./meetpoint-data, so that commands
# like `docker exec NAME meetpoint nodes` can find the tokens.
ENV PATH=/usr/local/bin TMPDIR=/data
# The binaries that the server offers for download. Release images include this directory. If it is
# missing, the server only offers its own executable.
ENV MEETPOINT_PROGRAMS=/usr/share/meetpoint/programs
WORKDIR /data
VOLUME /data

# Port 8080 serves HTTP, the control channel and the dashboard. Port 3478 is for STUN and TURN, 3479
# is the alternate STUN port, and 5349 is for TURN over TLS. The relay ports (--relay-ports) are
# omitted because there are too many to list.
EXPOSE 8080/tcp 3478/udp 3478/tcp 3479/udp 5349/tcp

# Checks that the server in this container, or the one at MEETPOINT_SERVER if set, is ready.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s --retries=3 CMD ["meetpoint", "healthcheck"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["meetpoint"]
CMD ["serve"]
