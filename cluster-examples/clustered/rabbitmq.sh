set -eu
self=$(hostname)
others=$(printf 'rabbitmq-%s\n' 1 2 3 | grep -vx "$self")
export HOME=/tmp LANG=C.UTF-8 PATH="/usr/lib/rabbitmq/bin:$PATH" RABBITMQ_LOGS=- RABBITMQ_LOG_BASE=/tmp \
  RABBITMQ_MNESIA_BASE=/data RABBITMQ_CONFIG_FILE=/tmp/rabbitmq.conf RABBITMQ_ENABLED_PLUGINS_FILE=/tmp/plugins

umask 077
cat /run/secrets/password >/tmp/.erlang.cookie
echo '[rabbitmq_management].' >/tmp/plugins
cat >/tmp/rabbitmq.conf <<END
default_user = app
default_pass = $(cat /run/secrets/password)
cluster_formation.peer_discovery_backend = classic_config
cluster_formation.classic_config.nodes.1 = rabbit@rabbitmq-1
cluster_formation.classic_config.nodes.2 = rabbit@rabbitmq-2
cluster_formation.classic_config.nodes.3 = rabbit@rabbitmq-3
END

listens() { timeout 3 nc "$1" "$2" </dev/null >/dev/null 2>&1; }
running_member() {
  for other in $others; do if listens "$other" 5672; then echo "$other" && return; fi; done
  return 1
}
others_are_empty() {
  for other in $others; do listens "$other" 5673 || return 1; done
}

if [ ! -d "/data/rabbit@$self" ]; then
  # A member that finds nobody would found its own cluster. Port 5673 tells the others that this one has no data.
  nc -ll -p 5673 -e /bin/echo &
  until member=$(running_member) || { [ "$self" = rabbitmq-1 ] && others_are_empty; }; do sleep 1; done
  kill $!
  if [ -n "$member" ]; then
    touch /data/joining
    # This fails unless the member has lost its data.
    rabbitmqctl --node "rabbit@$member" forget_cluster_node "rabbit@$self" || true
  fi
fi
if [ -e /data/joining ]; then
  {
    until listens 127.0.0.1 5672 && rabbitmq-queues grow "rabbit@$self" all; do sleep 1; done
    rm /data/joining
  } &
fi
exec rabbitmq-server
