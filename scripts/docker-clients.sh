#!/bin/sh
# Downloads the Docker clients of test/docker-clients/, and Prometheus for the tests of metrics and alerts, to
# build/docker-clients/. Extracts their packages without installing them: Prometheus would start a service, and Docker's
# client for Go has a hundred dependencies. `setup.sh test` calls this script, which only downloads missing programs.
set -eu
cd "$(dirname "$0")/.."
target=build/docker-clients
source=test/docker-clients/go-program/main.go
mkdir -p $target
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

fetch() {
  mkdir "$folder/packages"
  # apt writes downloads as the user _apt.
  chmod 755 "$folder" && { chown _apt "$folder/packages" 2>/dev/null || true; }
  (cd "$folder/packages" && apt-get download -q "$@" >"$folder/log" 2>&1) ||
    { tail -n 5 "$folder/log" >&2; echo "setup: apt-get could not download: $*" >&2; exit 1; }
  for package in "$folder"/packages/*.deb; do dpkg-deb --extract "$package" "$folder/root"; done
  rm -r "$folder/packages"
}

# The package would also install a daemon, and replace an existing `docker`.
if [ ! -x $target/debian/docker ]; then
  echo "setup: fetching Debian's command line of Docker"
  fetch docker.io
  mkdir -p $target/debian
  mv "$folder/root/usr/bin/docker" $target/debian/docker
fi

# Tests compare the output of both command lines with this engine.
if [ ! -x $target/engine/usr/bin/docker-init ]; then
  echo "setup: fetching Docker's engine"
  fetch docker.io containerd tini
  rm -rf $target/engine
  mkdir -p $target/engine
  mv "$folder/root/usr" $target/engine/usr
fi

if [ ! -x $target/prometheus ] || [ ! -x $target/promtool ]; then
  echo "setup: fetching Prometheus"
  fetch prometheus
  mv "$folder/root/usr/bin/prometheus" "$folder/root/usr/bin/promtool" $target/
fi

if [ ! -x $target/go-program ] || [ $source -nt $target/go-program ]; then
  echo "setup: building a program with Docker's client for Go"
  fetch golang-github-docker-docker-dev golang-github-docker-distribution-dev golang-github-docker-go-connections-dev \
    golang-github-docker-go-units-dev golang-github-gogo-protobuf-dev golang-github-opencontainers-go-digest-dev \
    golang-github-opencontainers-image-spec-dev golang-github-pkg-errors-dev golang-github-sirupsen-logrus-dev \
    golang-golang-x-net-dev golang-golang-x-sys-dev
  GO111MODULE=off GOFLAGS='' GOPATH="$folder/root/usr/share/gocode" GOCACHE="$folder/cache" \
    go build -o "$folder/go-program" $source
  mv "$folder/go-program" $target/go-program
fi
