#!/bin/sh
# Lists processes, files, network settings and so on, to compare the machine before and after an installation.
# Link-local addresses are omitted, because they change after each boot.
export LC_ALL=C
# Listed before the pipeline below, whose own programs would appear by chance.
processes=$(exec ps -e -o ppid= -o pid= -o comm=)
{
  # Without threads of the kernel, this script, and services that systemd starts on demand.
  printf '%s\n' "$processes" |
    awk -v own=$$ '$1 != 2 && $1 != own && $2 != own && $3 !~ /^systemd-/ { print "process", $3 }'
  ip -oneline link | awk '{ print "link", $2 }'
  ip -oneline address | awk '{ print "address", $2, $4 }'
  for family in -4 -6; do
    ip "$family" rule | sed "s/^/rule $family /"
    ip "$family" route show table all | sed "s/^/route $family /; s/ expires.*//"
  done
  nft list ruleset | sed 's/^[[:space:]]*/firewall /; s/counter packets.*//'
  awk '{ print "mount", $5 }' /proc/self/mountinfo
  # Without groups in units, which systemd creates and removes at any time.
  find /sys/fs/cgroup -mindepth 1 -type d ! -path '*.s*/*' ! -name '*.mount' ! -name '*.scope' ! -name '*.service' -printf 'group %P\n'
  find /etc /usr/bin /usr/lib /usr/sbin /usr/share /usr/local /var/lib /var/spool /srv /opt /run -xdev \
    \( -path /var/lib/apt -o -path /var/lib/systemd -o -path /run/systemd -o -path /run/udev -o -path /run/skep-test -o -path '/run/log' \) -prune \
    -o -printf 'file %p\n'
} 2>/dev/null | sed '/fe80:/d' | sort -u
