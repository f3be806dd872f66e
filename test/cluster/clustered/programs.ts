/** A stack of cluster-examples/clustered. The commands are for the shell of its image. */
export interface Program {
  /** The name of its file, image and service. */
  readonly name: string;
  /** The other files of its stack. */
  readonly needs: readonly string[];
  /** Runs in the client until it succeeds, before the first write. */
  readonly prepare: string;
  /** Runs in the client, and succeeds if the cluster has acknowledged the value `$0`. */
  readonly write: string;
  /** Runs in a member, and prints its values. */
  readonly read: string;
  /** Runs in a member. Fails unless the cluster has three members, and prints what tells it from another. */
  readonly identify: string;
}

export const PASSWORD = 'trial';

const PSQL = '/usr/lib/postgresql/15/bin/psql -U postgres -At';
const PRIMARY = `${PSQL} 'host=patroni-1,patroni-2,patroni-3 target_session_attrs=read-write connect_timeout=2 password=${PASSWORD}'`;
const redisPrimary = (sentinel: string) =>
  `redis-cli -h "$(redis-cli -h ${sentinel} -p 26379 sentinel get-master-addr-by-name main | head -1)"`;

function rabbit(host: string, path: string, body?: object): string {
  const post =
    body && `--header 'Content-Type: application/json' --post-data ${JSON.stringify(JSON.stringify(body))}`;
  return `wget -qO- ${post ?? ''} 'http://app:${PASSWORD}@${host}:15672/api/${path}'`;
}

const QUEUE = {
  name: 'q',
  vhost: '/',
  durable: true,
  auto_delete: false,
  arguments: { 'x-queue-type': 'quorum' },
};
const MESSAGE = {
  routing_key: 'q',
  properties: { delivery_mode: 2 },
  payload: '$0',
  payload_encoding: 'string',
};

export const PROGRAMS: readonly Program[] = [
  {
    name: 'etcd',
    needs: [],
    prepare: 'true',
    write: 'etcdctl --endpoints etcd:2379 put "$0" x',
    read: 'etcdctl get --consistency s --prefix --keys-only value',
    identify: `test "$(etcdctl member list | grep -c ', started')" = 3
      etcdctl member list -w fields | grep ClusterID`,
  },
  {
    name: 'patroni',
    needs: ['etcd'],
    prepare: `${PRIMARY} -c 'create table if not exists written (value text)'`,
    // A commit whose wait for the standby was cancelled only gives a warning.
    write: `test "$(${PRIMARY} -c "insert into written values ('$0')" 2>&1)" = 'INSERT 0 1'`,
    read: `${PSQL} -h /tmp -c 'select value from written'`,
    // A new primary commits for some seconds before it names the standby that may take over.
    identify: `test "$(${PRIMARY} -c "select count(*) from pg_stat_replication where state = 'streaming'")" = 2
      wget -qO- http://127.0.0.1:8008/cluster | grep -q sync_standby
      ${PSQL} -h /tmp -c 'select system_identifier from pg_control_system()'`,
  },
  {
    name: 'redis',
    needs: [],
    prepare: 'true',
    write: `printf 'set %s x\\nwait 1 2000\\n' "$0" | ${redisPrimary('redis')} | tr -d '\\n' | grep -x 'OK[12]'`,
    read: "redis-cli keys 'value*'",
    identify: `test "$(${redisPrimary('127.0.0.1')} info replication | grep -c state=online)" = 2
      redis-cli -p 26379 sentinel ckquorum main | grep 'OK 3 usable'
      redis-cli info replication | grep master_replid:`,
  },
  {
    name: 'rabbitmq',
    needs: [],
    prepare: rabbit('rabbitmq', 'definitions', { queues: [QUEUE] }),
    write: `${rabbit('rabbitmq', 'exchanges/%2F/amq.default/publish', MESSAGE)} | grep '"routed":true'`,
    read: rabbit('127.0.0.1', 'queues/%2F/q/get', {
      count: 100_000,
      ackmode: 'ack_requeue_true',
      encoding: 'auto',
    }),
    identify: `${rabbit('127.0.0.1', 'queues/%2F/q')} | grep -qE '"online":.("rabbit@rabbitmq-.",?){3}'
      ${rabbit('127.0.0.1', 'global-parameters/internal_cluster_id')}`,
  },
];
