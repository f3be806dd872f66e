#!/bin/sh
# Builds the content of the npm package. Fails when a part of it is missing.
set -eu
cd "$(dirname "$0")/.."
sh scripts/prepare.sh
if [ ! -e dist/.built ] || [ ! -e build/skep-keeper ] || [ ! -e build/skep-unpack ] || [ ! -e build/skep-dns ] ||
  [ ! -e build/system-calls.node ]; then
  echo "skep: cannot build the package without its development packages: npm ci --include=dev" >&2
  exit 1
fi
