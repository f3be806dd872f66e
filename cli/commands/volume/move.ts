import { hasReached, isWanted, type Service, type Task, type Volume } from '../../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../../lib/errors.ts';
import { withoutTaskId } from '../../../lib/identifiers.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { taskReason } from '../../../lib/services/task-reason.ts';
import { mounterOf, mountsVolume, slotMounts, taskVolumes } from '../../../lib/services/task-volumes.ts';
import { mayMount } from '../../../lib/services/volume-mounts.ts';
import { formatByteSize } from '../../../lib/text/units.ts';
import type { ClusterVolume } from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { warnAboutHiddenVolumesOf } from '../hidden-volumes.ts';

/** Returns the progress of a move, such as `copying data, 45% of 1.2GB`. */
export function movingLine({
  volume,
  name,
  moveWaitsFor,
  replication,
  copiedBytes = 0,
  totalBytes = 0,
}: ClusterVolume): OperationState {
  if (volume?.move === undefined) {
    const problem = volume?.lastMove?.problem;
    return { line: problem === undefined ? `${name} has moved` : `${name}: ${problem}`, isDone: true };
  }
  if (volume.move.phase === 'switching') return { line: `starting tasks with ${name} there`, isDone: false };
  if (moveWaitsFor !== undefined) return { line: `waiting for ${moveWaitsFor}`, isDone: false };
  if (replication !== undefined) return { line: replication.reason, isDone: false };
  const percent = totalBytes === 0 ? 0 : Math.min(100, Math.round((copiedBytes / totalBytes) * 100));
  const amount = totalBytes === 0 ? '' : `, ${percent}% of ${formatByteSize(totalBytes)}`;
  return { line: `copying ${name}${amount}`, isDone: false };
}

/** Returns the row of a volume that is moving, or has moved, with its record as `volume`. */
async function findVolume(control: ControlClient, moved: Volume): Promise<ClusterVolume> {
  const { name } = moved.spec;
  const rows = (await control.listClusterVolumes({})).volumes.flatMap((row) => {
    const volume = moved.isOfNode === true ? row.nodeVolume : row.volume;
    return row.name === name && volume !== undefined ? { ...row, volume } : [];
  });
  // The old node of a global service has a new volume of its own after the move.
  const hasArrived = ({ nodeId, volume }: (typeof rows)[number]) =>
    nodeId === moved.move?.toNodeId && volume.nodeId === nodeId && volume.lastMove !== undefined;
  const own = rows.filter(({ volume }) => volume.id === moved.id);
  const row = rows.find(hasArrived) ?? own.find(({ nodeId, volume }) => nodeId === volume.nodeId) ?? own[0];
  if (row === undefined)
    throw new SkepError('NOT_FOUND', `volume ${name} was removed while it was being moved`);
  return row;
}

/** How long the command waits for the tasks on the new node, after the volume has moved. */
const START_TIMEOUT_MS = 10 * 60_000;

function notStarted({ name, nodeName, volume }: ClusterVolume, task: Task, fromNodeId: string): SkepError {
  const reason = taskReason(task) || `its task is ${task.status.state.toLowerCase()}`;
  return new SkepError(
    'FAILED_PRECONDITION',
    `volume ${name} has moved, but ${task.serviceName} does not run on ${nodeName}: ${reason}`,
    {
      help: `correct that, or move the volume back: skep volume move ${volume?.id ?? name} --to ${fromNodeId}`,
    },
  );
}

/** Returns a task that has yet to run with a volume that has moved. Throws if one has failed there instead. */
async function startingTask(
  control: ControlClient,
  row: ClusterVolume,
  fromNodeId: string,
): Promise<Task | undefined> {
  const { services = [], nodeId, volume } = row;
  if (services.length === 0) return undefined;
  const serviceReferences = (await control.listServices({})).services
    .filter(({ spec }) => services.includes(spec.name) && spec.mode.kind === 'replicated')
    .map(({ id }) => id);
  if (serviceReferences.length === 0) return undefined;
  const listed = await control.listTasks({ serviceReferences, nodeReferences: [], desiredRunning: false });
  const tasks = listed.tasks.filter((task) => mountsVolume(task, row.name));
  const starting = tasks.find((task) => isWanted(task) && !hasReached(task.status.state, 'RUNNING'));
  const failed = tasks.find(
    ({ status, statusAppliedAtMs, ...task }) =>
      task.nodeId === nodeId &&
      ['FAILED', 'REJECTED'].includes(status.state) &&
      statusAppliedAtMs >= (volume?.lastMove?.endedAtMs ?? 0),
  );
  if (failed !== undefined) throw notStarted(row, failed, fromNodeId);
  return starting;
}

/** Moves a volume with its tasks, and waits for the result. Throws if the volume was not moved. */
async function moveVolume(context: Context, name: string, toNode: string, flags: Flags): Promise<void> {
  const control = context.control();
  await warnAboutHiddenVolumesOf(context, ({ spec }) => mayMount(spec, name));
  const moved = await control.moveVolume({ name, toNode, fromNode: textFlag(flags, 'from') ?? '' });
  const { move, nodeId: fromNodeId } = moved;
  context.terminal.writeOut(`${name}\n`);
  const { volumes } = await control.listClusterVolumes({});
  const ofMove = volumes.filter(({ volume, nodeVolume }) => (nodeVolume ?? volume)?.move?.id === move?.id);
  for (const warning of ofMove.flatMap(({ moveWarnings = [] }) => moveWarnings)) {
    context.terminal.writeError(`Warning: ${warning}\n`);
  }
  if (flags.detach === true) return;
  let row: ClusterVolume | undefined;
  let deadlineMs: number | undefined;
  const check = async (): Promise<OperationState> => {
    row = await findVolume(control, moved);
    const state = movingLine(row);
    const { move: current, lastMove } = row.volume ?? {};
    if (current !== undefined || lastMove === undefined || lastMove.problem !== undefined) return state;
    deadlineMs ??= context.terminal.nowMs() + START_TIMEOUT_MS;
    const starting = await startingTask(control, row, fromNodeId);
    if (starting === undefined) return state;
    if (context.terminal.nowMs() < deadlineMs)
      return { line: `starting tasks with ${name} there`, isDone: false };
    throw notStarted(row, starting, fromNodeId);
  };
  await awaitDone(context, { name: 'move', check });
  const problem = row?.volume?.move === undefined ? row?.volume?.lastMove?.problem : undefined;
  if (problem === undefined) return;
  throw new SkepError('FAILED_PRECONDITION', `volume ${name} was not moved: ${problem}`, {
    help: 'its tasks stay on the old node, with the old data',
  });
}

/** Finds a service, or one of its slots by `SERVICE.NUMBER`. */
async function findSlot(
  control: ControlClient,
  reference: string,
): Promise<{ readonly service: Service; readonly slot?: number }> {
  try {
    return { service: await control.getService({ reference }) };
  } catch (thrown) {
    const [, name, slot] = /^(.+)\.([1-9]\d*)$/.exec(reference) ?? [];
    if (name === undefined || !hasCode(thrown, 'NOT_FOUND')) throw thrown;
    return { service: await control.getService({ reference: name }), slot: Number(slot) };
  }
}

export async function moveService(
  context: Context,
  reference: string,
  toNode: string,
  flags: Flags,
): Promise<void> {
  const control = context.control();
  const { service, slot } = await findSlot(control, reference);
  const { spec } = service;
  if (slot === undefined && slotMounts(spec.task).length > 0 && maxReplicasOf(spec) > 1) {
    throw new SkepError('FAILED_PRECONDITION', `each replica of service "${spec.name}" has its own volume`, {
      help: `move one at a time: skep service move ${spec.name}.1 --to ${toNode}`,
    });
  }
  const names = taskVolumes(mounterOf(service, slot ?? 1)).map(({ name }) => name);
  const rows = (await control.listClusterVolumes({})).volumes.filter(
    ({ name, volume }) => names.includes(name) && volume?.spec.scope !== 'each-node',
  );
  const ofItsNode = rows.find(({ users }) =>
    users.map(withoutTaskId).includes(`${spec.name}.${slot}`),
  )?.nodeVolume;
  const movable =
    rows.find(({ volume }) => volume !== undefined)?.name ??
    (slot === undefined ? rows[0]?.name : ofItsNode?.id);
  if (movable === undefined) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `service "${slot === undefined ? spec.name : reference}" has no volume to move`,
      {
        help: `to choose the node of its tasks, use a constraint: skep service update --constraint-add node.hostname==${toNode}`,
      },
    );
  }
  // Moving one volume is enough: the other volumes that its tasks mount move with it.
  await moveVolume(context, movable, toNode, flags);
}

function addMove(
  parent: SkepCommand,
  subject: 'service' | 'volume',
  description: string,
  move: (reference: string, toNode: string, flags: Flags) => Promise<void>,
): void {
  const command = parent.command('move').description(description);
  command
    .argument(`<${subject}>`)
    .requiredOption('--to <node>', 'Name or ID of the new node')
    .option('--from <node>', 'The current node, if several have a volume of this name')
    .option('-d, --detach', 'Exit immediately instead of waiting for the result');
  command.action((reference: string, flags: Flags) => move(reference, textFlag(flags, 'to') ?? '', flags));
}

export function addMoveVolume(parent: SkepCommand, context: Context): void {
  addMove(
    parent,
    'volume',
    'Move a volume to another node, with the tasks that mount it',
    (name, to, flags) => moveVolume(context, name, to, flags),
  );
}

export function addMoveService(parent: SkepCommand, context: Context): void {
  addMove(
    parent,
    'service',
    'Move a service, or the replica SERVICE.N, and its volumes to another node',
    (reference, to, flags) => moveService(context, reference, to, flags),
  );
}
