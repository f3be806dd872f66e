// The copies of Docker's data. Only a copy that a migration made, and that no task has had, is ever overwritten.

import { dirname } from 'node:path';
import { describeError, failedPrecondition, hasCode, ignoreNotFound, SkepError } from '../../lib/errors.ts';
import { shortList } from '../../lib/lists.ts';
import { MIGRATION_LABEL } from '../../lib/text/labels.ts';
import { formatByteSize, KIB } from '../../lib/text/units.ts';
import { timeStamp } from '../../lib/time/stamp.ts';
import type { ClusterVolume } from '../../proto/messages.ts';
import type { Server } from '../commands/cluster/servers.ts';
import { NO_TIMEOUT } from '../context.ts';
import { hostnameOf, isInside, isShare } from './core/facts.ts';
import { isVolume } from './core/plan.ts';
import type { Move } from './core/record.ts';
import type { Data } from './core/service-data.ts';
import { dockerMachine, type Session, skepServer } from './session.ts';
import { run, SYNC, sh } from './shell.ts';
import { describePaths, measurePaths } from './survey.ts';
import { copyAtRest, copyWhileRunning, differences, type Route } from './transfer.ts';
import { forEach, persistently, until } from './waiting.ts';

/** What a copy leaves free for the services that run meanwhile. */
const RESERVE_BYTES = 512 * KIB * KIB;
const REPORT_TIMEOUT_MS = 20_000;

type Copies = Pick<Move, 'data' | 'successorIds'>;

const targetIdOf = ({ successorIds }: Copies, { nodeId }: Data) => successorIds[nodeId] ?? '';
const copiedOf = ({ data }: Copies) => data.filter(({ isCopied }) => isCopied);
const formerName = (name: string) => `${name}_former_${timeStamp(Date.now())}`;

/** This file lies beside a copied folder, and says `copy` until Skep's services start, then `used`, and `undone` after them. */
const markerOf = (path: string) => `${path}.skep-migration`;

async function routeOf(session: Session, copies: Copies, data: Data): Promise<Route> {
  const targetId = targetIdOf(copies, data);
  const to = skepServer(session, targetId);
  return {
    from: dockerMachine(session, data.nodeId).server,
    to,
    isSameServer: session.neighbours.get(data.nodeId) === targetId,
    source: data.path,
    target: isVolume(data)
      ? (await to.node.local().inspectVolume({ reference: data.name })).mountpoint
      : data.name,
    isFile: data.kind === 'file',
  };
}

async function rowsOf({ context }: Session, copies: Copies): Promise<readonly ClusterVolume[]> {
  const names = new Set(copies.data.filter(isVolume).map(({ name }) => name));
  return (await context.control().listClusterVolumes({})).volumes.filter(({ name }) => names.has(name));
}

function foreignVolume(name: string, why: string): SkepError {
  return failedPrecondition(`Skep already has a volume ${name}, ${why}`, {
    help: `if you do not need it, remove it with skep volume rm ${name}`,
  });
}

/** Sets aside what Skep's tasks wrote before an undo, and removes first copies whose task has changed its node. */
async function clearVolumes(session: Session, copies: Copies): Promise<void> {
  for (const { name, nodeId, nodeName, services = [], volume, nodeVolume, replication } of await rowsOf(
    session,
    copies,
  )) {
    if (services.length > 0) throw foreignVolume(name, `for ${shortList(services)}`);
    if (nodeId === '' || replication !== undefined) throw foreignVolume(name, 'with settings of its own');
    const server = skepServer(session, nodeId);
    const local = server.node.local();
    const found = await local.inspectVolume({ reference: name }).catch(ignoreNotFound);
    if (found !== undefined && found.labels[MIGRATION_LABEL] !== session.swarm.ID) {
      const own = copies.data.filter((data) => data.name === name);
      // A global service of an earlier switch has also started on the nodes without a copy.
      if (volume === undefined && own.every((data) => data.isPerNode && targetIdOf(copies, data) !== nodeId))
        continue;
      throw foreignVolume(name, `on ${nodeName}`);
    }
    if (found?.users.length) throw foreignVolume(name, `for ${shortList(found.users)}`);
    const wasUsed = (volume ?? nodeVolume) !== undefined;
    if (!wasUsed && copies.data.some((data) => data.name === name && targetIdOf(copies, data) === nodeId))
      continue;
    if (wasUsed && found !== undefined) {
      const former = await local.createVolume({
        name: formerName(name),
        driver: '',
        labels: {},
        options: {},
      });
      await run(
        server,
        `set volume ${name} aside`,
        sh`mv -T ${found.mountpoint} ${former.mountpoint}; mkdir ${found.mountpoint}`,
      );
      session.say(`Keeping Skep's earlier data as volume ${former.name} on ${nodeName}`);
    }
    await session.context
      .control()
      .removeClusterVolume({ reference: name, node: nodeId, force: false }, NO_TIMEOUT);
  }
}

async function claimVolume(session: Session, copies: Copies, data: Data): Promise<void> {
  const { name } = data;
  const server = skepServer(session, targetIdOf(copies, data));
  const local = server.node.local();
  const { labels, users } =
    (await local.inspectVolume({ reference: name }).catch(ignoreNotFound)) ??
    (await local.createVolume({
      name,
      driver: '',
      labels: { [MIGRATION_LABEL]: session.swarm.ID },
      options: {},
    }));
  if (labels[MIGRATION_LABEL] !== session.swarm.ID || users.length > 0)
    throw foreignVolume(name, `on ${server.name}`);
}

/** The copy of a share would go stale, and a copy onto one would change what others use. */
async function requireNoShare(server: Server, path: string): Promise<void> {
  const real = await run(server, `examine ${path}`, sh`realpath --canonicalize-missing ${path}`);
  const listed = await run(server, 'list the mounts', 'findmnt --json --list --output TARGET,FSTYPE');
  const mounts: { target: string; fstype: string }[] = JSON.parse(listed).filesystems;
  const own = mounts.findLast(({ target }) => target === '/' || isInside(real, target));
  const share = mounts.find(
    (one) => (one === own || isInside(one.target, real)) && isShare({ fileSystem: one.fstype }),
  );
  if (share === undefined) return;
  throw failedPrecondition(`${path} cannot be copied, because ${share.target} on ${server.name} is a share`, {
    help: 'mount the share elsewhere, and give the service a separate mount for it',
  });
}

/** Returns false if the server already has files that the services only read. */
async function claimPath(session: Session, route: Route, { isWritten }: Data): Promise<boolean> {
  const { to, target, isFile } = route;
  await Promise.all([requireNoShare(route.from, route.source), requireNoShare(to, target)]);
  const marker = markerOf(target);
  const state = await run(
    to,
    `examine ${target}`,
    sh`if [ ! -e ${target} ]; then echo free
elif [ -e ${marker} ]; then cat ${marker}
else find -H ${target} -maxdepth 0 -empty -printf free; fi`,
  );
  const isOpen = state === 'free' || state === 'copy';
  if (!isOpen && !isWritten && (await differences(route, 'content')).length === 0) return false;
  if (state === 'undone') {
    const former = formerName(target);
    await run(to, `set ${target} aside`, sh`mv -T ${target} ${former}`);
    session.say(`Keeping Skep's earlier data as ${former} on ${to.name}`);
  } else if (!isOpen)
    throw failedPrecondition(`${to.name} already has other files at ${target}`, { help: 'move them away' });
  await run(
    to,
    `create ${target}`,
    sh`mkdir -p ${dirname(target)}; echo copy >${marker}; [ -e ${target} ] || ${isFile ? 'touch' : 'mkdir'} ${target}`,
  );
  return true;
}

/** Returns the way to a target that may be overwritten; undefined if nothing has to be copied. */
async function claim(session: Session, copies: Copies, data: Data): Promise<Route | undefined> {
  if (isVolume(data)) await claimVolume(session, copies, data);
  const route = await routeOf(session, copies, data);
  return isVolume(data) || (await claimPath(session, route, data)) ? route : undefined;
}

/** Returns the size of the source. */
async function requireRoom({ from, to, source, target }: Route, name: string): Promise<number> {
  const [whole, copied] = await Promise.all([measurePaths(from, [source]), measurePaths(to, [target])]);
  const bytes = whole.get(source)?.bytes ?? 0;
  const neededBytes = bytes - (copied.get(target)?.bytes ?? 0) + RESERVE_BYTES;
  const freeBytes = Number(
    await run(to, `examine ${target}`, sh`df --block-size=1 --output=avail ${target} | tail -n 1`),
  );
  if (neededBytes <= freeBytes) return bytes;
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `the copy of ${name} needs ${formatByteSize(neededBytes)} on ${to.name}, which has ${formatByteSize(freeBytes)} free`,
    { help: 'make room, or choose another server with --node' },
  );
}

/** An empty mount point on any node would pass for the share. */
async function requireShares(session: Session, copies: Copies): Promise<void> {
  const shares = copies.data.filter(({ kind, isCopied }) => kind === 'share' && !isCopied);
  if (shares.length === 0) return;
  await forEach(session.skepServers, async ([id, server]) => {
    const paths = await describePaths(
      server,
      shares.map(({ path }) => path),
    );
    for (const share of shares) {
      const found = paths.get(share.path);
      if (found === undefined ? targetIdOf(copies, share) !== id : isShare(found)) continue;
      throw failedPrecondition(
        `${share.path} is a share on ${hostnameOf(session, share.nodeId)}, but not on ${server.name}`,
        { help: 'mount it there too' },
      );
    }
  });
}

export async function makeFirstCopies(session: Session, copies: Copies): Promise<void> {
  await requireShares(session, copies);
  await clearVolumes(session, copies);
  await forEach(
    Map.groupBy(copiedOf(copies), (data) => targetIdOf(copies, data)).values(),
    async (ofNode) => {
      for (const data of ofNode) {
        const route = await claim(session, copies, data);
        if (route === undefined) continue;
        const bytes = await requireRoom(route, data.name);
        session.say(
          `Copying ${data.name} from ${hostnameOf(session, data.nodeId)} (${formatByteSize(bytes)})`,
        );
        await copyWhileRunning(route);
      }
    },
  );
}

export async function makeLastCopies(session: Session, copies: Copies): Promise<void> {
  await persistently(() => clearVolumes(session, copies));
  await forEach(copiedOf(copies), async (data) => {
    const route = await claim(session, copies, data);
    if (route !== undefined) await copyAtRest(route);
  });
}

/** Changes the markers of copied folders. Those that are only read may serve other groups too, and stay `used`. */
export function markPaths(session: Session, copies: Copies, state: 'used' | 'undone'): Promise<void> {
  const paths = copiedOf(copies).filter((data) => !isVolume(data) && (state === 'used' || data.isWritten));
  return forEach(paths, async (data) => {
    const marker = markerOf(data.name);
    await run(
      skepServer(session, targetIdOf(copies, data)),
      `write ${marker}`,
      sh`if grep -qsx ${state === 'used' ? 'copy' : 'used'} ${marker}; then echo ${state} >${marker}; ${SYNC} ${marker}; fi`,
    );
  });
}

/** Tells the managers where the data is, so that they start no task elsewhere. */
export async function handOverCopies(session: Session, copies: Copies): Promise<void> {
  await markPaths(session, copies, 'used');
  await awaitVolumes(session, copies, () => true, 'has not been reported');
  for (const [name, same] of Map.groupBy(copies.data.filter(isVolume), (data) => data.name)) {
    const [data, other] = same.filter(({ isPerNode }) => !isPerNode);
    if (data === undefined || other !== undefined) continue;
    const spec = { name, labels: { [MIGRATION_LABEL]: session.swarm.ID }, scope: 'one-node' } as const;
    await persistently(() =>
      session.context.control().createClusterVolume({ spec, node: targetIdOf(copies, data) }),
    );
  }
}

function awaitVolumes(
  session: Session,
  copies: Copies,
  isRight: (row: ClusterVolume) => boolean,
  fault: string,
): Promise<void> {
  return until(async () => {
    const rows = await rowsOf(session, copies);
    return copies.data
      .filter(
        (data) =>
          isVolume(data) &&
          !rows.some(
            (row) => row.name === data.name && row.nodeId === targetIdOf(copies, data) && isRight(row),
          ),
      )
      .map(({ name, nodeId }) => `the copy of volume ${name} from ${hostnameOf(session, nodeId)} ${fault}`);
  }, REPORT_TIMEOUT_MS);
}

/** Throws if a task has started with an empty volume in place of a copy. */
export function requireCopiesInUse(session: Session, copies: Copies): Promise<void> {
  const data = copies.data.filter(({ isInUse }) => isInUse);
  return awaitVolumes(
    session,
    { ...copies, data },
    ({ users, nodeState }) => users.length > 0 && nodeState === 'ready',
    'is used by no task',
  );
}

/** Returns a line for each copy that no longer equals Docker's data, or may not. */
export async function describeWrites(session: Session, copies: Copies): Promise<readonly string[]> {
  const lines: string[] = [];
  await forEach(copiedOf(copies), async (data) => {
    const subject = `${isVolume(data) ? 'volume ' : ''}${data.name} from ${hostnameOf(session, data.nodeId)}`;
    try {
      const names = await differences(await routeOf(session, copies, data), 'everything');
      if (names.length > 0) lines.push(`${subject}: ${shortList(names)}`);
    } catch (thrown) {
      const why = hasCode(thrown, 'NOT_FOUND') ? 'it was moved or removed in Skep' : describeError(thrown);
      lines.push(`${subject}: any since the switch; it cannot be compared (${why})`);
    }
  });
  return lines.sort();
}
