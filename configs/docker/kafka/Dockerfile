# cordwood:kafka, the replacement for Kafka's images. Build it from the repository's root.
# `make image-kafka` uses the target prebuilt: it copies bin/cordwood and bin/shells, and needs no other image.
# The default target needs neither Go nor Debian: docker buildx build -f configs/docker/kafka/Dockerfile -t cordwood:kafka .

# Like Kafka's images, this one has no ENTRYPOINT, so that any command can replace the node, and no HEALTHCHECK, which would fail in
# containers that only run a script. It starts as root, and the node becomes the owner of its data directory (servercmd/serve_user.go).
FROM scratch AS base
ENV CORDWOOD_BROKERS=localhost:9092 KAFKA_HOME=/opt/kafka \
  PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/kafka/bin:/opt/bitnami/kafka/bin
COPY configs/docker/kafka/scripts configs/docker/kafka-scripts.txt /usr/share/cordwood/
EXPOSE 9092
CMD ["/usr/share/cordwood/run"]

FROM base AS prebuilt
COPY bin/shells /
RUN ["/usr/bin/bash", "/usr/share/cordwood/install"]
VOLUME ["/var/lib/cordwood"]
COPY bin/cordwood /cordwood

FROM debian:12-slim AS shells
COPY configs/docker/kafka/shells.sh /
RUN apt-get update && /shells.sh /shells

FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN if [ -d .git ]; then mkdir -p .git/objects .git/refs; fi && make build

FROM base
COPY --from=shells /shells /
RUN ["/usr/bin/bash", "/usr/share/cordwood/install"]
VOLUME ["/var/lib/cordwood"]
COPY --from=build /src/bin/cordwood /cordwood
