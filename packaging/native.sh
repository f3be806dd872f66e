#!/bin/sh
# usage: native.sh amd64|arm64
# Builds the native programs of packages in build/package/ARCHITECTURE/, if they are older than their sources. They are
# static, so that they run on any Linux.
set -eu
cd "$(dirname "$0")/.."
architecture=$1
case $architecture in
amd64) machine=x86_64 ;;
arm64) machine=aarch64 ;;
esac
fetched=$PWD/build/package
output=$fetched/$architecture
compiler=$machine-linux-gnu-gcc
mkdir -p "$output/isa-l" "$output/include"

# Only includes the functions for gzip, without debugging data.
make -s -j "$(nproc)" -C "$fetched/isa-l" -f Makefile.unx lib units=igzip host_cpu="$machine" CC="$compiler" \
  O="$output/isa-l" lib_name="$output/libisal.a" >"$output/isa-l.log" 2>&1 || { tail -n 20 "$output/isa-l.log" >&2; exit 1; }
ln -sfn "$fetched/isa-l/include" "$output/include/isa-l"

options="-O2 -isystem $output/include -L$output"
if [ "$architecture" = arm64 ]; then
  libraries=$fetched/arm64-libraries/usr
  options="$options -isystem $libraries/include -isystem $libraries/include/$machine-linux-gnu -L$libraries/lib/$machine-linux-gnu"
fi
# The keeper from the regular amd64 build is already static.
if [ "$architecture" = amd64 ]; then
  cp build/skep-keeper "$output/skep-keeper.$$"
  mv "$output/skep-keeper.$$" "$output/skep-keeper"
else
  make -s -j "$(nproc)" -C agent/containers/keeper CC="$compiler" BUILD="$output"
fi
make -s -C agent/images/store/unpack CC="$compiler" OUTPUT="$output" ISAL= CFLAGS="$options" \
  LIBRARIES="-static -Wl,-z,relro -lisal -lzstd -llzma -lbz2 -lcrypto"
make -s -C agent/network/dns/server CC="$compiler" OUTPUT="$output"
make -s -C platform/system-calls CC="$compiler" OUTPUT="$output"
