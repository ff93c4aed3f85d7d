# The machine on which the workflows run the checks. The checks install the other programs that they need.
ARG GO_VERSION=1
FROM golang:${GO_VERSION}-bookworm
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/micromamba
# The package lists stay, because make image-kafka downloads packages.
RUN apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq e2fsprogs iproute2 nftables strace
# The checkout belongs to the runner's user, and the checks run as root.
RUN git config --system --add safe.directory '*'
