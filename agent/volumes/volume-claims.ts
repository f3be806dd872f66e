import { isSystemPath } from '../../lib/backups/host-paths.ts';
import { MAX_REPORTED_VOLUMES } from '../../lib/defaults.ts';
import type { NodeDescription } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { isDiskType } from '../../lib/services/volume-mounts.ts';
import { SNAPSHOT_LABEL } from '../../lib/text/labels.ts';
import { pause } from '../../platform/system-clock.ts';
import type { PruneVolumesResponse } from '../../proto/messages.ts';
import type { RpcClient } from '../../proto/rpc.ts';
import type { volumeBrokerMethods } from '../../proto/services.ts';
import { newestStampMs } from './core/backup-notes.ts';
import { hasStorage, isAnonymous, isBeingReceived } from './core/volume-record.ts';
import type { VolumeWait } from './core/wanted-volume.ts';
import type { VolumeStore } from './volume-store.ts';
import type { Volume } from './volume-table.ts';

/*
 * The volumes of a node in a swarm. Only the managers know which folder is the data of a service, so the node asks the
 * leader before a task starts on a folder, and before it prunes one.
 */

const CALL_TIMEOUT_MS = 5_000;
/** A list is answered without the leader after this time. */
const LIST_TIMEOUT_MS = 1_000;
/** How long a removal or a prune tries to reach the leader, which covers an election. */
const PATIENCE_MS = 5_000;
const RETRY_MS = 250;
/** How soon a waiting task asks the leader again. */
const CLAIM_AGAIN_MS = 500;

export interface VolumeBrokerSession {
  readonly calls: RpcClient<typeof volumeBrokerMethods>;
  readonly sessionId: string;
}

export interface VolumeClaimsOptions {
  readonly volumes: VolumeStore;
  /** Resolves when the managers have the newest description of this node. */
  readonly described: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

export type VolumeClaims = ReturnType<typeof createVolumeClaims>;

export function createVolumeClaims({ volumes, described, clock, log }: VolumeClaimsOptions) {
  let current: VolumeBrokerSession | null = null;

  const session = (): VolumeBrokerSession => {
    if (current !== null) return current;
    throw new SkepError('UNAVAILABLE', 'this node is not connected to a manager');
  };
  const patiently = async <Result>(ask: () => Promise<Result>): Promise<Result> => {
    const deadlineMs = clock.nowMs() + PATIENCE_MS;
    for (;;) {
      try {
        return await ask();
      } catch (thrown) {
        if (hasCode(thrown, 'UNIMPLEMENTED') || clock.nowMs() >= deadlineMs) throw thrown;
        await pause(clock, RETRY_MS);
      }
    }
  };
  const mountedAmong = async (names: readonly string[], timeoutMs: number): Promise<ReadonlySet<string>> => {
    const { calls, sessionId } = session();
    const answer = await calls.findVolumeServices({ sessionId, names }, { timeoutMs });
    return new Set(answer.volumes.map(({ name }) => name));
  };
  const askForClaim = async (taskId: string, identities: Record<string, string>) => {
    try {
      await described();
      const { calls, sessionId } = session();
      const answer = await calls.claimVolumes(
        { sessionId, taskId, identities },
        { timeoutMs: CALL_TIMEOUT_MS },
      );
      return answer.waitReason;
    } catch (thrown) {
      // A leader with an earlier version knows no identities.
      if (hasCode(thrown, 'UNIMPLEMENTED')) return undefined;
      return `waiting for the managers to confirm its volumes: ${describeError(thrown)}`;
    }
  };

  return {
    /** Starts using a session. Returns a function that stops using it. */
    open(opened: VolumeBrokerSession): () => void {
      current = opened;
      return () => {
        if (current === opened) current = null;
      };
    },
    /** Asks whether the folders with these names are the volumes of the task. Returns null if they are. */
    async claim(taskId: string, names: readonly string[]): Promise<VolumeWait | null> {
      const identities: Record<string, string> = {};
      for (const name of names) identities[name] = (await volumes.identify(name)).identity;
      const reason = await askForClaim(taskId, identities);
      return reason === undefined ? null : { reason, untilMs: clock.nowMs() + CLAIM_AGAIN_MS };
    },
    /** Returns those of the names that a service mounts; undefined if the leader does not answer at once. */
    mountedAmong: (names: readonly string[]) => mountedAmong(names, LIST_TIMEOUT_MS).catch(() => undefined),
    /** Reports whether a service mounts the volume. Throws if the leader cannot tell. */
    async isMounted(name: string): Promise<boolean> {
      try {
        return (await patiently(() => mountedAmong([name], CALL_TIMEOUT_MS))).has(name);
      } catch (cause) {
        const reason = hasCode(cause, 'UNIMPLEMENTED')
          ? 'the leader has an earlier version of Skep'
          : describeError(cause);
        throw new SkepError(
          'FAILED_PRECONDITION',
          `cannot tell whether a service mounts volume ${name}: ${reason}`,
          {
            help: 'try again when the managers answer, or name the volumes with skep volume rm',
            cause,
          },
        );
      }
    },
    /** Returns a warning for each volume whose data is on another node; none if the leader does not answer at once. */
    async elsewhereWarnings(names: readonly string[]): Promise<readonly string[]> {
      if (names.length === 0) return [];
      const answer = await current?.calls
        .findVolumeServices({ sessionId: current.sessionId, names }, { timeoutMs: LIST_TIMEOUT_MS })
        .catch(() => undefined);
      return (answer?.volumes ?? []).flatMap(({ name, services, otherNode }) =>
        otherNode === undefined
          ? []
          : `volume ${name} of service ${services[0]} is on ${otherNode}, and this container gets a separate folder; run it there to use the data`,
      );
    },
    /** Throws if a rollback may need the volume. Without an answer, the user's order counts. */
    async requireNotHeld(name: string): Promise<void> {
      const answer = await current?.calls
        .findVolumeServices({ sessionId: current.sessionId, names: [name] }, { timeoutMs: CALL_TIMEOUT_MS })
        .catch(() => undefined);
      const refusal = answer?.volumes[0]?.refusal;
      if (refusal !== undefined) throw new SkepError('FAILED_PRECONDITION', `remove ${name}: ${refusal}`);
    },
    /** Tells the leader that a folder is gone. If that fails, its volume counts as lost, which a user can end. */
    async release({ name, identity = '', isOfService }: Volume, wasNamed: boolean): Promise<void> {
      const tell = async () => {
        await described();
        const { calls, sessionId } = session();
        await calls.releaseVolume({ sessionId, name, identity, wasNamed }, { timeoutMs: CALL_TIMEOUT_MS });
      };
      await (isOfService === true ? patiently(tell) : tell()).catch((thrown: unknown) => {
        if (isOfService !== true || hasCode(thrown, 'UNIMPLEMENTED')) return;
        log('warn', 'Cannot tell the managers that a volume was removed.', {
          name,
          error: describeError(thrown),
        });
      });
    },
  };
}

/** The volumes of a node, with its connection to the leader unless it is in no swarm. */
export interface NodeVolumes {
  readonly volumes: VolumeStore;
  readonly claims: VolumeClaims | undefined;
}

/** Reports whether a service can mount the volume. It cannot get the anonymous volume of a container. */
function canBeMounted({ taskId }: Volume): boolean {
  return taskId === '';
}

/** Removes a volume that a user has named, even if a service without tasks mounts it. */
export async function removeNamedVolume(
  { volumes, claims }: NodeVolumes,
  name: string,
  force: boolean,
): Promise<void> {
  const volume = volumes.list().find((candidate) => candidate.name === name);
  if (volume?.mirrorCopyId !== undefined) {
    throw new SkepError('FAILED_PRECONDITION', `remove ${name}: it is one copy of a replicated volume`, {
      help: claims
        ? `skep volume rm ${name} on a manager removes both`
        : 'it becomes an ordinary volume when this node creates or joins another swarm',
    });
  }
  await volumes.remove(name, { force });
  if (volume !== undefined && canBeMounted(volume)) await claims?.release(volume, true);
}

/** These have files that may be nowhere else; what a move leaves does once the new node is lost. */
function isSavedCopy({ name, labels }: Volume): boolean {
  return SNAPSHOT_LABEL in labels || /_(former|moved)_\d{8}-\d{6}$/.test(name);
}

/** Returns why an unused volume stays. The list and the prune both decide here. */
async function whyKept(
  volume: Volume,
  leader: Pick<VolumeClaims, 'isMounted'> | undefined,
  includesCopies = false,
): Promise<'copy' | 'service' | undefined> {
  if (!canBeMounted(volume)) return undefined;
  if (isSavedCopy(volume) && !includesCopies) return 'copy';
  // The swarm that the node has left may wait for all that a service has used.
  return ((await leader?.isMounted(volume.name)) ?? volume.isOfService) ? 'service' : undefined;
}

/** Lists the complete volumes as they were before the leader was asked, because tasks may end meanwhile. */
export async function listWithNeeds({ volumes, claims }: NodeVolumes) {
  const all = volumes.list().filter((volume) => !isBeingReceived(volume));
  const prunable = new Set(all.filter(volumes.isPrunable));
  const names = all.filter(canBeMounted).map(({ name }) => name);
  const mounted = names.length === 0 ? undefined : await claims?.mountedAmong(names);
  const leader = claims && { isMounted: async (name: string) => mounted?.has(name) ?? true };
  return Promise.all(
    all.map(async (volume) => ({
      volume,
      isNeeded: mounted?.has(volume.name) ?? volume.isOfService === true,
      isKept: !prunable.has(volume) || (await whyKept(volume, leader)) !== undefined,
    })),
  );
}

/** Removes unused volumes, except snapshots, former data and those that services mount. */
export async function pruneVolumes(
  { volumes, claims }: NodeVolumes,
  selection: {
    readonly all: boolean;
    readonly matches: (volume: Volume) => boolean;
    readonly includesCopies?: boolean;
  },
): Promise<PruneVolumesResponse> {
  const kept: string[] = [];
  const keptCopies: string[] = [];
  const isKept = async (volume: Volume): Promise<boolean> => {
    const reason = await whyKept(volume, claims, selection.includesCopies);
    if (reason !== undefined) (reason === 'copy' ? keptCopies : kept).push(volume.name);
    return reason !== undefined;
  };
  const before = volumes.list().filter(({ isOfService }) => isOfService === true);
  try {
    return { ...(await volumes.prune({ ...selection, isKept })), kept, keptCopies };
  } finally {
    const left = new Set(volumes.list().map(({ identity }) => identity));
    for (const volume of before) if (!left.has(volume.identity)) await claims?.release(volume, false);
  }
}

function isOnOwnDisk(volume: Volume): boolean {
  const { driver, seen, options } = volume;
  if (seen !== undefined && isSystemPath(seen.path)) return false;
  return hasStorage(volume) && driver === undefined && isDiskType(seen?.fileSystem ?? options?.type ?? '');
}

/** Returns what a node reports about its volumes. If there are too many, those of services come first. */
export function describeVolumes(all: readonly Volume[]): Pick<NodeDescription, 'volumes' | 'volumeDetails'> {
  const rank = ({ isOfService }: Volume): number => (isOfService === true ? 0 : 1);
  const byName = (left: Volume, right: Volume): number => (left.name < right.name ? -1 : 1);
  const named = all.filter((volume) => !isAnonymous(volume) || volume.isOfService === true);
  const complete = named
    .filter((volume) => !isBeingReceived(volume))
    .sort((left, right) => rank(left) - rank(right) || byName(left, right))
    .slice(0, MAX_REPORTED_VOLUMES)
    .sort(byName);
  const identities = [...complete, ...named.filter(isBeingReceived)].flatMap(
    ({ name, identity, isOfService }) =>
      identity !== undefined && isOfService === true ? [[name, identity] as const] : [],
  );
  const absent = complete.flatMap(({ name, absence }) =>
    absence === undefined ? [] : { name, reason: absence },
  );
  const ages = complete.flatMap(({ name, backups }) => {
    if (backups === undefined) return [];
    const { newerBackupId } = backups;
    return { name, stampMs: newestStampMs(backups), ...(newerBackupId && { newerBackupId }) };
  });
  const onOwnDisk = complete.filter(isOnOwnDisk).map(({ name }) => name);
  const unusedRestores = complete.filter(({ restored }) => restored === 'unused').map(({ name }) => name);
  const usedRestores = complete.filter(({ restored }) => restored === 'used').map(({ name }) => name);
  return {
    volumes: complete.map(({ name }) => name),
    volumeDetails: {
      identities: Object.fromEntries(identities),
      onStorage: complete.filter(hasStorage).map(({ name }) => name),
      ...(onOwnDisk.length > 0 && { onOwnDisk }),
      ...(unusedRestores.length > 0 && { unusedRestores }),
      ...(usedRestores.length > 0 && { usedRestores }),
      ...(absent.length > 0 && { absent }),
      ...(ages.length > 0 && { ages }),
    },
  };
}
