#!/bin/sh
# usage: build-rootfs.sh etcd|patroni|redis|rabbitmq OUT.tar
# Assembles the image of one of the stacks in this folder from Debian's packages, for `skep image import`.
set -eu

case "$#:${1:-}" in
  2:etcd) packages='etcd-server etcd-client' ;;
  2:patroni) packages='patroni python3-etcd postgresql-15' ;;
  2:redis) packages='redis-server' ;;
  2:rabbitmq) packages='rabbitmq-server dash' ;;
  *) sed -n '2s/^# //p' "$0" >&2; exit 2 ;;
esac

files=$(mktemp -d)
trap 'rm -rf "$files"' EXIT
trap 'exit 1' INT TERM
umask 022
mkdir -p "$files/etc" "$files/usr/local/bin"
printf 'root:x:0:0::/root:/bin/sh\nmember:x:999:999::/data:/bin/sh\n' >"$files/etc/passwd"
printf 'root:x:0:\nmember:x:999:\n' >"$files/etc/group"
for applet in awk basename cut df dirname hostname nc nslookup readlink sync timeout touch tr uname; do
  ln -s /bin/busybox "$files/usr/local/bin/$applet"
done

unneeded=perl,perl-base,perl-modules-5.36,libperl5.36,debconf,dpkg,adduser,passwd,libllvm14,libz3-4,locales
# shellcheck disable=SC2086
"$(dirname "$0")/../from-debian/build-rootfs.sh" --files "$files" --leave-out "$unneeded" --own 999:999:data \
  "$2" $packages busybox-static
