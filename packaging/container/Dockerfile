# One image with the JobTracker, the TaskTracker and the command line, built from the Debian package of `make package`:
#   docker build -t raftsman -f packaging/container/Dockerfile target/package
# Set DEBIAN to the Debian release on which the package was built.
ARG DEBIAN=bookworm
FROM debian:${DEBIAN}-slim

# Create the user before the package does, so that it has a fixed id. File ownership in volumes depends on that id.
RUN groupadd --system --gid 10001 raftsman \
    && useradd --system --uid 10001 --gid 10001 --no-create-home --home-dir /var/lib/raftsman --shell /usr/sbin/nologin raftsman

# The package is bind-mounted, so that it is not stored in an image layer.
# hadolint ignore=DL3008
RUN --mount=type=bind,target=/package \
    apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates /package/raftsman_*.deb \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o raftsman -g raftsman -m 700 /var/lib/raftsman

LABEL org.opencontainers.image.title="Raftsman" \
      org.opencontainers.image.description="A replicated job scheduler and queue" \
      org.opencontainers.image.source="https://github.com/UNSET_OWNER/raftsman" \
      org.opencontainers.image.licenses="Apache-2.0"

# Listen on all interfaces, because loopback is unreachable from outside the container. The operator must still enable TLS and tokens,
# or set listen.insecure.
ENV RAFTSMAN_LISTEN__CLIENT=0.0.0.0:5870 \
    RAFTSMAN_LISTEN__PEER=0.0.0.0:5871
# RocksDB's cache fragments across glibc's per-thread arenas, so fewer arenas need less memory.
ENV MALLOC_ARENA_MAX=2

USER 10001:10001
VOLUME /var/lib/raftsman
EXPOSE 5870 5871
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["raftsman", "node", "check", "--request-timeout", "4s"]
ENTRYPOINT ["raftsman"]
CMD ["jobtracker"]
