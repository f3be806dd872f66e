import assert from 'node:assert/strict';
import { NEXT_VERSION } from './files.ts';
import { type Machine, runOn } from './machine.ts';

/** Long enough for an emulator. */
const TIMEOUT_S = 900;
const INSTALL = 'DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet';
/** Prints the process IDs of the container and of the keeper, which change if one of them restarts. */
const PROCESSES = 'pgrep --exact "httpd|skep-keeper"';
/** Logs its start and its exit, and takes a second to stop, like a database. */
const DATABASE = `trap "sleep 1; echo clean exit >>/data/log; exit 0" TERM
  echo started >>/data/log; while :; do sleep 0.2; done`;
const DATABASE_LOG = '/var/lib/skep/volumes/database/data/log';
export const REQUEST = 'curl --silent --fail --max-time 60 http://localhost/';

/** Returns a script that waits for a condition. After a timeout, it prints the state of Skep and fails. */
export function waitFor(condition: string): string {
  return `timeout ${TIMEOUT_S} sh -c '${`until ${condition}; do sleep 0.3; done`.replaceAll("'", `'\\''`)}' || {
    skep service ls; skep service ps web database; journalctl --unit skepd --lines 40 --no-pager; exit 1; }\n`;
}

/** Installs the package and starts a service, as in `docs/start/install.md`. Returns the seconds until its first response. */
export async function startService(machine: Machine): Promise<number> {
  await runOn(machine, '/mnt/list-system-state.sh >before');
  const startedAtMs = Date.now();
  await runOn(machine, `${INSTALL} /mnt/skep.deb`);
  await runOn(machine, 'skep swarm init --dispatcher-heartbeat 15s');
  await runOn(machine, `skep image import /mnt/web.tar web:1 --change 'CMD ["/bin/hello-web"]'`);
  const options = `--publish 80:8080 --env 'NODE_HOSTNAME={{.Node.Hostname}}'`;
  await runOn(machine, `skep service create --quiet --name web ${options} web:1; ${waitFor(REQUEST)}`);
  return (Date.now() - startedAtMs) / 1000;
}

/** Restarts the daemon, then installs the next version, and checks that containers keep running. */
export async function upgradeDaemon(machine: Machine): Promise<void> {
  const before = await runOn(machine, PROCESSES);
  await runOn(machine, `systemctl restart skepd; ${waitFor('skep service ls')}`);
  assert.equal(await runOn(machine, PROCESSES), before);
  await runOn(machine, `${INSTALL} /mnt/next.deb; ${waitFor('skep service ls')}`);
  assert.equal(await runOn(machine, PROCESSES), before);
  const version = await runOn(machine, `dpkg-query --show --showformat='\${Version}' skep`);
  assert.equal(version, NEXT_VERSION);
  await runOn(machine, waitFor(REQUEST));
}

/** Stops the process of the daemon, and checks that systemd replaces it while the containers keep running. */
export async function hangDaemon(machine: Machine): Promise<void> {
  const show = 'systemctl show skepd --value --property';
  await runOn(machine, waitFor(`[ "$(${show} WatchdogUSec)" = 2min ]`));
  const before = await runOn(machine, PROCESSES);
  const pid = (await runOn(machine, `${show} MainPID`)).trim();
  await runOn(machine, `kill -STOP ${pid}`);
  // Repeated, because a last message of the daemon may be on its way.
  const shorten = `NOTIFY_SOCKET=/run/systemd/notify systemd-notify --pid=${pid} WATCHDOG_USEC=1`;
  await runOn(machine, waitFor(`${shorten}; [ ! -e /proc/${pid} ]`) + waitFor('skep service ls'));
  assert.equal(await runOn(machine, PROCESSES), before);
}

/** Reboots the machine, and checks that containers stop cleanly before it and run again after it. */
export async function restartMachine(machine: Machine): Promise<void> {
  const volume = '--mount type=volume,source=database,target=/data';
  await runOn(
    machine,
    `skep service create --quiet --name database --stop-grace-period 2m ${volume} web:1 sh -c '${DATABASE}'
    ${waitFor(`grep --quiet started ${DATABASE_LOG}`)}`,
  );
  // The shutdown must not follow a saved cluster.
  const saved = JSON.stringify({ current: 'other', clusters: { other: { servers: ['root@127.0.0.1:1'] } } });
  await runOn(machine, `mkdir -p .config/skep; echo '${saved}' > .config/skep/clusters.json`);
  await machine.reboot();
  await runOn(machine, 'rm -r .config/skep; rmdir --ignore-fail-on-non-empty .config');
  await runOn(machine, waitFor(REQUEST));
  await runOn(machine, waitFor(`[ "$(grep --count started ${DATABASE_LOG})" = 2 ]`));
  assert.equal(await runOn(machine, `cat ${DATABASE_LOG}`), 'started\nclean exit\nstarted\n');
}

/** Purges Skep, and lists what remains on the machine, apart from the data of Skep. */
export async function purge(machine: Machine): Promise<string> {
  await runOn(machine, 'skep swarm leave --force && DEBIAN_FRONTEND=noninteractive apt-get purge --yes skep');
  const compare = '/mnt/list-system-state.sh >after; LC_ALL=C comm -13 before after';
  return runOn(machine, `${compare} | sed '/^file .var.lib.skep/d'`);
}
