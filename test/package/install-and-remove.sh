#!/bin/sh
# usage: install-and-remove.sh FOLDER SKEP.deb ARCHIVE-FOLDER
# Installs, upgrades, removes and purges the package on a temporary copy of this machine's system, then does the same with
# the archive. Prints which files of Skep exist after each step. Must run in separate namespaces.
set -eu
package=$2
archive=$3
mount -t tmpfs tmpfs "$1"
mkdir "$1/upper" "$1/work" "$1/root"
root=$1/root
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$root"
for folder in run tmp; do mount -t tmpfs tmpfs "$root/$folder"; done
mount --bind /dev "$root/dev"
rm -rf "$root/var/lib/skep" "$root/etc/skep"
for folder in usr/bin usr/sbin usr/local/bin usr/local/sbin snap/bin; do rm -f "$root/$folder/docker" "$root/$folder/dockerd"; done

if_exists() { if [ -e "$root$1" ] || [ -L "$root$1" ]; then echo "$1"; fi; }
list_files() {
  echo "$1:" $(if_exists /usr/bin/skep) $(if_exists /usr/bin/docker) $(if_exists /usr/lib/skep) $(if_exists /etc/skep/skepd.conf) $(if_exists /var/lib/skep/volumes) \
    $(if_exists /etc/systemd/system/multi-user.target.wants/skepd.service)
}
apply() { dpkg --root="$root" --force-depends --no-triggers "$@" </dev/null >"$1.log" 2>&1 || { cat "$1.log"; exit 1; }; }
cd "$1"

apply --install "$package"
list_files installed
[ -e "$root/etc/needrestart/conf.d/50-skep.conf" ]
echo "group: $(grep -c '^skep:' "$root/etc/group")"
chroot "$root" skep --version
if command -v systemd-analyze >/dev/null; then chroot "$root" systemd-analyze verify /usr/lib/systemd/system/skepd.service; fi
echo 'SKEPD_OPTIONS="--label disk=ssd"' >"$root/etc/skep/skepd.conf"
mkdir -p "$root/var/lib/skep/volumes"
rm "$root/etc/systemd/system/multi-user.target.wants/skepd.service"
apply --install "$package"
list_files 'upgraded when disabled'
echo "settings: $(cat "$root/etc/skep/skepd.conf")"
echo 'SKEPD_OPTIONS="--data-root /srv/skep --label disk=ssd"' >"$root/etc/skep/skepd.conf"
mkdir -p "$root/srv/skep"
apply --remove skep
list_files removed
mkdir -p "$root/var/lib/skep/volumes/up/data" "$root/srv/up/kept"
mount --bind "$root/srv/up" "$root/var/lib/skep/volumes/up/data"
mount -t proc proc "$root/proc"
apply --purge skep
umount "$root/proc"
rmdir "$root/var/lib/skep/volumes/up/data"
list_files purged
[ ! -e "$root/etc/needrestart/conf.d/50-skep.conf" ]
[ ! -e "$root/etc/skep" ]
grep 'stay in' ./--purge.log

mkdir "$root/tmp/archive"
mount --bind "$archive" "$root/tmp/archive"
chroot "$root" /tmp/archive/install.sh
list_files 'from the archive'
[ -e "$root/etc/needrestart/conf.d/50-skep.conf" ]
chroot "$root" skep --version
chroot "$root" /tmp/archive/install.sh
chroot "$root" /usr/lib/skep/remove.sh
list_files 'archive removed'
echo "left: $(cd "$1/upper" && find usr -name '*skep*' ! -type c | tr '\n' ' ')"
