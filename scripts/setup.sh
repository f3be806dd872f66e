#!/bin/sh
# Prepares a Debian 12 machine with Node.js 20 for the development of Skep: installs missing Debian packages and the npm
# packages of the lock file, and builds everything. `setup.sh package` also installs the tools that build Debian packages,
# `setup.sh test` also the programs that tests use, and `setup.sh vm` also those that create and boot other systems.
set -eu
cd "$(dirname "$0")/.."

purpose=${1:-}
PACKAGES="gcc make libc6-dev libisal-dev libzstd-dev liblzma-dev libbz2-dev libssl-dev nftables iproute2 util-linux busybox-static tar haproxy"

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
if makes_packages; then
  PACKAGES="$PACKAGES apt-utils dpkg-dev gnupg gcc-aarch64-linux-gnu libc6-dev-arm64-cross nasm patch xz-utils"
elif [ "$purpose" = package ]; then
  fail "packages for all architectures are built on amd64, and this machine is $(uname -m)"
fi
for_tests && PACKAGES="$PACKAGES bash-completion qemu-user-static fish zsh curl bind9-dnsutils procps iputils-ping iptables python3 etcd-server docker-registry skopeo zstd bzip2 git runc golang-go docker-compose python3-docker chromium restic pebble postgresql-client rsync openssh-client openssh-server sudo ufw openssl attr acl xfsprogs btrfs-progs"
[ "$purpose" = vm ] && PACKAGES="$PACKAGES qemu-system-x86 mmdebstrap e2fsprogs hey wrk iperf3 wireguard-tools"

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
  npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
  touch node_modules/.package-lock.json
}

. bin/needs-node.sh
node --require ./bin/needs-node.cjs --eval ""
install_packages
for_tests && update_package_lists
install_modules
for_tests && sh scripts/docker-clients.sh
sh scripts/prepare.sh
if makes_packages; then
  sh packaging/fetch.sh
  for architecture in amd64 arm64; do sh packaging/native.sh "$architecture"; done
fi
