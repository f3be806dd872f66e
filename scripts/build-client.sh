#!/bin/sh
# Bundles the command line, if it is missing or older than its sources. Unlike build.sh, this needs nothing but Node.js,
# and uses only the options of POSIX, so that it also works on macOS.
set -eu
cd "$(dirname "$0")/.."
start=dist/cli/start.cjs
if [ -e $start ]; then
  changed=$(find cli docker-api lib platform playground proto registry stack package-lock.json \
    -name generated -prune -o -type f ! -name '*.md' -newer $start -print)
  [ -n "$changed" ] || exit 0
fi
sh scripts/setup.sh modules
echo "skep: building the command line"
# This file is written last, so that the next run repeats an interrupted one.
rm -f $start
./proto/generate.sh
node cli/bundle/main.ts
node_modules/.bin/esbuild cli/start.ts --bundle --legal-comments=none --platform=node --target=node26 --format=cjs \
  --log-level=warning --outfile=$start
