set -eu
cd /data
self=$(hostname)
others=$(printf 'redis-%s\n' 1 2 3 | grep -vx "$self")

# Prints "EPOCH PRIMARY" for each of the other Sentinels that answers.
opinions() {
  for other in $others; do
    timeout 3 redis-cli -h "$other" -p 26379 sentinel master main 2>/dev/null |
      awk 'last == "ip" { host = $0 } last == "config-epoch" { print $0, host } { last = $0 }'
  done
}
stored() {
  [ ! -f sentinel.conf ] ||
    awk '$2 == "monitor" { host = $4 } $2 == "config-epoch" { epoch = $4 } END { print epoch + 0, host }' sentinel.conf
}
newest() { { stored; opinions; } | awk '$1 >= epoch { epoch = $1; host = $2 } END { print host }'; }
others_are_empty() {
  for other in $others; do timeout 3 redis-cli -h "$other" -p 6380 ping >/dev/null 2>&1 || return 1; done
}

if [ -f sentinel.conf ]; then
  # The others may be in the middle of replacing this member as the primary.
  if [ "$(newest)" = "$self" ] && [ -n "$(opinions)" ]; then sleep 15; fi
  primary=$(newest)
else
  # An empty primary would empty its replicas. Port 6380 tells the others that this member has no data.
  redis-server --port 6380 --protected-mode no --save '' --dir /tmp >/dev/null &
  until primary=$(newest) && [ "${primary:-$self}" != "$self" ]; do
    if [ "$self" = redis-1 ] && others_are_empty; then primary=$self && break; fi
    sleep 1
  done
  kill $!
  cat >sentinel.conf <<END
sentinel resolve-hostnames yes
sentinel announce-hostnames yes
sentinel announce-ip $self
sentinel myid $(printf '%040d' "${self#redis-}")
sentinel monitor main $primary 6379 2
sentinel down-after-milliseconds main 5000
sentinel failover-timeout main 15000
END
fi
redis-server /data/sentinel.conf --sentinel &

if [ "$primary" != "$self" ]; then
  # A replica cannot take over before it has caught up.
  set -- --replicaof "$primary" 6379 --replica-priority 0
  {
    until redis-cli info replication 2>/dev/null | grep -q master_link_status:up; do sleep 1; done
    redis-cli config set replica-priority 100
  } &
fi
exec redis-server --protected-mode no --replica-announce-ip "$self" \
  --appendonly yes --appendfsync always --min-replicas-to-write 1 "$@"
