import { UsageError } from '../../../lib/errors.ts';
import { readCommand } from '../../../lib/specification/field.ts';

/** Maps the long name of each flag to an example, with other required flags. */
export type FlagLines = ReadonlyMap<string, readonly string[]>;

function linesOf(text: string): FlagLines {
  const lines = text
    .trim()
    .split('\n')
    .map((line) => readCommand(line, (why) => new UsageError(why)));
  return new Map(lines.map((words) => [words[0] ?? '', words]));
}

const HEALTH = `
  --health-cmd true
  --health-interval 30s --health-cmd true
  --health-retries 3 --health-cmd true
  --health-start-interval 1s --health-cmd true
  --health-start-period 10s --health-cmd true
  --health-timeout 5s --health-cmd true`;

const SERVICE = `
  --cap-add NET_ADMIN
  --cap-drop CHOWN
  --credential-spec file://spec.json
  --detach
  --endpoint-mode dnsrr
  --entrypoint sh
  ${HEALTH.trim()}
  --hostname web
  --init
  --isolation default
  --limit-cpu 0.5
  --limit-memory 64m
  --limit-pids 100
  --log-driver json-file
  --log-opt max-size=10m
  --memory-swap 128m --limit-memory 64m
  --memory-swappiness 10
  --no-healthcheck
  --no-resolve-image
  --oom-score-adj 100
  --quiet
  --read-only
  --replicas 2
  --replicas-max-per-node 1
  --reserve-cpu 0.1
  --reserve-memory 16m
  --restart-condition on-failure
  --restart-delay 1s
  --restart-max-attempts 3
  --restart-window 1m
  --rollback-delay 1s
  --rollback-failure-action continue
  --rollback-max-failure-ratio 0.1
  --rollback-monitor 10s
  --rollback-order start-first
  --rollback-parallelism 2
  --stop-grace-period 30s
  --stop-signal INT
  --tty
  --update-delay 1s
  --update-failure-action rollback
  --update-max-failure-ratio 0.1
  --update-monitor 10s
  --update-order start-first
  --update-parallelism 2
  --user 1000
  --with-registry-auth
  --workdir /srv`;

/** List flags, which updates change with `-add` and `-rm`. */
const LISTS = `
  --config site.conf
  --constraint node.role==worker
  --container-label a=b
  --dns 10.0.0.1
  --dns-option ndots:1
  --dns-search example.com
  --env A=1
  --generic-resource GPU=1
  --group audio
  --host db:10.0.0.2
  --label a=b
  --mount type=tmpfs,target=/tmp
  --network front
  --placement-pref spread=node.labels.zone
  --publish 8080:80
  --secret key
  --sysctl net.core.somaxconn=1024
  --ulimit nofile=1024`;

/** The flags of `service create` in Docker 29.8. */
export const SERVICE_CREATE = linesOf(`${SERVICE}${LISTS}
  --env-file variables
  --max-concurrent 2 --mode replicated-job
  --mode replicated
  --name web`);

/** The flags of `service update`. */
export const SERVICE_UPDATE = linesOf(`${SERVICE}
  ${LISTS.trim().replaceAll(/^ *(--[a-z-]+) (.*)$/gm, '$1-add $2\n$1-rm $2')}
  --args sleep
  --force
  --image web:2
  --max-concurrent 2
  --rollback`);

/** The flags of `container create` and `create`. */
export const CREATE = linesOf(`${HEALTH}
  --add-host db:10.0.0.2
  --annotation a=b
  --attach stdout
  --blkio-weight 300
  --blkio-weight-device /dev/sda:200
  --cap-add NET_ADMIN
  --cap-drop CHOWN
  --cgroup-parent /web
  --cgroupns private
  --cidfile web.id
  --cpu-count 1
  --cpu-percent 50
  --cpu-period 100000
  --cpu-quota 50000
  --cpu-rt-period 1000000
  --cpu-rt-runtime 950000
  --cpu-shares 512
  --cpus 0.5
  --cpuset-cpus 0
  --cpuset-mems 0
  --device /dev/fuse
  --device-cgroup-rule 'c 10:200 rwm'
  --device-read-bps /dev/sda:1mb
  --device-read-iops /dev/sda:100
  --device-write-bps /dev/sda:1mb
  --device-write-iops /dev/sda:100
  --dns 10.0.0.1
  --dns-option ndots:1
  --dns-search example.com
  --domainname example.com
  --entrypoint sh
  --env A=1
  --env-file variables
  --expose 80
  --gpus all
  --group-add audio
  --help
  --hostname web
  --init
  --interactive
  --io-maxbandwidth 1m
  --io-maxiops 100
  --ip 10.0.0.5 --network front
  --ip6 fd00::5 --network front
  --ipc private
  --isolation default
  --label a=b
  --label-file labels
  --link db
  --link-local-ip 169.254.7.7
  --log-driver json-file
  --log-opt max-size=10m
  --mac-address 02:42:0a:00:00:05 --network front
  --memory 64m
  --memory-reservation 16m
  --memory-swap 128m --memory 64m
  --memory-swappiness 10
  --mount type=tmpfs,target=/tmp
  --name web
  --network bridge
  --network-alias db --network front
  --no-healthcheck
  --oom-kill-disable
  --oom-score-adj 100
  --pid host
  --pids-limit 100
  --platform linux/amd64
  --privileged
  --publish 8080:80
  --publish-all
  --pull missing
  --quiet
  --read-only
  --restart always
  --rm
  --runtime runc
  --security-opt no-new-privileges
  --shm-size 64m
  --stop-signal INT
  --stop-timeout 30
  --storage-opt size=1g
  --sysctl net.core.somaxconn=1024
  --tmpfs /run
  --tty
  --ulimit nofile=1024
  --umask 0027
  --use-api-socket
  --user 1000
  --userns host
  --uts host
  --volume data:/data
  --volume-driver local
  --volumes-from db
  --workdir /srv`);

/** The flags of `container run` and `run`. */
export const RUN: FlagLines = new Map([
  ...CREATE,
  ...linesOf(`
  --detach
  --detach-keys ctrl-a,d
  --sig-proxy`),
]);
