#!/bin/sh
# Writes proto/generated/ from the .proto files: classes, types and tables of methods.
# Run by `npm run build`.
set -eu
cd "$(dirname "$0")"
mkdir -p generated

# Reports whether the first file is missing or older than one of the others.
is_stale() {
  [ "$(ls -t "$@" 2>/dev/null | head -n 1)" != "$1" ]
}

if is_stale generated/calls.ts generate.sh generator/*.ts ./*.proto ../lib/domain/*.ts; then
  node generator/main.ts
fi
if is_stale generated/skep.js generate.sh ./*.proto; then
  # Without the import of the option, which would add the codecs of descriptor.proto.
  mkdir -p generated/messages
  rm -f generated/messages/*.proto
  for file in *.proto; do sed '\|^import "options/|d' "$file" >"generated/messages/$file"; done
  ../node_modules/.bin/pbjs -t static-module -w esm --force-number --null-semantics --no-comments \
    --no-create --no-service --no-verify --no-delimited --no-typeurl -o generated/plain.js generated/messages/*.proto
  { head -n 1 generated/plain.js && echo "import '../without-long.ts';" && tail -n +2 generated/plain.js; } >generated/whole.js
  mv generated/whole.js generated/skep.js
  rm generated/plain.js
fi
