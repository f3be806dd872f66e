#!/bin/sh
# Runs scripts that the test sends through a port of the emulator, one at a time. A request is a line with a number and a
# script in base64. The response is a line with the number, the exit code, and the output in base64.
port=/dev/virtio-ports/skep.commands
work=/run/skep-test
mkdir -p "$work"
until [ -e "$port" ]; do sleep 0.2; done
exec 3<>"$port"
read -r boot </proc/sys/kernel/random/boot_id
while :; do
  # Reading fails while no test is connected.
  read -r number script <&3 || { sleep 0.2; continue; }
  # After a slow boot, many of these requests are queued. Starting a program for each would take too long.
  if [ "$number" = hello ]; then
    echo "ready $boot" >&3
    continue
  fi
  printf %s "$script" | base64 -d >"$work/script"
  (cd /root && HOME=/root exec sh "$work/script") </dev/null >"$work/output" 2>&1 3>&-
  code=$?
  echo "$number $code $(base64 --wrap=0 "$work/output")" >&3
done
