import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Volume } from '../../../lib/domain/objects.ts';
import { execInHost } from '../../../playground/playground.ts';
import type { BackupState } from '../../../proto/backup-messages.ts';
import { ask, eventually, requireSkep, skep, type TestCluster } from '../test-cluster.ts';
import type { Database, Roles } from './database.ts';
import type { Processes } from './processes.ts';
import { type BackupContent, lossIn, missingFrom, type Row, restoreProblems } from './verdict.ts';

export const CALL_LIMIT = { timeoutMs: 10_000 };
const RESTORE_TIMEOUT_SECONDS = 180;
/** The exit code of timeout(1). */
const TIMED_OUT = 124;

/** One database and its surroundings. */
export interface Scene {
  readonly cluster: TestCluster;
  readonly processes: Processes;
  readonly roles: Roles;
  readonly database: Database;
}

export interface Findings {
  readonly acknowledged: number;
  /** The number of acknowledged rows that exist nowhere. */
  readonly missing: number;
  readonly problems: readonly string[];
}

/** A move, backup or restore that is ready to begin. */
export interface Operation {
  begin(): Promise<void>;
  /** Waits for the end, and returns what Skep reports. */
  outcome(): Promise<string>;
  /** Compares the rows with the acknowledged ones. Can be repeated. */
  check(): Promise<Findings>;
}

function run({ cluster, roles }: Scene, ...words: string[]): Promise<string> {
  return requireSkep(cluster, roles.bystander, ...words);
}

async function listVolumes({ cluster, roles }: Scene) {
  return (await ask(cluster, (call) => call.listClusterVolumes({}, CALL_LIMIT), roles.bystander)).volumes;
}

export async function volumeOf(scene: Scene): Promise<Volume | undefined> {
  const listed = await listVolumes(scene);
  return listed.find(({ name, volume }) => name === scene.database.name && volume !== undefined)?.volume;
}

export async function backupOf({ cluster, roles, database }: Scene): Promise<BackupState | undefined> {
  const { backups } = await ask(cluster, (call) => call.listBackups({}, CALL_LIMIT), roles.bystander);
  return backups.find(({ spec }) => spec.volume === database.name);
}

/** All hosts see this folder, as they would a network share. */
export function storageOf({ cluster, database }: Scene): string {
  return join(cluster.folder, 'backups', database.name);
}

async function checkAllRows({ database }: Scene): Promise<Findings> {
  const expected = [...database.acknowledged];
  const rows = await database.rows();
  const problems = lossIn('the database', rows, expected);
  return { acknowledged: expected.length, missing: missingFrom(rows, expected).length, problems };
}

export async function prepareMove(scene: Scene): Promise<Operation> {
  const { database, roles } = scene;
  return {
    begin: async () =>
      void (await run(scene, 'service', 'move', '--detach', database.name, '--to', roles.target)),
    async outcome() {
      let volume: Volume | undefined;
      await eventually('the move ends', async () => {
        volume = await volumeOf(scene);
        return volume?.lastMove === undefined ? `it is ${volume?.move?.phase}` : '';
      });
      return volume?.lastMove?.problem ?? 'moved';
    },
    check: () => checkAllRows(scene),
  };
}

async function beginBackup(scene: Scene, during: string): Promise<void> {
  await mkdir(storageOf(scene), { recursive: true });
  const flags = ['--detach', '--to', storageOf(scene), '--keep', '1', during];
  await run(scene, 'volume', 'backup', scene.database.name, ...flags);
}

async function awaitBackup(scene: Scene): Promise<BackupState['last']> {
  let state: BackupState | undefined;
  await eventually('the backup ends', async () => {
    state = await backupOf(scene);
    return state !== undefined && state.run === undefined ? '' : `it is ${state?.doing}`;
  });
  return state?.last;
}

/** Makes a backup without a fault, and waits for rows that it does not have. */
async function makeBackup(scene: Scene): Promise<BackupContent & { readonly id: string }> {
  const required = [...scene.database.acknowledged];
  await beginBackup(scene, '--pause');
  const last = await awaitBackup(scene);
  if (last === undefined || last.problem !== undefined) throw new Error(`no backup: ${last?.problem}`);
  const endedAtMs = Date.now();
  await scene.database.awaitWrites();
  return { id: last.backupId, required, endedAtMs };
}

/** Returns the IDs of the backups that the storage has. */
async function listBackups({ cluster, roles, database }: Scene): Promise<readonly string[]> {
  const words = ['volume', 'backup', 'ls', database.name, '--format', '{{.ID}}'];
  const { exitCode, stdout, stderr } = await skep(cluster, roles.bystander, ...words);
  if (exitCode !== 0 && !stderr.includes('has no backup')) throw new Error(stderr.trim());
  return stdout.split('\n').filter(Boolean);
}

/** Restores a backup on another node, and starts a server on it. */
async function rowsOfBackup(scene: Scene, id: string): Promise<ReadonlySet<Row>> {
  const { database, roles } = scene;
  const copy = `${database.name}-${id.slice(0, 8)}`;
  await run(scene, 'volume', 'backup', 'restore', database.name, id, '--to', copy, '--node', roles.target);
  return database.rowsOfCopy(roles.target, copy);
}

export async function prepareBackup(
  scene: Scene,
  during: '--stop' | '--pause',
  { hasEarlier } = { hasEarlier: false },
): Promise<Operation> {
  const earlier = hasEarlier ? await makeBackup(scene) : undefined;
  let required: readonly Row[] = [];
  let goodId = earlier?.id;
  /** A backup that is listed counts as good too, even if its run was reported as failed. */
  const checkBackups = async (): Promise<readonly string[]> => {
    const ids = await listBackups(scene);
    const problems: string[] = [];
    const isGone = goodId !== undefined && !ids.some((id) => goodId?.startsWith(id.slice(0, 8)));
    // A run that failed late may have replaced the earlier backup.
    if (isGone && (goodId !== earlier?.id || ids.length === 0)) problems.push(`backup ${goodId} is gone`);
    for (const id of ids) {
      const expected = earlier?.id.startsWith(id.slice(0, 8)) === true ? earlier.required : required;
      problems.push(...lossIn(`backup ${id}`, await rowsOfBackup(scene, id), expected));
    }
    return problems;
  };
  let backupProblems: readonly string[] | undefined;
  return {
    begin() {
      required = [...scene.database.acknowledged];
      return beginBackup(scene, during);
    },
    async outcome() {
      const last = await awaitBackup(scene);
      if (last?.problem !== undefined) return last.problem;
      goodId = last?.backupId;
      return last?.warning === undefined ? 'backed up' : `backed up; ${last.warning}`;
    },
    async check() {
      backupProblems ??= await checkBackups();
      const findings = await checkAllRows(scene);
      return { ...findings, problems: [...findings.problems, ...backupProblems] };
    },
  };
}

/** Returns the rows of the content that a restore has replaced, which is on the source. */
async function formerRows(scene: Scene): Promise<ReadonlySet<Row> | undefined> {
  const { database, roles, processes } = scene;
  const onSource = (await listVolumes(scene)).filter(({ nodeName }) => nodeName === roles.source);
  const dataNodeId = (await volumeOf(scene))?.nodeId;
  const former =
    onSource.find(({ name }) => name.startsWith(`${database.name}_`)) ??
    onSource.find(({ name, nodeId }) => name === database.name && nodeId !== dataNodeId);
  if (former === undefined) return undefined;
  await eventually('the old server ends', async () =>
    processes.serverOf(roles.source, former.name) === undefined ? '' : 'it still runs',
  );
  return database.rowsOfCopy(roles.source, former.name);
}

export async function prepareRestore(scene: Scene, where: 'source' | 'target'): Promise<Operation> {
  const { cluster, database, roles } = scene;
  const backup = await makeBackup(scene);
  const flags = where === 'source' ? ['--stop'] : ['--node', roles.target];
  const argv = ['skep', 'volume', 'backup', 'restore', database.name, ...flags];
  let ended = Promise.resolve({ exitCode: 1, stderr: 'not begun' });
  let former: ReadonlySet<Row> | undefined;
  return {
    async begin() {
      // A limit outside the host would only end nsenter.
      ended = execInHost(cluster.name, roles.bystander, ['timeout', `${RESTORE_TIMEOUT_SECONDS}`, ...argv]);
    },
    async outcome() {
      const { exitCode, stderr } = await ended;
      if (exitCode === TIMED_OUT) throw new Error('the restore does not end');
      return exitCode === 0 ? 'restored' : (/^Error: (.*)/m.exec(stderr)?.[1] ?? stderr.trim());
    },
    async check() {
      former ??= await formerRows(scene);
      const acknowledged = [...database.acknowledged];
      const present = await database.rows();
      const isReportedDone = (await ended).exitCode === 0;
      return {
        acknowledged: acknowledged.length,
        missing: missingFrom(former ?? new Set(), missingFrom(present, acknowledged)).length,
        problems: restoreProblems({ acknowledged, backup, isReportedDone, present, former }),
      };
    },
  };
}
