#!/bin/sh
# The first process of the test machine: mounts the file systems that systemd mounts on Debian 12, runs the tests in
# the control group of a service, prints their exit code, and powers off.
export PATH=/usr/local/bin:/usr/bin:/usr/sbin HOME=/root LANG=C.UTF-8 TERM=dumb
mount -t proc -o nosuid,nodev,noexec proc /proc
mount -t sysfs -o nosuid,nodev,noexec sysfs /sys
[ -e /dev/null ] || mount -t devtmpfs -o nosuid dev /dev
mkdir -p /dev/pts /dev/shm /dev/mqueue
mount -t devpts -o gid=5,mode=620,ptmxmode=666 devpts /dev/pts
mount -t tmpfs -o nosuid,nodev tmpfs /dev/shm
mount -t tmpfs -o nosuid,nodev,mode=755 tmpfs /run
ln -sf /proc/self/fd /dev/fd
# The options of systemd. A mount without them would disable them for the whole machine.
mount -t cgroup2 -o nosuid,nodev,noexec,nsdelegate,memory_recursiveprot cgroup2 /sys/fs/cgroup
mount --make-rshared /
mkdir -p /run/lock /run/netns /sys/fs/cgroup/init.scope /sys/fs/cgroup/system.slice/skep-test.service
echo $$ >/sys/fs/cgroup/init.scope/cgroup.procs
for group in /sys/fs/cgroup /sys/fs/cgroup/system.slice; do
  echo '+cpu +memory +pids' >$group/cgroup.subtree_control
done
# Only tests of a security module may find this file system.
grep -q security= /proc/cmdline && mount -t securityfs securityfs /sys/kernel/security
if grep -q security=selinux /proc/cmdline; then
  mount -t selinuxfs selinuxfs /sys/fs/selinux
  # The kernel accepts a policy only in a single write.
  dd if=/etc/selinux/test/policy of=/sys/fs/selinux/load bs=1M 2>/dev/null
  echo 1 >/sys/fs/selinux/enforce
fi
hostname vm
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
for module in overlay veth bridge vxlan wireguard sctp nf_tables nf_conntrack br_netfilter; do modprobe $module; done

# A guest of mirrors/guest.ts runs scripts instead of tests.
if [ -e /usr/sbin/serve-scripts ]; then
  sh -c 'echo 0 >/sys/fs/cgroup/system.slice/skep-test.service/cgroup.procs; exec serve-scripts'
  busybox poweroff -f
fi

# An emulated processor is about twenty times slower, and each test file has a timeout.
export SKEP_LEAK_STARTS=100 SKEP_RACE_ROUNDS=40 SKEP_FUZZ_RUNS=40 SKEP_TEST_PATIENCE=4

echo "machine: $(uname -r), control groups of version 2: $(cat /sys/fs/cgroup/cgroup.controllers)"
(
  echo 0 >/sys/fs/cgroup/system.slice/skep-test.service/cgroup.procs
  cd /skep || exit
  case $(cat /etc/skep-tests) in
    bench/*) exec node dist/bench/main.js $(sed 's,^bench/,,' /etc/skep-tests) ;;
    *) exec node dist/test/run.js $(cat /etc/skep-tests) ;;
  esac
) </dev/null 2>&1
code=$?
echo "mounted as: $(sed -n 's/.* \(cgroup2 .*\)/\1/p' /proc/self/mountinfo | head -n 1)"
echo "groups left: $(cd /sys/fs/cgroup && find . -mindepth 1 -type d ! -path './init.scope*' ! -path './system.slice*' | tr '\n' ' ')"
echo "SKEP-VM-RESULT $code"
busybox poweroff -f
