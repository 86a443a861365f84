# The GTStore image: the servers, the command line and the example application.
#
#   docker build -t gtstore .
#
# Its programs are the optimised ones of tools/release.sh. tools/package/image.sh makes the same image from a local
# build.

# Any Debian image with Rust 1.100 or later, rustup, a C compiler, binutils and glibc 2.34 or later. It needs neither
# rustup nor Debian if it has redis-benchmark and the compiler's llvm-profdata.
ARG RUST_IMAGE=rust:1.100-bookworm

FROM ${RUST_IMAGE} AS build
# What the profile needs, in a layer that no edit of the sources invalidates.
RUN if ! command -v redis-benchmark; then \
      apt-get update && apt-get install --yes --no-install-recommends redis-tools; \
    fi
RUN find "$(rustc --print sysroot)" -name llvm-profdata | grep . || rustup component add llvm-tools
WORKDIR /source
COPY . .
RUN tools/package/image-root.sh /image

FROM scratch
COPY --from=build /image/system /
COPY --from=build --chown=65532:65532 /image/data /data
LABEL org.opencontainers.image.title="GTStore" \
      org.opencontainers.image.description="A replicated, Dynamo-style key-value store for Redis applications" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0"
ENV GTSTORE_MANAGER_DATA_DIR=/data/manager GTSTORE_NODE_DATA_DIR=/data/node
# The volume is the only place that can be written, also for the copy of a backup that is piped in.
ENV TMPDIR=/data
USER 65532:65532
WORKDIR /data
VOLUME /data
EXPOSE 7400 8400 7401 8401 7379 26379
HEALTHCHECK --interval=10s --timeout=10s --start-period=1m CMD ["gtstore", "ready"]
STOPSIGNAL SIGTERM
CMD ["gtstore", "--help"]
