#!/bin/sh
# Replaces gcc in the test machine: copies the program that run.ts has already compiled from the same source.
while [ $# -gt 0 ]; do
  case $1 in
  -o) output=$2 ;;
  *.c) known=/usr/lib/skep-test/$(basename "$1" .c) ;;
  esac
  shift
done
[ -n "${known:-}" ] && [ -e "$known" ] || {
  echo "this machine has no compiler" >&2
  exit 1
}
exec cp "$known" "$output"
