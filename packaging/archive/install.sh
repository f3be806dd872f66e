#!/bin/sh
# Installs or upgrades Skep from this folder, for Linux distributions without Debian packages. Requires root, glibc 2.28
# or newer, libstdc++, libatomic and nft. With DESTDIR, it only copies the files to that folder.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=${DESTDIR:-}

fail() {
  echo "install.sh: $1" >&2
  exit 1
}

[ "$(id -u)" = 0 ] || fail "only root can install Skep: run this as root"
if [ -z "$root" ]; then
  if dpkg-query -W skep >/dev/null 2>&1; then fail "Skep is installed as a Debian package: upgrade it with apt-get install ./skep_VERSION.deb"; fi
  command -v nft >/dev/null || fail "nft is missing: install the package nftables of your distribution"
  "$here/root/usr/lib/skep/bin/node" --version >/dev/null || fail "the included Node.js does not run on this machine: it needs glibc 2.28 or newer, libstdc++ and libatomic"
fi

if [ -e "$root/usr/lib/skep/remove.sh" ]; then DESTDIR=$root "$root/usr/lib/skep/remove.sh" --files-only; fi
(cd "$here/root" && tar --create --exclude=./etc .) | tar --extract --directory "$root/" --no-same-owner --no-overwrite-dir
(cd "$here/root" && find etc -type f) | while read -r file; do
  [ -e "$root/$file" ] || install -D -m 644 "$here/root/$file" "$root/$file"
done
cp "$here/remove.sh" "$root/usr/lib/skep/remove.sh"
(cd "$here/root" && find . -path ./etc -prune -o ! -type d -print | LC_ALL=C sort) >"$root/usr/lib/skep/installed"
[ -z "$root" ] || exit 0

getent group skep >/dev/null || groupadd --system skep
/usr/lib/skep/packaging/docker-command.sh link || echo "install.sh: cannot link /usr/bin/docker" >&2
/usr/lib/skep/packaging/selinux.sh load || echo "install.sh: cannot load the SELinux policy for Skep" >&2
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl enable --quiet skepd.service
  systemctl restart skepd.service
else
  echo "install.sh: systemd is not running: start skepd with the init system of this machine" >&2
fi
