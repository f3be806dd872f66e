#!/bin/sh
# Downloads Docker's current clients to build/current-clients/, for `npm run test:clients`. Debian 12 is too old for
# them, so they come from conda-forge. Its buildx reports no version, and Compose therefore refuses it. Compose gets the
# buildx of Debian's unstable release, which only needs the C library.
set -eu
cd "$(dirname "$0")/.."
target=$PWD/build/current-clients
CONDA_PACKAGES="docker-cli=29.5.2 docker-compose=5.5.1 docker-buildx=0.34.1"
[ "$(cat "$target/versions" 2>/dev/null)" = "$CONDA_PACKAGES" ] && exit 0

fail() {
  echo "setup: $1" >&2
  exit 1
}

command -v micromamba >/dev/null || fail "Docker's current clients come from conda-forge; install micromamba to fetch them"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
echo "setup: fetching Docker's current clients"

# shellcheck disable=SC2086
micromamba create --quiet --yes --no-deps --override-channels --channel conda-forge --prefix "$folder/conda" $CONDA_PACKAGES

mirror=$(apt-get download --print-uris hello | sed "s/^'//; s|/pool/.*||")
curl --fail --silent --show-error --output "$folder/Packages.xz" "$mirror/dists/sid/main/binary-$(dpkg --print-architecture)/Packages.xz"
xz --decompress --stdout "$folder/Packages.xz" | sed -n '/^Package: docker-buildx$/,/^$/p' >"$folder/entry"
field() { sed -n "s/^$1: //p" "$folder/entry" | tail -n 1; }
curl --fail --silent --show-error --output "$folder/buildx.deb" "$mirror/$(field Filename)"
echo "$(field SHA256)  $folder/buildx.deb" | sha256sum --check --quiet || fail "Debian's buildx does not match its checksum"
dpkg-deb --extract "$folder/buildx.deb" "$folder/debian"

rm -rf "$target"
mkdir -p "$target/bin" "$target/plugins" "$target/newest-buildx"
cp "$folder/conda/bin/docker" "$target/bin/"
cp "$folder/conda/bin/docker-compose" "$folder/debian/usr/libexec/docker/cli-plugins/docker-buildx" "$target/plugins/"
cp "$folder/conda/bin/docker-buildx" "$target/newest-buildx/"
echo "$CONDA_PACKAGES" >"$target/versions"
