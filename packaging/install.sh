#!/bin/sh
# Installs Skep on this server, or upgrades it to the newest version:
#     curl -fsSL https://packages.example.com/install.sh | sh
# SKEP_PACKAGES_URL replaces the address of the packages.

# Everything is in one function, so that a shell runs nothing when the download of this file is incomplete.
main() {
  set -eu
  umask 022
  url=${SKEP_PACKAGES_URL:-@URL@}
  url=${url%/}
  # The public key of the signatures; empty if the packages are not signed.
  key='@KEY@'

  fail() {
    echo "install.sh: $1" >&2
    exit 1
  }

  fail_with_log() {
    tail -n 15 "$work/log" >&2
    fail "$1"
  }

  # usage: fetch FILE
  fetch() {
    if command -v curl >/dev/null; then
      curl -fsSL --connect-timeout 20 --speed-limit 100 --speed-time 60 -o "$work/$1" "$url/$1"
    else
      wget -q -T 60 -O "$work/$1" "$url/$1"
    fi || fail "$url/$1 could not be downloaded: check the address and the connection of this server, then run this again"
  }

  # usage: fetch_newest ENDING
  # Downloads the newest package with this ending and sets $name. Exits if the installed version is up to date.
  fetch_newest() {
    fetch SHA256SUMS
    # The newest package is first in the list.
    name=$(awk -v ending="$1" 'substr($2, length($2) - length(ending) + 1) == ending { print $2; exit }' "$work/SHA256SUMS")
    [ -n "$name" ] || fail "$url has no package for this server, whose name would end with $1: ask its publisher"
    version=${name#skep_}
    version=${version%"$1"}
    installed=$(skep --version 2>/dev/null) || installed=
    installed=${installed##* }
    if [ -n "$installed" ] && [ "$(printf '%s\n' "$installed" "$version" | sort -V | tail -n 1)" = "$installed" ]; then
      echo "Skep $installed is already installed, and $url has no newer version."
      exit 0
    fi
    echo "Downloading Skep $version from $url"
    fetch "$name"
    (cd "$work" && awk -v name="$name" '$2 == name' SHA256SUMS | sha256sum -c >/dev/null 2>&1) ||
      fail "$name is damaged: its checksum is not the one in SHA256SUMS. Run this again; if it is still damaged, ask the publisher"
  }

  # Runs apt-get without questions, and keeps changed configuration files.
  apt() {
    $as_root env DEBIAN_FRONTEND=noninteractive apt-get --quiet --yes -o DPkg::Lock::Timeout=300 \
      -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@" </dev/null >"$work/log" 2>&1
  }

  # Retries while another process updates the lists, as on many new servers, because apt does not wait for it.
  update_lists() {
    tries=60
    until apt update "$@"; do
      tries=$((tries - 1))
      if [ "$tries" = 0 ] || ! grep -q /var/lib/apt/lists/lock "$work/log"; then return 1; fi
      sleep 2
    done
  }

  # usage: describe_source KEY-FILE
  describe_source() {
    printf '%s\n' 'Types: deb' "URIs: $url" 'Suites: stable' 'Components: main' "Architectures: $architecture" "Signed-By: $1"
  }

  # Tests the new apt source before it replaces the old one, because a broken source would block all updates.
  add_source() {
    echo "$key" >"$work/skep.asc"
    describe_source "$work/skep.asc" >"$work/skep.sources"
    update_lists --error-on=any -o Dir::Etc::SourceList="$work/skep.sources" -o Dir::Etc::SourceParts=/dev/null \
      -o APT::Get::List-Cleanup=false ||
      fail_with_log "apt does not accept the packages at $url, for the reason above: check the address and the connection. If the signature is wrong, download install.sh again; if it is still wrong, ask the publisher"
    describe_source /etc/apt/keyrings/skep.asc >"$work/skep.sources"
    $as_root mkdir -p /etc/apt/keyrings
    $as_root cp "$work/skep.asc" /etc/apt/keyrings/skep.asc
    $as_root cp "$work/skep.sources" /etc/apt/sources.list.d/skep.sources
  }

  # usage: install_with_apt skep|FILE
  install_with_apt() {
    set -- install "$1"
    # Without package lists, as on a new server, apt would skip the recommended packages and report success.
    update_lists -o Acquire::Retries=0 -o Acquire::http::Timeout=10 -o Acquire::https::Timeout=10 || true
    if ! apt --download-only "$@"; then
      set -- --no-install-recommends "$@"
      apt --download-only "$@" ||
        fail_with_log "apt cannot install Skep, for the reason above: it needs Debian 12, Ubuntu 22.04 or newer"
    fi
    apt "$@" || fail_with_log "apt could not install Skep: solve the problem above, then run this again"
  }

  report_missing() {
    for need in 'haproxy:domains' 'rsync:moves of volumes' 'restic:backups of volumes' 'git:deploys from git'; do
      PATH=$PATH:/usr/sbin command -v "${need%%:*}" >/dev/null ||
        echo "install.sh: ${need%%:*} is missing on this server: install it for ${need#*:}" >&2
    done
  }

  install_archive() {
    fetch_newest "_$architecture.tar.gz"
    tar -xzf "$work/$name" -C "$work"
    $as_root "$work/${name%.tar.gz}/install.sh" || fail "Skep is not installed: solve the problem above, then run this again"
  }

  [ -n "$url" ] || fail "the address of the packages is unknown: set it with SKEP_PACKAGES_URL=https://packages.example.com"
  [ "$(uname -s)" = Linux ] || fail "Skep runs on Linux, and this is $(uname -s): run this on a server"
  as_root=
  if [ "$(id -u)" != 0 ]; then
    command -v sudo >/dev/null || fail "only root can install Skep, and there is no sudo: run this as root"
    sudo true || fail "only root can install Skep, and sudo refused: run this as root"
    as_root=sudo
  fi

  # An installation from an archive is upgraded from an archive.
  from_archive=yes
  architecture=$(uname -m)
  if command -v apt-get >/dev/null && command -v dpkg >/dev/null && [ ! -e /usr/lib/skep/installed ]; then
    from_archive=
    architecture=$(dpkg --print-architecture)
  fi
  case $architecture in
    amd64 | x86_64) architecture=amd64 ;;
    arm64 | aarch64) architecture=arm64 ;;
    *) fail "Skep runs on x86-64 and ARM64, and this system is for $architecture: use another server" ;;
  esac

  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM
  # apt reads packages as the user _apt.
  chmod 755 "$work"

  if [ -n "$from_archive" ]; then
    install_archive
  elif [ -n "$key" ]; then
    echo "Installing Skep from $url"
    add_source
    install_with_apt skep
  else
    fetch_newest "_$architecture.deb"
    install_with_apt "$work/$name"
  fi
  report_missing
  echo "$(skep --version) is installed. \`skep swarm init\` starts a swarm on this server."
}

main
