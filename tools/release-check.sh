#!/usr/bin/env bash
# Runs the suites of release-suites.txt one by one, and lists each as passed, failed or skipped. It exits with 0 only if all passed.
# Results and logs are kept by commit in .cache/release-check, so another run repeats only what has not passed.
# Missing programs are installed with apt-get, which needs root, or with micromamba into .cache.
# usage: release-check.sh [REGEXP], which selects suites by name
set -euo pipefail
cd "$(dirname "$0")/.."
only=${1:-.}
unset ONLY MAKEFLAGS # the caller's variables must not change the suites
git diff --quiet HEAD || { echo "results are kept by commit: commit or revert your changes first" >&2; exit 2; }
results=.cache/release-check/$(git rev-parse --short=12 HEAD)
programs=$PWD/.cache/release-check/programs
mkdir -p "$results"
export DEBIAN_FRONTEND=noninteractive
source tools/docker.sh
trap stop_docker_engine EXIT
trap 'exit 130' INT TERM

has() { # need
  case $1 in
    root) [ "$(id -u)" = 0 ] ;;
    venv) python3 -c 'import ensurepip, venv' ;;
    docker) docker_engine ;;
    node24) command -v npm && node -e 'process.exit(parseInt(process.versions.node) >= 24 ? 0 : 1)' ;;
    *) command -v "$1" ;;
  esac
}

debian() { has root && apt-get update -qq && apt-get install -y -qq "$1"; }

conda() { # package program
  PATH=$PATH:$programs/$1/bin
  has "$2" || micromamba create -q -y -p "$programs/$1" -c conda-forge "$1"
}

install() { # need
  case $1 in
    kcat | chromium | npm) debian "$1" ;;
    cc) debian build-essential ;;
    nft) debian nftables ;;
    ip) debian iproute2 ;;
    venv) debian python3-venv ;;
    java) debian default-jdk-headless ;;
    mvn) debian maven ;;
    docker) debian docker.io ;;
    etcd | prometheus) conda "$1" "$1" ;;
    node24) PATH=$programs/nodejs/bin:$PATH && { has node24 || micromamba create -q -y -p "$programs/nodejs" -c conda-forge 'nodejs>=24'; } ;;
    minio) conda minio-server "$1" ;;
    weed) conda seaweedfs "$1" ;;
    helm) conda kubernetes-helm "$1" ;;
    kube-apiserver) conda kubernetes-server "$1" ;;
    *) return 1 ;;
  esac
}

run_suite() { # name needs command; prints the result
  local log=$results/$1.log start=$SECONDS need
  : >"$log"
  for need in $2; do
    if ! { has "$need" || { install "$need" && has "$need"; }; } >>"$log" 2>&1; then
      echo "skipped: needs $need, see $log"
      return
    fi
  done
  if ! bash -c "$3" >"$log" 2>&1; then
    echo "failed: see $log"
  elif grep -q 'SKIPPED:' "$log"; then
    echo "skipped in part:$(grep -m1 'SKIPPED:' "$log" | sed 's/.*SKIPPED://')"
  else
    echo "passed in $((SECONDS - start)) s"
  fi
}

selected=0 passed=0
while IFS='|' read -r name needs command; do
  [[ $name =~ $only ]] || continue
  selected=$((selected + 1))
  printf '%-22s' "$name"
  grep -qs ^passed "$results/$name" || run_suite "$name" "$needs" "$command" </dev/null >"$results/$name"
  cat "$results/$name"
  if grep -q ^passed "$results/$name"; then passed=$((passed + 1)); fi
done < <(sed -E '/^(#|$)/d; s/ *\| */|/g' tools/release-suites.txt)
echo "$passed of $selected suites passed"
[ "$selected" -gt 0 ] && [ "$passed" = "$selected" ]
