# Two ways to an image. `docker build --target prebuilt` copies a ready bin/cordwood and needs no other image;
# the default target compiles it, for people without Go.

FROM scratch AS base
COPY --chown=65532:65532 configs/docker/empty /var/lib/cordwood
COPY --chown=65532:65532 configs/docker/empty /tmp
# dev_mode keeps its journal beside the data directory.
COPY --chown=65532:65532 configs/docker/empty /var/lib/cordwood.journal
# The mount point of a shared volume for tier.url (configs/docker/compose.tier.yml).
COPY --chown=65532:65532 configs/docker/empty /var/lib/cordwood.tier
# The data directories of Kafka's images (configs/kafka_data.go). A new volume inherits the owner of its mount point.
COPY --chown=65532:65532 configs/docker/empty /var/lib/kafka/data
COPY --chown=65532:65532 configs/docker/empty /bitnami/kafka/data
COPY --chown=65532:65532 configs/docker/empty /tmp/kafka-logs
COPY --chown=65532:65532 configs/docker/empty /tmp/kraft-combined-logs
# PATH ends with /, so that both `cordwood` and `/cordwood` work with one copy of the binary.
ENV CORDWOOD_BROKERS=localhost:9092 PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/
USER 65532:65532
VOLUME ["/var/lib/cordwood"]
EXPOSE 9092 9093 7946 8080 19092
HEALTHCHECK --interval=2s --timeout=3s --start-period=20s CMD ["/cordwood", "health", "--local"]
ENTRYPOINT ["/cordwood"]
CMD ["serve"]

FROM base AS prebuilt
COPY bin/cordwood /cordwood

FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# The build context has only the refs of .git, which is enough for the version.
RUN if [ -d .git ]; then mkdir -p .git/objects .git/refs; fi && make build

FROM base
COPY --from=build /src/bin/cordwood /cordwood
