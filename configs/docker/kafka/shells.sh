#!/usr/bin/env bash
# shells.sh DIR downloads Debian's static bash and BusyBox, and lays them out in DIR with their licences. It installs nothing and does
# not need root.
set -euo pipefail
out=$1
if ! command -v apt-get >/dev/null; then
  echo "This needs Debian's apt-get. Elsewhere, run: docker buildx build -f configs/docker/kafka/Dockerfile -t cordwood:kafka ." >&2
  exit 1
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if ! (cd "$work" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" bash-static busybox-static); then
  echo "Cannot download bash-static and busybox-static. Run apt-get update, and try again." >&2
  exit 1
fi

root=$work/root
mkdir -p "$root/usr/bin" "$root/usr/share/doc" "$root/usr/share/common-licenses"
for deb in "$work"/*.deb; do
  package=$(dpkg-deb --field "$deb" Package)
  dpkg-deb --extract "$deb" "$work/files"
  install -D -m 644 "$work/files/usr/share/doc/$package/copyright" "$root/usr/share/doc/$package/copyright"
  dpkg-deb --field "$deb" Package Version Source Built-Using >"$root/usr/share/doc/$package/source"
done
# The programs are in /bin up to Debian 12, and in /usr/bin after it.
install "$(find "$work/files" -type f -path '*/bin/bash-static')" "$root/usr/bin/bash"
install "$(find "$work/files" -type f -path '*/bin/busybox')" "$root/usr/bin/busybox"
cp /usr/share/common-licenses/{GPL-2,GPL-3,LGPL-2.1} "$root/usr/share/common-licenses"
chmod -R a+rX "$root"

mkdir -p "$(dirname "$out")"
mv -T "$root" "$out"
