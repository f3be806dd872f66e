#!/bin/sh
# usage: end-node.sh [CONTROL-GROUP [RUN-FOLDER]]
# Stops the keeper and all containers, which by design outlive the daemon, and removes their networks from the kernel.
# Runs when Skep is removed from the machine, or when its node is reset. Prints a line for each removed object, and
# exits with 1 when processes are still running. Keeps all data.
set -u
left=0
group=${1:-/skep}
run=${2:-/run/skep}

# In a chroot, such as an image that is being built, all running processes belong to another system.
[ "$(stat --format=%d:%i /proc/1/root/ 2>/dev/null)" = "$(stat --format=%d:%i /)" ] || exit 0

# Prints the PIDs of processes whose arguments contain a text. Skips test hosts, which have other mount namespaces.
find_processes() {
  own=$(readlink /proc/self/ns/mnt)
  for process in /proc/[0-9]*; do
    [ "$(readlink "$process/ns/mnt" 2>/dev/null)" = "$own" ] || continue
    tr '\0' ' ' 2>/dev/null <"$process/cmdline" | grep -qF -- "$1" && echo "${process#/proc/}"
  done
}

find_keeper() {
  find_processes "skep-keeper --socket $run/keeper.sock "
}

# Gives containers time to shut down, then stops the daemon, which would otherwise start another keeper.
stop_containers() {
  socket=$run/skep.sock
  # Ignores SKEP_HOST, which may select another node.
  [ ! -S "$socket" ] || /usr/lib/skep/bin/skep --host "unix://$socket" system stop 2>/dev/null
  # A test host sees the systemd of the machine, which manages another daemon.
  [ "$run" != /run/skep ] || [ "$(cat /proc/1/comm)" != systemd ] || systemctl stop skepd.service 2>/dev/null
}

end_keeper() {
  keepers=$(find_keeper)
  [ -z "$keepers" ] && return
  # shellcheck disable=SC2086
  kill $keepers 2>/dev/null
  tries=100
  while [ -n "$(find_keeper)" ] && [ "$tries" -gt 0 ]; do
    sleep 0.1
    tries=$((tries - 1))
  done
  if [ "$tries" -gt 0 ]; then
    echo "process skep-keeper, with its containers"
  else
    echo "skep: cannot stop the keeper; restart the machine to stop its containers" >&2
    left=1
  fi
}

# Stops HAProxy. The daemon normally does this when it stops the containers, but it may not have been running.
end_web_server() {
  servers=$(find_processes "-S $run/web/master.sock,")
  [ -z "$servers" ] && return
  # shellcheck disable=SC2086
  kill $servers 2>/dev/null
  echo "process haproxy, with its connections"
}

end_name_server() {
  servers=$(find_processes "skep-dns $run ")
  [ -z "$servers" ] && return
  # shellcheck disable=SC2086
  kill -KILL $servers 2>/dev/null
  echo "process skep-dns"
}

# A guard deletes its address when it ends.
end_address_guards() {
  guards=$(find_processes "skep-address --address $run/")
  [ -z "$guards" ] && return
  # shellcheck disable=SC2086
  kill $guards 2>/dev/null
  echo "process skep-address, with its address"
}

# Removes the control groups in all hierarchies of cgroups v1 and v2. Reports those that still contain processes.
clear_groups() {
  for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/*; do
    [ -e "$hierarchy/cgroup.procs" ] && [ -d "$hierarchy$group" ] || continue
    find "$hierarchy$group" -depth -type d -exec rmdir {} + 2>/dev/null
    if [ -d "$hierarchy$group" ]; then
      echo "skep: processes are still running in the control group $hierarchy$group" >&2
      left=1
    else
      echo "control group $hierarchy$group"
    fi
  done
}

# The iptables chains accept Skep's packets, which Docker or ufw would otherwise drop.
clear_firewall() {
  nft list tables 2>/dev/null | while read -r _ family name; do
    case $name in
    skep | skep_encryption | skep_probes) nft delete table "$family" "$name" && echo "nftables table $family $name" ;;
    esac
  done
  for iptables in iptables ip6tables; do
    command -v $iptables >/dev/null || continue
    for chain in INPUT FORWARD; do
      $iptables -w -n -L "SKEP-$chain" >/dev/null 2>&1 || continue
      while $iptables -w -D "$chain" -j "SKEP-$chain" 2>/dev/null; do :; done
      $iptables -w -F "SKEP-$chain" && $iptables -w -X "SKEP-$chain" && echo "$iptables chain SKEP-$chain"
    done
  done
}

# Skep's routes and rules have the protocol numbers 83 and 84.
clear_networks() {
  command -v ip >/dev/null || return 0
  for family in -4 -6; do
    for protocol in 83 84; do
      # `show protocol` would also list the rules of the kernel.
      rules=$(ip "$family" rule show | grep -c "proto $protocol\$")
      [ "$rules" -eq 0 ] || { ip "$family" rule flush protocol "$protocol" && echo "$rules routing rules (ip $family)"; }
      routes=$(ip "$family" route show table all protocol "$protocol" 2>/dev/null | wc -l)
      [ "$routes" -eq 0 ] || { ip "$family" route flush table all protocol "$protocol" && echo "$routes routes (ip $family)"; }
    done
  done 2>/dev/null
  ip -o link show | sed -n 's/^[0-9]*: \(skep0\|skep-wg[01]\|skt[^:@]*\)[:@].*/\1/p' | while read -r link; do
    ip link delete "$link" 2>/dev/null && echo "link $link"
  done
  inner=$(ip -o -4 address show dev lo to 247.83.0.0/16 | sed 's/.* inet \([^ ]*\) .*/\1/')
  for address in 169.254.1.1/32 169.254.1.2/32 fd53:4b45:5000::a9fe:101/128 $inner; do
    ip address delete "$address" dev lo 2>/dev/null && echo "address $address"
  done
}

# Secrets are in separate file systems below this folder, which are unmounted first.
clear_sockets() {
  sed -n "s|^[^ ]* [^ ]* [^ ]* [^ ]* \($run/[^ ]*\) .*|\1|p" /proc/self/mountinfo | sort -r | while read -r folder; do
    umount "$folder" && echo "mount $folder"
  done
  # A daemon that was killed leaves its link.
  [ "$(readlink /run/docker.sock)" != "$run/docker.sock" ] || { rm /run/docker.sock && echo "link /run/docker.sock"; }
  [ -d "$run" ] && rm -rf "$run" && echo "folder $run"
}

stop_containers
end_keeper
end_web_server
end_name_server
end_address_guards
clear_groups
clear_firewall
clear_networks
clear_sockets
exit "$left"
