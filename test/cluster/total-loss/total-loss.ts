import assert from 'node:assert/strict';
import { join } from 'node:path';
import { hostPaths } from '../../../playground/core/names.ts';
import { killHost, startHost } from '../../../playground/playground.ts';
import { lossIn, type Row } from '../database/verdict.ts';
import { bringUp, destroyHost, eventually, pause } from '../test-cluster.ts';
import type { CreateData, Data } from './data.ts';
import { checkRehearsal, checkTakeOver, tracesIn } from './rehearsal.ts';
import { formSwarm, type Scene, type StartStorage, setScene } from './scene.ts';
import { awaitSite, inventoryOf, openShop } from './shop.ts';
import { bytesIn, checkNoPlainText, checkReadableWithRestic } from './stored-files.ts';

const BACKUP = 'skep swarm backup --to $BUCKET/prod --credentials keys.env --schedule @yearly --keep 3';
const RESTORE = 'skep swarm restore --from $BUCKET/prod --credentials keys.env < key.txt';
const LEADER = "skep node ls --format '{{.Hostname}} {{.ManagerStatus}}' | sed -n 's/ Leader$//p'";
/** The leader is killed when this share of the data has been copied. */
const KILL_SHARE = 0.3;
const MAX_GROWTH = 0.01;
const POLL_MS = 50;

export interface TotalLoss {
  readonly oldHostCount: number;
  readonly newHostCount: number;
  readonly createData: CreateData;
  readonly megabytes: number;
  readonly startStorage: StartStorage;
  /** The step in the middle of which the daemon of the leader is killed. It returns when another one leads. */
  readonly killsLeaderIn?: 'backup' | 'restore';
  /**
   * Adds what takes minutes: schedules that rest and resume, and more backups, which are measured and removed. It does
   * not go with a kill, because the lock of a killed restic prevents removals for half an hour.
   */
  readonly isThorough: boolean;
  readonly log: (line: string) => void;
}

interface Trial extends TotalLoss {
  readonly scene: Scene;
}

/** What the old swarm had when the backup began. */
interface Saved {
  readonly id: string;
  readonly rows: readonly Row[];
  readonly checksum: string;
  readonly fingerprint: string;
  readonly inventory: string;
}

const secondsSince = (startMs: number): string => `${((Date.now() - startMs) / 1_000).toFixed(1)} s`;

/** Runs a command on `host`, and kills the leader once the folders have grown by a share of the data. */
async function runWithKill(
  trial: Trial,
  host: string,
  line: string,
  folders: readonly string[],
): Promise<string> {
  const { cluster, run } = trial.scene;
  const bytes = async () => (await Promise.all(folders.map(bytesIn))).reduce((sum, one) => sum + one);
  const leader = (await run(host, LEADER)).trim();
  assert.notEqual(leader, host, 'the command runs on a host that stays');
  const limitBytes = (await bytes()) + KILL_SHARE * trial.megabytes * 1e6;
  let isOver = false;
  const output = run(host, line).finally(() => {
    isOver = true;
  });
  output.catch(() => undefined);
  while (!isOver && (await bytes()) < limitBytes) await pause(POLL_MS);
  if (isOver) assert.fail(`the command ended before the leader was killed: ${await output}`);
  await killHost(cluster.name, leader);
  await eventually('another manager leads', async () => {
    const now = (await run(host, LEADER)).trim();
    return [leader, ''].includes(now) ? 'none does' : '';
  });
  await startHost(cluster.name, leader);
  trial.log(`killed the leader ${leader}, and started it again`);
  return output;
}

const listBackups = async ({ run }: Scene, host: string): Promise<readonly string[]> =>
  (await run(host, 'skep swarm backup ls --quiet')).split('\n').filter(Boolean);

async function backUp(trial: Trial, host: string, data: Data): Promise<Saved> {
  const { scene, log } = trial;
  const fingerprint = await awaitSite(scene, host);
  const [checksum, inventory] = [await data.checksum(host), await inventoryOf(scene, host)];
  const rows = await data.acknowledged();
  assert.notEqual(rows.length, 0);
  const folder = join(scene.bucketFolder, 'prod');
  const startMs = Date.now();
  log(
    await (trial.killsLeaderIn === 'backup'
      ? runWithKill(trial, host, BACKUP, [folder])
      : scene.run(host, BACKUP)),
  );
  log(`backup: ${secondsSince(startMs)}, ${Math.round((await bytesIn(folder)) / 1e6)} MB in the storage`);
  await scene.run(host, 'skep volume backup key > key.txt');
  const [id = '', ...others] = await listBackups(scene, host);
  assert.deepEqual(others, []);
  return { id, rows, checksum, fingerprint, inventory };
}

/** Measures a backup of the unchanged swarm. Then removes all backups but the one that was made under load. */
async function checkGrowth({ scene, log }: Trial, host: string, data: Data, { id }: Saved): Promise<void> {
  const backUpAgain = async (): Promise<number> => {
    await scene.run(host, 'skep swarm backup');
    return bytesIn(join(scene.bucketFolder, 'prod'));
  };
  await data.stopWriting();
  const beforeBytes = await backUpAgain();
  const startMs = Date.now();
  const addedBytes = (await backUpAgain()) - beforeBytes;
  const growth = `${addedBytes} bytes, ${((100 * addedBytes) / beforeBytes).toFixed(4)} %`;
  log(`backup of the unchanged swarm: ${secondsSince(startMs)}, ${growth}`);
  assert.ok(addedBytes > 0 && addedBytes < MAX_GROWTH * beforeBytes, growth);
  const later = (await listBackups(scene, host)).filter((other) => other !== id);
  assert.equal(later.length, 2);
  await scene.run(host, `skep swarm backup rm ${later.join(' ')}`);
}

async function restore(trial: Trial, hosts: readonly string[], data: Data, saved: Saved): Promise<void> {
  const { scene, log } = trial;
  const host = hosts.at(-1) ?? '';
  const folders = hosts.map((one) => join(hostPaths(scene.cluster.name, one).data, 'volumes'));
  const startMs = Date.now();
  await formSwarm(scene, hosts);
  log(
    await (trial.killsLeaderIn === 'restore'
      ? runWithKill(trial, host, RESTORE, folders)
      : scene.run(host, RESTORE)),
  );
  const [rows, ...fingerprints] = await Promise.all([
    data.rows(host),
    ...hosts.map((one) => awaitSite(scene, one)),
  ]);
  log(`from empty hosts to the site and its data: ${secondsSince(startMs)}`);
  assert.deepEqual(new Set(fingerprints), new Set([saved.fingerprint]));
  assert.deepEqual(lossIn('the restored service', rows, saved.rows), []);
  assert.equal(await data.checksum(host), saved.checksum);
  assert.equal(await inventoryOf(scene, host), saved.inventory);
  log(`the certificate is the same, and all ${saved.rows.length} rows are there`);
}

async function loseEverything(trial: Trial, newHosts: readonly string[]): Promise<void> {
  const { scene, log, megabytes, isThorough } = trial;
  const { cluster, authority, run } = scene;
  const [first = '', oldHost = ''] = [cluster.hosts[0], cluster.hosts.at(-1)];
  await formSwarm(scene, cluster.hosts);
  await openShop(scene, first);
  const data = await trial.createData(scene, { source: first, bystander: oldHost, megabytes });
  if (isThorough) {
    const notes = '--mount source=notes,target=/data hello-web:1 sh -c "date > /data/note; hello-web"';
    await run(oldHost, `skep service create --quiet --name notes ${notes}`);
    const settings = '--to $BUCKET/notes --credentials keys.env --schedule "* * * * *" --keep 1';
    await run(oldHost, `skep volume backup notes ${settings}`);
  }
  log('the old swarm is set up');
  const saved = await backUp(trial, oldHost, data);
  if (isThorough) await checkGrowth(trial, oldHost, data, saved);

  await Promise.all(cluster.hosts.map((host) => destroyHost(cluster, host)));
  await checkNoPlainText(scene);
  await checkReadableWithRestic(scene, data.name);
  log('the storage has no plain text, and restic reads it');
  const traces = await tracesIn(scene);
  await Promise.all(
    newHosts.map((host) => startHost(cluster.name, host).then(() => authority.introduceTo(host))),
  );
  await restore(trial, newHosts, data, saved);

  const newHost = newHosts.at(-1) ?? '';
  await checkRehearsal(scene, newHost, traces, isThorough);
  await checkTakeOver(scene, newHost, traces, isThorough);
  await run(newHost, 'skep swarm backup');
  if (isThorough) await run(newHost, 'skep swarm backup verify');
  assert.equal((await listBackups(scene, newHost)).length, 2, 'the new swarm continues the backups');
  log('the rehearsal left no traces, and the swarm has taken over');
}

/** Backs up a swarm, destroys all its hosts, and restores it on others. Throws if anything is missing. */
export async function runTotalLoss(options: TotalLoss): Promise<void> {
  const { oldHostCount, newHostCount } = options;
  const all = await bringUp('total-loss', {
    managers: oldHostCount + newHostCount,
    workers: 0,
    formsSwarm: false,
  });
  try {
    const [oldHosts, newHosts] = [all.hosts.slice(0, oldHostCount), all.hosts.slice(oldHostCount)];
    await Promise.all(newHosts.map((host) => destroyHost(all, host)));
    const scene = await setScene({ ...all, hosts: oldHosts }, options.startStorage);
    await loseEverything({ ...options, scene }, newHosts);
  } finally {
    await all.close();
  }
}
