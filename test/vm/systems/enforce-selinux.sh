#!/bin/sh
# usage: enforce-selinux.sh ROOT
# Makes a system with Debian's SELinux policy enforce it from the first boot. The files are labelled here, because this
# would take an hour in an emulator.
set -eu
cd "$1"
sed -i 's/^SELINUX=.*/SELINUX=enforcing/' etc/selinux/config
# Scripts of tests run with the SELinux context of an administrator who has logged in.
mkdir etc/systemd/system/skep-test.service.d
cat >etc/systemd/system/skep-test.service.d/administrator.conf <<'END'
[Service]
SELinuxContext=unconfined_u:unconfined_r:unconfined_t:s0-s0:c0.c1023
ExecStart=
ExecStart=/bin/sh /usr/lib/skep-test/commands.sh
END
# setfiles needs /proc/self/fd.
mount -t proc proc proc
chroot . setfiles -F -e /proc /etc/selinux/default/contexts/files/file_contexts /
umount proc
