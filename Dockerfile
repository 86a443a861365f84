# The GTStore image: the servers, the command line and the example application.
#
#   docker build -t gtstore .
#
# tools/package/image.sh makes the same image from a local build, without pulling anything.

# Any image with Rust 1.95 or later, a C compiler, binutils and glibc 2.34 or later.
ARG RUST_IMAGE=rust:1.95-bookworm

FROM ${RUST_IMAGE} AS skeleton
WORKDIR /source
COPY . .
RUN tools/package/skeleton.sh /skeleton

FROM ${RUST_IMAGE} AS build
WORKDIR /source
# The dependencies, in a layer that is cached until a Cargo.toml or Cargo.lock changes.
COPY --from=skeleton /skeleton .
RUN cargo build --release --locked --features tools --bin gtstore --bin gtstore-social
COPY . .
# Cargo goes by the times of files, and the sources may be older than the skeleton's build.
RUN find bench src tools -name '*.rs' -exec touch {} + && tools/package/image-root.sh /image

FROM scratch
COPY --from=build /image/system /
COPY --from=build --chown=65532:65532 /image/data /data
LABEL org.opencontainers.image.title="GTStore" \
      org.opencontainers.image.description="A distributed, replicated key-value store in the Dynamo family" \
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
