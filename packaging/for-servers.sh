#!/bin/sh
# usage: for-servers.sh amd64|arm64
# Makes sure that build/for-servers/ARCHITECTURE/ has the Debian package of the present sources; `skep cluster up` calls
# this in a clone. Prints the path of the package, and the progress to standard error.
set -eu
umask 022
cd "$(dirname "$0")/.."
clone=$PWD
architecture=$1
kept=$clone/build/for-servers/$architecture
# The build only gets these, so it fails if it needs a file whose changes would go unnoticed.
SOURCES='agent bin cli cluster-examples daemon dashboard demo docker-api docs lib manager metrics packaging platform
  playground proto registry runtime scripts stack ARCHITECTURE.md CHANGELOG.md LICENSE README.md package.json
  package-lock.json tsconfig.json'

list_sources() {
  # shellcheck disable=SC2086
  find $SOURCES \( -name generated -o -path 'cluster-examples/*/packages' -o -name node_modules \) -prune -o \
    -type f ! -path cluster-examples/from-debian/busybox ! -path cluster-examples/voting-app/password.txt -print0
}

fingerprint() { list_sources | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c 1-16; }

step() { echo "Building the package for $architecture servers ($1 of 4): $2"; }

# Compiles a copy, because a build replaces the files of the running command line.
build() {
  step 1 'tools, Node.js and the native programs'
  sh scripts/setup.sh servers "$architecture"
  step 2 'compiling Skep'
  mkdir -p "$work/build" "$work/$sources"
  list_sources | tar --create --null --files-from - | tar --extract --directory "$work"
  cp -al node_modules "$work/" 2>/dev/null || { rm -rf "$work/node_modules" && cp -a node_modules "$work/"; }
  cp -a build/skep-keeper build/skep-unpack build/skep-dns build/system-calls.node build/copyright "$work/build/"
  ln -s "$clone/build/package" "$work/build/package"
  SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
  export SOURCE_DATE_EPOCH
  cd "$work"
  if [ "$(fingerprint)" != "$sources" ]; then
    echo "package: the sources changed during the build; run the command again"
    exit 1
  fi
  sh scripts/build.sh package
  step 3 'collecting the files'
  # npm runs `prepare` even with --ignore-scripts.
  npm pkg delete scripts.prepare scripts.prepack
  npm pack --silent >/dev/null
  step 4 'compressing'
  sh packaging/assemble.sh --for-upload skep-*.tgz "$sources" "$architecture"
  cd "$clone"
  mkdir -p "$kept"
  # If a concurrent run was faster, its package stays.
  mv -T "$work/$sources" "$kept/$sources" 2>/dev/null || [ -e "$kept/$sources" ]
  for other in "$kept"/*; do [ "$other" = "$kept/$sources" ] || rm -rf "$other"; done
  echo "The package is in build/for-servers/, and is used again until the sources change"
}

sources=$(fingerprint)
package=$kept/$sources/skep_$(node -p 'require("./package.json").version')_$architecture.deb
if [ ! -e "$package" ]; then
  rm -rf "${kept:?}/$sources"
  work=$clone/build/for-servers/building.$$
  # Remove the folders of runs that were killed.
  for left in build/for-servers/building.*; do [ -e "/proc/${left##*.}" ] || rm -rf "$left"; done
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM
  build >&2
fi
echo "$package"
