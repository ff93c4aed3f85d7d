# shellcheck shell=bash
# Sourced by the scripts that need a Docker engine.
dockerd_pid=

docker_engine() { # starts the Docker engine if none is running
  docker info >/dev/null 2>&1 && return
  command -v dockerd >/dev/null || return 1
  dockerd >/tmp/cordwood-dockerd.log 2>&1 &
  dockerd_pid=$!
  for _ in $(seq 60); do
    docker info >/dev/null 2>&1 && return
    read -rt 0.5 <> <(:) || true
  done
  return 1
}

stop_docker_engine() { # only one that docker_engine started
  [ -z "$dockerd_pid" ] || { kill "$dockerd_pid" && wait "$dockerd_pid"; } 2>/dev/null || true
}
