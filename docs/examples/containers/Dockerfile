# A small Remora image. Build it from the root of the repository:
#   docker build -t remora -f docs/examples/containers/Dockerfile .
ARG BASE=docker.io/library/debian:12-slim

FROM $BASE AS build
WORKDIR /source
COPY node/packages.sh node/
RUN . node/packages.sh && install_packages $BUILD_PACKAGES
COPY . .
RUN cmake --preset release && cmake --build --preset release --target remora remora-node remora-mountd remora-csi
RUN install -s -D -t /image/usr/local/bin build/release/node/remora build/release/node/remora-mountd build/release/node/remora-csi && \
    install -s -D -t /image/usr/local/libexec/remora build/release/node/remora-node

FROM $BASE
RUN apt-get update -q && \
    apt-get install -y -q --no-install-recommends ca-certificates curl libcurl4 libczmq4 libexpat1 libfuse3-3 libjansson4 libleveldb1d libmicrohttpd12 \
        libnghttp2-14 libprotobuf-c1 libsodium23 libssl3 libxxhash0 libzmq5 libzstd1 && \
    rm -rf /var/lib/apt/lists/*
# The user is numeric so that Kubernetes can verify that it is not root. New container volumes inherit the owner and mode of these
# directories. The socket directory is world-writable because the node may run as another user.
RUN groupadd --gid 7410 remora && \
    useradd --uid 7410 --gid 7410 --no-create-home --home-dir /var/lib/remora remora && \
    install -d -o remora -g remora /etc/remora /var/lib/remora /volumes && \
    install -d -m 1777 /run/remora
COPY --from=build /image /
USER 7410:7410
ENV REMORA_DATA=/var/lib/remora REMORA_SOCKET=/run/remora/remora.sock
VOLUME /var/lib/remora
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["remora", "wait", "--timeout", "3"]
ENTRYPOINT ["remora"]
CMD ["node"]
