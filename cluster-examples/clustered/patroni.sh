set -eu
self=$(hostname)
password=$(cat /run/secrets/password)
export PATRONI_SUPERUSER_PASSWORD="$password" PATRONI_REPLICATION_PASSWORD="$password"

cat >/tmp/patroni.yml <<END
scope: main
name: $self
restapi: { listen: "0.0.0.0:8008" }
etcd3: { hosts: "etcd-1:2379,etcd-2:2379,etcd-3:2379" }
bootstrap:
  initdb: [data-checksums, encoding: UTF8]
  dcs:
    loop_wait: 3
    # A commit waits for one standby, and only that one can take over.
    synchronous_mode: true
    synchronous_mode_strict: true
    postgresql: { use_pg_rewind: true }
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $self:5432
  data_dir: /data/postgresql
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: /tmp/pgpass
  authentication: { superuser: { username: postgres }, replication: { username: replicator } }
  parameters: { jit: "off", unix_socket_directories: /tmp }
  pg_hba: [local all all trust, host all all all scram-sha-256, host replication replicator all scram-sha-256]
END
exec patroni /tmp/patroni.yml
