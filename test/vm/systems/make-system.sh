#!/bin/sh
# usage: make-system.sh RELEASE FOLDER [PACKAGE…]
# Creates a complete Debian system in FOLDER/root, with the kernel for virtual machines and without a boot loader. Uses
# the package mirror of this machine.
set -eu
release=$1
folder=$2
shift 2
inside=$(cd "$(dirname "$0")" && pwd)/inside

packages=systemd-sysv,udev,dbus,kmod,apparmor,libatomic1,nftables,iproute2,procps,iputils-ping,curl
for package; do packages=$packages,$package; done
uri=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' | head -n 1)
[ -n "$uri" ] || { echo "apt knows no archive of Debian" >&2; exit 1; }

# The kernel is only unpacked, because its installation would create an initramfs that is not needed.
fetch_kernel='cd "$1/tmp" && name=$(chroot "$1" apt-cache depends linux-image-cloud-amd64 | sed -n "s/.*Depends: //p" | head -n 1) &&
  chroot "$1" sh -c "cd /tmp && apt-get -o APT::Sandbox::User=root download $name" && dpkg-deb --fsys-tarfile "$1"/tmp/linux-image*.deb |
  tar --extract --keep-directory-symlink --directory "$1" && rm "$1"/tmp/*.deb && chroot "$1" depmod "${name#linux-image-}"'
mmdebstrap --quiet --mode=root --variant=minbase --include="$packages" --dpkgopt=force-unsafe-io \
  --aptopt='Acquire::Check-Valid-Until "false"' --aptopt='Acquire::Languages "none"' \
  --customize-hook="$fetch_kernel" "$release" "$folder/root" "$uri"

cd "$folder/root"
mkdir -p usr/lib/skep-test var/log/journal
install -m 755 "$inside/commands.sh" usr/lib/skep-test/
install -m 644 "$inside/skep-test.service" etc/systemd/system/
# The MAC address determines the IP address: 192.0.2.1 for the first machine, 192.0.2.2 for the second.
for number in 1 2; do
  printf '[Match]\nMACAddress=52:54:00:00:00:0%s\n\n[Network]\nAddress=192.0.2.%s/24\n' "$number" "$number" >"etc/systemd/network/machine-$number.network"
done
chroot . systemctl --quiet enable skep-test.service systemd-networkd.service
# Disables maintenance, logins and unused modules, which take minutes in an emulator.
chroot . systemctl --quiet mask e2scrub_reap.service e2scrub_all.timer apt-daily.timer apt-daily-upgrade.timer \
  dpkg-db-backup.timer fstrim.timer systemd-tmpfiles-clean.timer getty.target systemd-update-utmp.service \
  systemd-update-utmp-runlevel.service systemd-pstore.service modprobe@configfs.service modprobe@dm_mod.service \
  modprobe@drm.service modprobe@efi_pstore.service modprobe@fuse.service modprobe@loop.service
# Drivers of emulated devices that are not used.
printf 'blacklist %s\n' ata_piix ata_generic pata_acpi i2c_piix4 psmouse powernow_k8 kvm_amd kvm_intel >etc/modprobe.d/skep-test.conf
# udev only processes the devices that services wait for.
mkdir etc/systemd/system/systemd-udev-trigger.service.d
printf '[Service]\nExecStart=\nExecStart=udevadm trigger --action=add --subsystem-match=net --subsystem-match=block --subsystem-match=virtio --subsystem-match=virtio-ports\n' \
  >etc/systemd/system/systemd-udev-trigger.service.d/few.conf
# AppArmor only has the profiles of packages that a test installs.
find etc/apparmor.d -maxdepth 1 -type f -delete
# Prevents a new index of man pages after each installation.
rm -f var/lib/man-db/auto-update
# systemd writes a new ID to an empty file, without changing which services are enabled.
: >etc/machine-id
# Tests start the firewalls.
for service in firewalld ufw; do
  [ ! -e "usr/lib/systemd/system/$service.service" ] && [ ! -e "lib/systemd/system/$service.service" ] || chroot . systemctl --quiet disable "$service.service"
done
