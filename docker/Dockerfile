# Builds a minimal image that contains the `meetpoint` binary and its shared libraries, without a
# shell or package manager.
#
#   docker build --file docker/Dockerfile --tag meetpoint .
#   docker run --rm meetpoint demo --loopback --once
#
# For ports, volumes and networking, see docker/compose.yaml and docs/guides/docker.md. BuildKit is
# not required.
#
# tools/packages/build assembles the release image without a container engine. It reads the image
# configuration from the last stage of this file.

# The builder can be any image with Rust 1.100 or newer, a C compiler, make and CA certificates. It
# needs glibc 2.36 or newer to support packed relocations, which save about a megabyte.
ARG BUILDER=rust:1.100-bookworm
FROM ${BUILDER} AS build

# Optional path to a prebuilt binary in the build context, which skips compilation. Its shared
# libraries are copied from this stage.
ARG BINARY=
# The Cargo profile.
ARG PROFILE=release

WORKDIR /source
COPY . .
ENV SQLX_OFFLINE=true CARGO_TARGET_DIR=/target

# The build must fit into a machine with 4 GB of memory. The two largest crates are split into
# codegen units, which makes the binary larger. Cargo may compile both at once, so the first job gets
# 3,000 MiB, and each further one 2,000 MiB, of the memory that the machine and the container allow.
#
# jemalloc aborts if the kernel's pages are larger than those it was built for. ARM kernels use up
# to 64 KiB, so the page size of the build machine is not a safe default there.
RUN set -eu; \
    [ -z "$BINARY" ] || exit 0; \
    [ "$(uname -m)" != aarch64 ] || export JEMALLOC_SYS_WITH_LG_PAGE=16; \
    memory_mib=$(($(grep MemAvailable /proc/meminfo | tr -cd 0-9) / 1024)); \
    for limit in $(grep -shx '[0-9]*' /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes); do \
        memory_mib=$((limit / 1048576 < memory_mib ? limit / 1048576 : memory_mib)); \
    done; \
    jobs=$(((memory_mib - 1000) / 2000)); \
    jobs=$((jobs < 1 ? 1 : jobs < $(nproc) ? jobs : $(nproc))); \
    echo "building with $jobs jobs in $memory_mib MiB of memory"; \
    cargo rustc --locked --jobs "$jobs" --profile "$PROFILE" --features jemalloc --package meetpoint-cli --bin meetpoint \
        --config profile.release.package.meetpoint-server.codegen-units=16 \
        --config profile.release.package.meetpoint-cli.codegen-units=16 \
        -- -C link-arg=-Wl,-z,pack-relative-relocs

# Assembles the root file system in /image, including the libraries listed by ldd. nsswitch.conf
# configures the C library to check /etc/hosts before DNS. The CA certificates are needed by nodes
# that do not pin a fingerprint. /data is copied separately because it has a different owner.
RUN set -eu; \
    binary=${BINARY:-/target/$PROFILE/meetpoint}; \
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
      org.opencontainers.image.documentation="https://github.com/meetpoint/meetpoint/blob/main/docs/guides/docker.md" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"

COPY --from=build /image/ /
# /data belongs to group 0, so that the arbitrary user IDs assigned by OpenShift can write to it.
COPY --from=build --chown=65532:0 /empty/ /

# A numeric user ID lets orchestrators verify that the container does not run as root.
USER 65532:65532
# All files, including temporary ones, are written under /data, so the root file system can be
# read-only. The data directory is at its default location, ./meetpoint-data.
ENV PATH=/usr/local/bin TMPDIR=/data
# Tells commands such as `docker exec NAME meetpoint nodes` that they run in this image, where they
# use the settings of the server in the same container.
ENV MEETPOINT_VOLUME=/data
# The binaries that the server offers for download. Release images include this directory. If it is
# missing, the server only offers its own executable.
# This is the former name of MEETPOINT_BINARIES, so users can override it with either name.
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
