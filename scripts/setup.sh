#!/bin/sh
# Prepares a Debian 12 machine with Node.js 26 for the development of Skep: installs missing Debian packages and the npm
# packages of the lock file, and builds everything. `setup.sh package` also installs the tools that build Debian packages,
# `setup.sh test` also the programs that tests use, and `setup.sh vm` also those that create and boot other systems.
# `setup.sh modules` only installs the npm packages, on any system. `setup.sh servers ARCHITECTURE` only prepares the build
# of one Debian package, and installs nothing that a node needs.
set -eu
cd "$(dirname "$0")/.."

purpose=${1:-}
BUILD_PACKAGES="gcc make libc6-dev libisal-dev libzstd-dev liblzma-dev libbz2-dev libssl-dev"
PACKAGES="$BUILD_PACKAGES nftables iproute2 util-linux busybox-static tar haproxy"

fail() {
  echo "setup: $1" >&2
  exit 1
}

for_tests() {
  case $purpose in test | vm) true ;; *) false ;; esac
}

# Packages can only be built and tested on amd64.
makes_packages() {
  case $purpose in package | test | vm) [ "$(dpkg --print-architecture)" = amd64 ] ;; *) false ;; esac
}
architectures='amd64 arm64'
ARM_PACKAGES="gcc-aarch64-linux-gnu libc6-dev-arm64-cross"
if [ "$purpose" = servers ]; then
  architectures=$2
  PACKAGES="$BUILD_PACKAGES dpkg-dev nasm patch xz-utils"
  [ "$architectures" = amd64 ] || PACKAGES="$PACKAGES $ARM_PACKAGES"
elif makes_packages; then
  PACKAGES="$PACKAGES apt-utils dpkg-dev gnupg $ARM_PACKAGES nasm patch xz-utils"
elif [ "$purpose" = package ]; then
  fail "packages for all architectures are built on amd64, and this machine is $(uname -m)"
fi
for_tests && PACKAGES="$PACKAGES bash-completion qemu-user-static fish zsh curl bind9-dnsutils procps iputils-ping ethtool iptables python3 etcd-server docker-registry skopeo zstd bzip2 git runc golang-go docker-compose python3-docker chromium restic pebble postgresql-client rsync openssh-client openssh-server sudo ufw openssl attr acl e2fsprogs xfsprogs btrfs-progs qemu-system-x86"
[ "$purpose" = vm ] && PACKAGES="$PACKAGES mmdebstrap e2fsprogs hey wrk iperf3 wireguard-tools"

missing_packages() {
  for package in $PACKAGES; do
    [ -n "$(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null | grep -x installed)" ] || printf '%s ' "$package"
  done
}

install_packages() {
  missing=$(missing_packages)
  [ -z "$missing" ] && return
  [ "$(id -u)" = 0 ] || fail "these Debian packages are missing: $missing- install them as root: apt-get install $missing"
  command -v apt-get >/dev/null || fail "these packages are missing and there is no apt-get to install them: $missing"
  echo "setup: installing Debian packages: $missing"
  log=$(mktemp)
  export DEBIAN_FRONTEND=noninteractive
  # Waits while another process installs packages.
  install="apt-get install -y -q --no-install-recommends -o DPkg::Lock::Timeout=120"
  # shellcheck disable=SC2086
  { $install $missing >"$log" 2>&1 || { apt-get update -q >"$log" 2>&1 && $install $missing >>"$log" 2>&1; }; } ||
    { tail -n 20 "$log" >&2; fail "apt-get could not install: $missing"; }
  rm -f "$log"
}

# Tests build the images of cluster-examples from Debian packages, which must be in apt's lists.
update_package_lists() {
  apt-cache show nginx-light postgresql-15 redis-server >/dev/null 2>&1 && return
  echo "setup: fetching the list of Debian packages"
  apt-get update -q >/dev/null 2>&1 || echo "setup: apt-get update failed; the examples from Debian packages cannot be built" >&2
}

install_modules() {
  [ -e node_modules/.package-lock.json ] && [ ! package-lock.json -nt node_modules/.package-lock.json ] && return
  echo "setup: installing npm packages from the lock file"
  npm ci --include=dev --ignore-scripts --no-audit --no-fund --loglevel=error
  touch node_modules/.package-lock.json
}

. bin/needs-node.sh
node --require ./bin/needs-node.cjs --eval ""
if [ "$purpose" = modules ]; then
  install_modules
  exit
fi
install_packages
for_tests && update_package_lists
install_modules
for_tests && sh scripts/docker-clients.sh
if [ "$purpose" = servers ]; then sh scripts/prepare.sh native; else sh scripts/prepare.sh; fi
if [ "$purpose" = servers ] || makes_packages; then
  # shellcheck disable=SC2086
  sh packaging/fetch.sh $architectures
  for architecture in $architectures; do sh packaging/native.sh "$architecture"; done
fi
