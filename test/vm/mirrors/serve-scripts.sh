#!/bin/sh
# Runs each line "ID SCRIPT" of the second serial port, and answers "ID CODE OUTPUT". Scripts and outputs are in base64.
modprobe virtio_net
modprobe loop
echo -1000 >/proc/self/oom_score_adj
exec </dev/ttyS1 >/dev/ttyS1
stty raw -echo
echo 0 0
while read -r id script; do
  (
    echo "$script" | base64 -d >"/run/script.$id"
    sh -e "/run/script.$id" >"/run/output.$id" 2>&1 9>&-
    answer="$id $? $(base64 -w 0 "/run/output.$id")"
    flock 9
    echo "$answer"
    rm "/run/script.$id" "/run/output.$id"
  ) 9>/run/answer.lock &
done
