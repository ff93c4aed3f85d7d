#!/usr/bin/env bash
# Runs a command on the checkout as root, in a privileged Debian container named cordwood-checks. It is meant for a disposable runner.
# GitHub's runners have Ubuntu, where chromium is a snap and docker.io conflicts with the installed Docker. A job's "container" would
# use the runner's Docker engine, whose published ports and mounted paths the tests could not reach. Here they start their own engine.
# usage: in-debian.sh COMMAND [ARGUMENT…]
set -euo pipefail
cd "$(dirname "$0")/.."

# The newest patch of go.mod's Go release: make vuln also examines the standard library.
go_version=$(sed -nE 's/^go ([0-9]+\.[0-9]+).*/\1/p' go.mod)
docker build --quiet --build-arg "GO_VERSION=$go_version" --tag cordwood-checks - <.github/Dockerfile

options=(
  --rm --init --name cordwood-checks
  --privileged             # network namespaces, mounts and the Docker engine
  --cgroupns host          # the engine cannot create cgroups below one that has processes
  --volume /var/lib/docker # its overlay file systems cannot lie on the container's
  --volume /tmp            # the nodes' data belongs on a real file system
  --volume /dev:/dev       # loop devices that are created after the start
  --volume "$PWD:/src" --workdir /src
)
exec docker run "${options[@]}" cordwood-checks "$@"
