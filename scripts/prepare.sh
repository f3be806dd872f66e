#!/bin/sh
# Builds the native programs and compiles the code, if they are missing or older than their sources. npm calls this script
# after it has installed the modules of a clone, also when a user installs Skep from a git repository.
# `prepare.sh native` only builds the native programs.
set -eu
cd "$(dirname "$0")/.."

# Prints the missing Debian packages that are needed to build the native programs.
missing_packages() {
  if ! command -v cc >/dev/null; then
    printf ' gcc libc6-dev libbz2-dev libisal-dev liblzma-dev libssl-dev libzstd-dev'
  else
    for header in stdio.h:libc6-dev bzlib.h:libbz2-dev isa-l/igzip_lib.h:libisal-dev lzma.h:liblzma-dev \
      openssl/sha.h:libssl-dev zstd.h:libzstd-dev; do
      echo "#include <${header%:*}>" | cc -E - >/dev/null 2>&1 || printf ' %s' "${header#*:}"
    done
  fi
  command -v make >/dev/null || printf ' make'
}

build_native() {
  make -q -C agent/containers/keeper 2>/dev/null && make -q -C agent/images/store/unpack 2>/dev/null &&
    make -q -C agent/network/dns/server 2>/dev/null && make -q -C platform/system-calls 2>/dev/null && return
  missing=$(missing_packages)
  if [ -n "$missing" ]; then
    echo "skep: to build it, packages are missing on this machine: apt-get install$missing" >&2
    exit 1
  fi
  # This header and the functions that the keeper needs were added in glibc 2.36.
  if ! echo '#include <sys/pidfd.h>' | cc -E - >/dev/null 2>&1; then
    echo "skep: to build it, glibc must be 2.36 or newer, as Debian 12 has it; Skep's package needs only 2.28" >&2
    exit 1
  fi
  make -s -j "$(nproc)" -C agent/containers/keeper
  make -s -j "$(nproc)" -C agent/images/store/unpack
  make -s -C agent/network/dns/server
  make -s -C platform/system-calls
}

# Packages contain the licenses of the libraries in the native programs. Minimal systems do not have these files.
copy_licenses() {
  mkdir -p build/copyright
  for library in libbz2-dev libc6-dev libisal-dev liblzma-dev libssl-dev libzstd-dev; do
    license=/usr/share/doc/$library/copyright
    [ ! -e "$license" ] || cp "$license" "build/copyright/$library"
  done
}

build_typescript() {
  newest=$(find proto lib platform registry stack docker-api manager agent runtime daemon cli playground demo dashboard metrics packaging test bench package.json tsconfig.json \
    -name generated -prune -o -type f \( -name '*.ts' -o -name '*.proto' -o -name '*.json' -o -path 'dashboard/page/*' \) -newer dist/.built -print 2>/dev/null | head -n 1)
  [ -e dist/.built ] && [ -z "$newest" ] && return
  echo "skep: building"
  sh scripts/build.sh "$purpose"
}

purpose=
case "$(pwd -P)" in
*/_cacache/tmp/git-clone*)
  # With --global, npm would link the commands to this temporary clone, delete it, and report success.
  if [ "${npm_config_global:-}" = true ]; then
    echo "skep: npm cannot install a git repository with --global; use a folder instead: npm install --prefix /opt/skep git+…" >&2
    exit 1
  fi
  purpose=package
  ;;
esac
# With --omit=dev, npm does not install the compiler.
if [ ! -e node_modules/.bin/tsc ]; then
  echo "skep: nothing was built, as the development packages are not installed"
  exit 0
fi
build_native
copy_licenses
[ "${1:-}" = native ] || build_typescript
