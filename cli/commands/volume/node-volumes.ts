import { nodeVolumeId, splitVolume } from '../../../lib/backups/volume-reference.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import { hasCode, SkepError } from '../../../lib/errors.ts';
import type { ClusterVolume, RemoveNodeResponse } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';

/** Returns the volumes of all nodes; none if the leader has a release that does not know them. */
export async function volumesOfCluster(context: Context): Promise<readonly ClusterVolume[]> {
  const control = context.control();
  const { nodes } = await control.listNodes({});
  const leader = nodes.find(({ manager }) => manager?.leader === true);
  if (leader !== undefined && !nodeHas(leader, 'boundVolumes')) return [];
  return (await control.listClusterVolumes({})).volumes;
}

/** Returns the volumes of which the node has the only copy. */
async function onlyCopies(context: Context, nodeId: string): Promise<readonly ClusterVolume[]> {
  // A leader with an earlier version does not send `services` and `isOnlyCopy`.
  const isOnlyCopy = ({ isOnlyCopy, volume, lostBecause }: ClusterVolume): boolean =>
    isOnlyCopy === true ||
    (volume?.nodeId === nodeId && volume.identity === undefined && lostBecause === undefined);
  return (await volumesOfCluster(context)).filter((row) => row.nodeId === nodeId && isOnlyCopy(row));
}

/** Throws if data would be lost with the node. `subject` names it in the message. */
export async function requireNoOnlyCopy(context: Context, nodeId: string, subject: string): Promise<void> {
  const rejoined = (await volumesOfCluster(context)).find(
    (row) => row.nodeId === nodeId && row.hasRejoined === true,
  );
  if (rejoined !== undefined) {
    throw new SkepError('FAILED_PRECONDITION', `${subject} has volume ${rejoined.name} of its earlier node`, {
      help: `first remove that entry with skep node rm ${rejoined.volume?.nodeId}, then move the volume`,
    });
  }
  const names = (await onlyCopies(context, nodeId)).map(({ name }) => name);
  if (names.length === 0) return;
  const noun = names.length === 1 ? 'volume' : 'volumes';
  throw new SkepError('FAILED_PRECONDITION', `${subject} has the only copy of ${noun} ${names.join(', ')}`, {
    help: 'first move each with skep volume move VOLUME --to NODE, remove it with skep volume rm VOLUME --node NODE, or declare a cache with skep volume create VOLUME --scope each-node',
  });
}

/** Returns the volumes whose tasks stay on the node when it is drained. */
export async function volumesKeepingTasks(context: Context, nodeId: string): Promise<readonly string[]> {
  return (await onlyCopies(context, nodeId))
    .filter(({ volume, users }) => volume?.nodeId === nodeId && volume.move === undefined && users.length > 0)
    .map(({ name }) => name);
}

/** Tells the user what a drain means for the services that have their data on the node. */
export async function warnOfDrain(context: Context, nodeId: string, hasDeadline: boolean): Promise<void> {
  for (const { name, nodeName, volume, nodeVolume, services = [], users } of await onlyCopies(
    context,
    nodeId,
  )) {
    if (services.length + users.length === 0 || volume?.move !== undefined) continue;
    if (nodeVolume !== undefined) {
      context.terminal.writeError(
        `Warning: ${nodeName} keeps its own volume ${name}, whose data the tasks on other nodes do not get: skep volume move ${name}@${nodeName} --to NODE\n`,
      );
      continue;
    }
    const until = hasDeadline ? 'until the deadline' : 'until it is moved';
    const effect =
      volume === undefined
        ? 'tasks on other nodes get an empty one'
        : `running tasks stay there ${until}, and no new ones can start`;
    context.terminal.writeError(
      `Warning: ${nodeName} has the only copy of volume ${name}, so ${effect}: skep volume move ${name} --to NODE\n`,
    );
  }
}

/** Tells the user which volumes were lost with a removed node. */
export async function printLost(
  context: Context,
  node: string,
  { lostVolumes = [], lostCopies = [] }: RemoveNodeResponse,
): Promise<void> {
  if (lostCopies.length > 0)
    context.terminal.writeError(
      `Warning: snapshots and former data are lost with ${node}: ${lostCopies.join(', ')}\n`,
    );
  if (lostVolumes.length === 0) return;
  // The names matter more than the advice, so they are printed even if the leader is gone now.
  const rows = await volumesOfCluster(context).catch(() => undefined);
  for (const name of lostVolumes) {
    const isTracked = rows?.some((row) => row.name === name && row.lostBecause !== undefined) ?? true;
    const effect = isTracked
      ? `restore it with skep volume backup restore ${name} --node NODE, or accept an empty one with skep volume reset ${name} --node NODE`
      : 'each node has a separate volume with this name, so its tasks use that of their next node; skep volume backup ls names its own backups';
    context.terminal.writeError(`Warning: volume ${name} is lost with ${node}: ${effect}\n`);
  }
}

/** Replaces the name of the node in `data@h2` by its ID. An ID stays as it is, also that of a removed node. */
export async function volumeIdOf(context: Context, reference: string): Promise<string> {
  const { name, node } = splitVolume(reference);
  if (node === undefined) return reference;
  try {
    return nodeVolumeId(name, (await context.control().getNode({ reference: node })).id);
  } catch (thrown) {
    if (hasCode(thrown, 'NOT_FOUND')) return reference;
    throw thrown;
  }
}
