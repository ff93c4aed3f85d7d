#!/usr/bin/env bash
# Installs Cordwood outside the checkout as docs/start/install.md describes: from the tarball in dist/, and from a clone of HEAD.
# Each binary must report the version of HEAD and finish the demo without loss.
set -euo pipefail
cd "$(dirname "$0")/.."
commit=$(git rev-parse --short=12 HEAD)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

check() ( # directory of the binary
  cd "$1"
  ./cordwood version | grep -F "+$commit" || { echo "$1: $(./cordwood version), expected commit $commit" >&2; exit 1; }
  ./cordwood demo | grep ' lost 0 '
)

(cd dist && sha256sum --check --quiet SHA256SUMS)
mkdir "$tmp/tarball"
tar -xzf dist/cordwood-*-"$(go env GOOS)-$(go env GOARCH)".tar.gz -C "$tmp/tarball" --strip-components 1
go test -vet=off -count 1 ./integration -run TestLinksResolve -links-root "$tmp/tarball"
check "$tmp/tarball"

git -c advice.detachedHead=false clone -q --depth 1 "file://$PWD" "$tmp/clone"
(cd "$tmp/clone" && GOBIN=$tmp/go CGO_ENABLED=0 GOFLAGS=-trimpath go install -buildvcs=true -tags hashicorpmetrics ./cmd/cordwood)
check "$tmp/go"
