#!/bin/sh
# usage: boot.sh FOLDER GROUP
# Boots a copy of this machine's system in namespaces, with systemd as its first process, within one or two seconds. It
# can reboot, and stops after a power-off or with this script. Changes are only in memory. FOLDER/process contains the ID
# of its first process on this machine, FOLDER/files is its /mnt, and GROUP is the name of its control group. With
# SYSTEM_DISK, it boots the system of this disk image instead.
set -eu
self=$(realpath "$0")
folder=$1
group=$2

# The group in each hierarchy, below the group of this script, whose limits apply.
groups() {
  for hierarchy in /sys/fs/cgroup/*/; do
    hierarchy=${hierarchy%/}
    own=$(awk -F: -v name="${hierarchy##*/}" '$2 == name || $2 == "name=" name || ($2 == "" && name == "unified") { print $3 }' /proc/self/cgroup)
    echo "$hierarchy${own%/}/$group"
  done
}

# A group cannot be removed before its killed processes have ended.
remove_groups() {
  for path in $(groups); do
    tries=100
    while [ -d "$path" ] && [ "$tries" -gt 0 ]; do
      find "$path" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.1
      tries=$((tries - 1))
    done
  done
}

# With a cgroup namespace, these groups are the root groups of the system.
enter_groups() {
  for path in $(groups); do
    mkdir -p "$path"
    for file in cpuset.cpus cpuset.mems; do
      [ ! -e "$path/$file" ] || cat "$path/../$file" >"$path/$file"
    done
    echo 0 >"$path/cgroup.procs"
  done
}

mount_groups() {
  mount -t tmpfs -o mode=755 tmpfs "$1/sys/fs/cgroup"
  sed -n 's|^[^ ]* [^ ]* [^ ]* [^ ]* \(/sys/fs/cgroup/[^ ]*\) .* - \(cgroup2*\) [^ ]* rw,*\(.*\)$|\1 \2 \3|p' /proc/self/mountinfo |
    while read -r path type options; do
      mkdir "$1$path"
      mount -t "$type" ${options:+-o "$options"} "$type" "$1$path"
    done
}

mount_devices() {
  mount -t tmpfs -o mode=755 tmpfs "$1/dev"
  mkdir "$1/dev/pts" "$1/dev/shm" "$1/dev/mqueue" "$1/dev/net"
  for device in null zero full random urandom tty net/tun; do
    [ -e "/dev/$device" ] || continue
    : >"$1/dev/$device"
    mount --bind "/dev/$device" "$1/dev/$device"
  done
  mount -t devpts -o newinstance,ptmxmode=0666,mode=620,gid=5 devpts "$1/dev/pts"
  ln -s pts/ptmx "$1/dev/ptmx"
  ln -s /proc/self/fd "$1/dev/fd"
}

# Creates a clean server, without the services of this machine and without Skep.
lay_out() {
  mkdir upper work root data
  lower=/
  if [ -n "${SYSTEM_DISK:-}" ]; then
    lower=$folder/memory/system
    mkdir "$lower"
    mount -o loop,ro,noload "$SYSTEM_DISK" "$lower"
  fi
  mount -t overlay overlay -o "lowerdir=$lower,upperdir=upper,workdir=work" root
  rm -rf root/usr/sbin/policy-rc.d root/var/lib/skep root/etc/skep root/etc/systemd/system/*.wants root/var/log/journal
  mkdir -p root/var/log/journal
  # Disables slow actions after each change of packages.
  rm -f root/var/lib/man-db/auto-update root/etc/apt/apt.conf.d/*packagekit root/etc/apt/apt.conf.d/*appstream
  for service in docker containerd skep-test systemd-udevd systemd-udev-trigger; do
    ln -sf /dev/null "root/etc/systemd/system/$service.service"
  done
  for file in fstab machine-id; do : >"root/etc/$file"; done
}

case ${3:-} in
'')
  # The script removes the groups even after a second signal.
  trap 'kill -KILL "$machine" 2>/dev/null || :' TERM INT
  unshare --mount --pid --fork --kill-child "$self" "$folder" "$group" keep &
  machine=$!
  code=0
  while kill -0 "$machine" 2>/dev/null; do wait "$machine" || code=$?; done
  remove_groups
  exit "$code"
  ;;
keep)
  mkdir -p "$folder/memory"
  mount -t tmpfs tmpfs "$folder/memory"
  cd "$folder/memory"
  lay_out
  # After a reboot in a PID namespace, the kernel ends the first process with SIGHUP, after a power-off with SIGINT.
  code=129
  while [ "$code" = 129 ]; do
    remove_groups
    code=0
    (enter_groups; exec unshare --mount --net --uts --ipc --pid --cgroup --fork "$self" "$folder" "$group" boot) || code=$?
  done
  ;;
boot)
  root=$folder/memory/root
  read -r process _ </proc/self/stat
  mount -t proc proc "$root/proc"
  mount -t sysfs sysfs "$root/sys"
  # Containers use overlays, which cannot be on another overlay.
  mkdir -p "$root/var/lib/skep"
  mount --bind "$folder/memory/data" "$root/var/lib/skep"
  mount_groups "$root"
  mount_devices "$root"
  for memory in run tmp; do mount -t tmpfs -o mode=1777 tmpfs "$root/$memory"; done
  hostname server
  ip link add eth0 type veth peer name wire
  ip address add 192.0.2.1/24 dev eth0
  for link in lo eth0 wire; do ip link set "$link" up; done
  echo "$process" >"$folder/process"
  cd "$root"
  mount --bind "$folder/files" mnt
  mkdir run/host
  pivot_root . run/host
  # Since version 256, systemd needs this option to accept control groups of version 1.
  exec chroot . sh -c 'umount --lazy /run/host && rmdir /run/host
    exec env -i container=skep-test SYSTEMD_PROC_CMDLINE=SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd' </dev/null
  ;;
esac
