import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { secretsInOptions, withoutSecrets, withSecrets } from '../../lib/containers/volume-secrets.ts';
import { describeError, failedPrecondition, systemCodeOf } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { requireResponsiveStorage } from '../../platform/remote-storage.ts';
import { runUntilExit } from '../../platform/run-program.ts';
import {
  type DriverAnswer,
  type DriverOperation,
  type DriverRequest,
  driverEnvironment,
  readDriverAnswer,
} from './core/driver-call.ts';
import type { VolumeRecord } from './core/volume-record.ts';
import type { VolumeFolder } from './volume-folder.ts';
import { bindFolder, isMountPoint, unmountVolume } from './volume-mount.ts';

/**
 * The storage of volumes: a folder of the node, a file system that the options describe, or the storage of a driver.
 * Each call of a driver is recorded before it begins, so that the next start of the daemon can undo it.
 */
export interface VolumeStorage {
  /** Throws when the node lacks the driver. */
  require(record: Pick<VolumeRecord, 'name' | 'driver'>): Promise<void>;
  /** Lets the driver of a volume create its storage. */
  create(record: VolumeRecord, secretOf?: SecretOf): Promise<void>;
  /** Mounts the storage unless it is mounted. */
  mount(record: VolumeRecord, secretOf?: SecretOf): Promise<void>;
  unmount(record: VolumeRecord): Promise<void>;
  /** Lets the driver delete the storage. `force`: also succeeds when the driver fails. */
  delete(record: VolumeRecord, force: boolean): Promise<void>;
}

export interface VolumeStorageOptions {
  readonly disk: VolumeFolder;
  readonly drivers: VolumeDrivers;
  /** Writes the record to disk. */
  readonly save: (record: VolumeRecord) => Promise<void>;
  readonly log: Log;
}

export type SecretOf = (name: string) => Promise<string>;

async function readSecrets(
  { name, options = {} }: VolumeRecord,
  secretOf: SecretOf | undefined,
): Promise<ReadonlyMap<string, string>> {
  const contents = new Map<string, string>();
  for (const secret of secretsInOptions(options)) {
    if (secretOf === undefined) {
      throw failedPrecondition(`volume ${name} needs the secret ${secret}`, {
        help: 'only tasks of services have secrets; let a service create and mount the volume',
      });
    }
    // Remove the final line break that editors and `echo` add.
    const content = (await secretOf(secret)).replace(/\r?\n$/, '');
    if (/[,\p{Cc}]/u.test(content)) {
      throw failedPrecondition(
        `volume ${name}: the secret ${secret} contains a comma or a line break, which is not allowed in volume options`,
      );
    }
    contents.set(secret, content);
  }
  return contents;
}

const NO_SECRETS: ReadonlyMap<string, string> = new Map();

export function createVolumeStorage({ disk, drivers, save, log }: VolumeStorageOptions): VolumeStorage {
  const call = async (record: VolumeRecord, operation: DriverOperation, secrets = NO_SECRETS) => {
    const { name, driver = '', options = {}, labels } = record;
    const request = { operation, name, options: withSecrets(options, secrets), labels };
    const answer = await drivers.call(driver, { ...request, folder: disk.dataFolder(name) });
    if (answer.error === undefined) return answer;
    const reason = withoutSecrets(answer.error, options, secrets.values());
    const message = `volume ${name}: driver ${driver} cannot ${operation} it: ${reason}`;
    throw failedPrecondition(message);
  };
  const begin = (record: VolumeRecord, begun: 'mount' | 'delete') => save({ ...record, begun });
  const saveReady = ({ begun: _, ...record }: VolumeRecord) => save(record);

  const unmountDriver = async (record: VolumeRecord): Promise<void> => {
    await unmountVolume(disk.dataFolder(record.name));
    await call(record, 'unmount');
    await saveReady(record);
  };
  const mountDriver = async (record: VolumeRecord, secretOf?: SecretOf): Promise<void> => {
    const folder = disk.dataFolder(record.name);
    if (record.begun === 'mount' && (await isMountPoint(folder))) return requireResponsiveStorage(folder);
    const secrets = await readSecrets(record, secretOf);
    await begin(record, 'mount');
    try {
      const { path } = await call(record, 'mount', secrets);
      if (path !== undefined) await bindFolder(record.name, path, folder);
      // Without a mount, containers would write to the disk of the node.
      if (await isMountPoint(folder)) return;
      throw failedPrecondition(
        `volume ${record.name}: driver ${record.driver} has mounted nothing on ${folder}`,
        { help: 'the driver has to mount the storage there, or return another path' },
      );
    } catch (thrown) {
      await unmountDriver(record).catch((cause: unknown) => {
        const error = describeError(cause);
        log('warn', 'The driver of a volume cannot undo a failed mount.', { volume: record.name, error });
      });
      throw thrown;
    }
  };

  const mountLocal = async (record: VolumeRecord, secretOf?: SecretOf): Promise<void> => {
    const { name, options } = record;
    if (options === undefined) return;
    if (await isMountPoint(disk.dataFolder(name))) return requireResponsiveStorage(disk.dataFolder(name));
    await disk.mount(name, withSecrets(options, await readSecrets(record, secretOf)));
  };

  return {
    require: async ({ name, driver }) => {
      if (driver !== undefined) await drivers.require(name, driver);
    },
    create: async (record, secretOf) => {
      if (record.driver === undefined) return;
      await call(record, 'create', await readSecrets(record, secretOf));
      await saveReady(record);
    },
    mount: (record, secretOf) =>
      record.driver === undefined ? mountLocal(record, secretOf) : mountDriver(record, secretOf),
    unmount: async (record) => {
      if (record.driver === undefined) return disk.unmount(record.name);
      if (record.begun === 'mount') await unmountDriver(record);
    },
    delete: async (record, force) => {
      if (record.driver === undefined) return;
      try {
        if (record.begun === 'mount') await unmountDriver(record);
        await begin(record, 'delete');
        await call(record, 'delete');
      } catch (thrown) {
        if (!force) throw thrown;
        const error = describeError(thrown);
        log('warn', 'A volume was removed without its driver.', { volume: record.name, error });
      }
    },
  };
}

export const DRIVER_FOLDER = '/etc/skep/volume-drivers';
const DRIVER_TIMEOUT_MS = 60_000;
/** After this time a driver that ignores SIGTERM is killed. */
const KILL_AFTER_S = 5;
/** Twice the limit of one call, because a call may have to wait for a call that a killed daemon started. */
const TIMEOUT_MS = 2 * (DRIVER_TIMEOUT_MS + KILL_AFTER_S * 1_000);

interface VolumeDrivers {
  /** Throws FAILED_PRECONDITION, with the path, when the node has no such driver. */
  require(volume: string, driver: string): Promise<void>;
  /** Runs the driver. If the driver fails, the answer's `error` has the reason. */
  call(driver: string, request: DriverRequest): Promise<DriverAnswer>;
}

async function requireExecutable(volume: string, driver: string, path: string): Promise<void> {
  try {
    await access(path, constants.X_OK);
  } catch (thrown) {
    const problem = systemCodeOf(thrown) === 'ENOENT' ? 'does not exist' : 'is not executable';
    throw failedPrecondition(`volume ${volume}: no driver ${driver}: ${path} ${problem}`, {
      help: 'install the driver on each node that runs tasks with the volume',
    });
  }
}

/** Calls the drivers in `folder`. Calls for the same volume run one at a time. */
export function createVolumeDrivers(folder: string, timeoutMs = DRIVER_TIMEOUT_MS): VolumeDrivers {
  const require = (volume: string, driver: string) => requireExecutable(volume, driver, join(folder, driver));
  const call: VolumeDrivers['call'] = async (driver, request) => {
    const path = join(folder, driver);
    await require(request.name, driver);
    // timeout(1) also ends the processes that the driver has started, even if this daemon is killed.
    const limit = ['timeout', `--kill-after=${KILL_AFTER_S}`, String(timeoutMs / 1_000)];
    const command = ['--close', dirname(request.folder), ...limit, path, request.operation];
    const end = await runUntilExit('flock', command, {
      env: { PATH: process.env.PATH, LC_ALL: 'C', ...driverEnvironment(request) },
      cwd: '/',
      input: `${JSON.stringify(request)}\n`,
      timeoutMs: TIMEOUT_MS,
      mayLeaveProcesses: true,
    });
    return readDriverAnswer(path, { ...end, exitCode: end.code }, timeoutMs);
  };
  return { require, call };
}
