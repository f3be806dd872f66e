#!/bin/sh
# Stops all containers, and removes the files that install.sh installed. Keeps the data in /var/lib/skep and the settings
# in /etc.
set -eu
root=${DESTDIR:-}
folder=$root/usr/lib/skep
[ "$(id -u)" = 0 ] || { echo "remove.sh: only root can remove Skep: run this as root" >&2; exit 1; }
[ -e "$folder/installed" ] || { echo "remove.sh: install.sh has not installed Skep in ${root:-/}" >&2; exit 1; }

if [ -z "$root" ] && [ "${1:-}" != --files-only ]; then
  if [ -d /run/systemd/system ]; then systemctl disable --quiet skepd.service; fi
  # Both scripts print their errors, which do not stop the removal.
  "$folder/packaging/end-node.sh" || true
  "$folder/packaging/selinux.sh" unload || true
fi
"$folder/packaging/docker-command.sh" unlink || true
tr '\n' '\0' <"$folder/installed" | (cd "$root/" && xargs -0 rm -f)
rm -rf "$folder" "$root/usr/share/doc/skep"
if [ -z "$root" ] && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
