# Built from the top of the repository:
#   docker build -f node/deploy/Dockerfile -t meridian --build-arg COMMIT=$(git rev-parse --short=12 HEAD) .
#
# One member without certificates, to try it. Clients of this host reach it at http://127.0.0.1:2379:
#   docker run --rm -p 127.0.0.1:2379:2379 -v meridian-data:/var/lib/meridian \
#     -e MERIDIAN_MODE=development \
#     -e MERIDIAN_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
#     -e MERIDIAN_ADVERTISE_CLIENT_URLS=http://127.0.0.1:2379 \
#     meridian
#
# Every setting is a variable. The image starts in production mode, which needs certificates: docs/operations.md has a complete
# command.
# The version in rust-toolchain.toml; with another one, rustup would need a second toolchain.
FROM rust:1.100.1-bookworm AS build
WORKDIR /src
COPY . .
# Shown by `meridian --version` and the status of members.
ARG COMMIT=
ENV MERIDIAN_COMMIT=$COMMIT
RUN cargo build --profile dist --locked -p meridian && install -m 0755 target/dist/meridian /meridian
# COPY keeps the mode of the directories inside its source, but not of the source itself.
RUN mkdir /data && mkdir -m 0770 /data/meridian

FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /meridian /usr/local/bin/meridian
COPY LICENSE /usr/share/doc/meridian/LICENSE
LABEL org.opencontainers.image.licenses=Apache-2.0
# A new volume takes the owner of this directory, so the member can write to it. A directory of the host that is mounted here
# must belong to 65532. A user whose id the platform assigns is in the group 0.
COPY --from=build --chown=65532:0 /data/ /var/lib/
VOLUME ["/var/lib/meridian"]
EXPOSE 2379 2380 2381
# As numbers: Kubernetes can not tell by a name that this is not root.
USER 65532:65532
ENV MERIDIAN_MODE=production \
    MERIDIAN_DATA_DIR=/var/lib/meridian
ENTRYPOINT ["/usr/local/bin/meridian"]
CMD ["server"]
