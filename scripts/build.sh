#!/bin/sh
# Generates the protobuf codecs, compiles everything to dist/, including the tests, and bundles the command line into a few
# files (docs/decisions/0015-command-line-in-one-file.md). `build.sh package` compiles only the code of a package, without
# type checks, which takes a quarter of the time.
set -eu
cd "$(dirname "$0")/.."
if [ "${1:-}" = package ]; then project=scripts/package.tsconfig.json; else project=tsconfig.json; fi
./proto/generate.sh
rm -rf dist
node_modules/.bin/tsc -p "$project"
mkdir -p dist/proto/generated
# Minified, because every process keeps the text of the codecs in memory.
sed "2s/[.]ts';$/.js';/" proto/generated/skep.js | node_modules/.bin/esbuild --minify --log-level=warning >dist/proto/generated/skep.js
node dist/cli/bundle/main.js
bundle() { node_modules/.bin/esbuild "$@" --bundle --legal-comments=none --platform=node --target=node26 --format=cjs --log-level=warning; }
bundle dist/cli/start.js --outfile=dist/cli/start.cjs
rm dist/cli/start.js
node bin/skep service ls --help >/dev/null
# The daemon and its threads are one file each (docs/decisions/0017-daemon-in-few-files.md). The files are two folders below
# the root, because some modules search for it relative to their own path. Modules that few nodes need are not bundled.
bundle main=dist/daemon/main.js thread=dist/manager/raft/member/thread.js usage-thread=dist/agent/standalone/usage-thread.js \
  grep-thread=dist/agent/containers/logs/grep-thread.js --outdir=dist/skepd --out-extension:.js=.cjs \
  --minify-syntax --minify-whitespace --line-limit=160 --external:undici --external:etcd3 --external:nodemailer --external:openid-client --external:yaml --supported:dynamic-import=false \
  --define:import.meta.url=programUrl --define:import.meta.dirname=programFolder \
  --banner:js="'use strict'; const programFolder = __dirname, programUrl = require('node:url').pathToFileURL(__filename).href;"
# V8 keeps a file in memory, with two bytes for each character if one of them is not ASCII.
if LC_ALL=C grep -n '[^ -~[:space:]]' dist/skepd/*.cjs; then
  echo "build: these lines of the daemon are not ASCII, which would double its memory" >&2
  exit 1
fi
# The runtime starts for every operation on a container, and Node.js loads a few files faster than many.
node_modules/.bin/esbuild dist/runtime/main.js --bundle --splitting --keep-names --legal-comments=none --platform=node \
  --target=node26 --format=esm --outdir=dist/skep-runtime --log-level=warning
[ "${1:-}" = package ] || node_modules/.bin/tsc -p dashboard/page
sh scripts/build-page.sh
touch dist/.built
