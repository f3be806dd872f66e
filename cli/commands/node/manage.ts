import { nodeJson } from '../../../docker-api/swarm/node-json.ts';
import { managerCountWarning, nodeName } from '../../../lib/cluster/nodes.ts';
import {
  hasReached,
  isTerminal,
  type Labels,
  type Node,
  type NodeAvailability,
  type NodeDescription,
  type NodeRole,
  type NodeSpec,
  type Task,
} from '../../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../../lib/errors.ts';
import { formatGenericResource } from '../../../lib/services/generic-resource.ts';
import { formatMemory } from '../../../lib/text/units.ts';
import { type Context, isRemote } from '../../context.ts';
import { durationFlag, type Flags, listFlag, parseLabels, wordFlag } from '../../flag-values.ts';
import { inspected } from '../../format/inspection/docker-objects.ts';
import { formatInspection } from '../../format/list.ts';
import { capitalize } from '../../format/node-list.ts';
import { saveManagers } from '../../remote/saved-clusters.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { actOnEach, forEachReference, idsOfKnown } from '../each.ts';
import { addInspectOptions, addListOption, type InspectOptions } from '../options.ts';
import { planWith, printPlans } from '../print-plan.ts';
import { addTaskListOptions, printTasks, type TaskListOptions } from '../service/inspect.ts';
import { printLost, volumesKeepingTasks, warnOfDrain } from '../volume/node-volumes.ts';
import { addLogs } from './logs.ts';

/** Replaces `self` by the ID of this node, as in Docker. */
async function resolveSelf(context: Context, reference: string): Promise<string> {
  if (reference !== 'self') return reference;
  const { nodeId } = await context.local().info({});
  if (nodeId === '') throw new SkepError('FAILED_PRECONDITION', 'this node is not part of a swarm');
  return nodeId;
}

async function getNode(context: Context, reference: string): Promise<Node> {
  return context.control().getNode({ reference: await resolveSelf(context, reference) });
}

function genericLines({ generic }: NodeDescription): readonly string[] {
  const items = generic?.items ?? [];
  return items.length === 0 ? [] : [` Generic Resources:\t${items.map(formatGenericResource).join(', ')}`];
}

function pretty(node: Node): string {
  const { description, manager, spec, status } = node;
  const labels = Object.entries(spec.labels).map(([key, value]) => ` - ${key}=${value}`);
  const lines = [
    `ID:\t\t\t${node.id}`,
    ...(labels.length === 0 ? [] : ['Labels:', ...labels]),
    `Hostname:\t\t${nodeName(node)}`,
    `Joined at:\t\t${new Date(node.createdAtMs).toISOString()}`,
    'Status:',
    ` State:\t\t\t${status.state}`,
    ...(status.message === '' ? [] : [` Message:\t\t${status.message}`]),
    ` Availability:\t\t${spec.availability}`,
    ...(node.drainUntilMs === undefined
      ? []
      : [` Drain Deadline:\t${new Date(node.drainUntilMs).toISOString()}`]),
    ` Address:\t\t${status.address}`,
    ...(manager === undefined
      ? []
      : [
          'Manager Status:',
          ` Address:\t\t${manager.address}`,
          ...(manager.raftAddress === ''
            ? []
            : [` Raft ID:\t\t${manager.raftId}`, ` Raft Address:\t\t${manager.raftAddress}`]),
          ` Raft Status:\t\t${capitalize(manager.reachability)}`,
          ` Leader:\t\t${manager.leader ? 'Yes' : 'No'}`,
        ]),
    ...(description === undefined
      ? []
      : [
          'Platform:',
          ` Operating System:\t${description.os}`,
          ` Architecture:\t\t${description.architecture}`,
          'Resources:',
          ` CPUs:\t\t\t${description.nanoCpus / 1e9}`,
          ` Memory:\t\t${formatMemory(description.memoryBytes)}`,
          ...genericLines(description),
          `Engine Version:\t\t${description.engineVersion}`,
        ]),
  ];
  return `${lines.join('\n')}\n`;
}

async function inspect(
  context: Context,
  references: readonly string[],
  options: InspectOptions,
): Promise<void> {
  const nodes = await forEachReference(context, references, (reference) => getNode(context, reference));
  // Only templates show the certificate.
  const needsCertificate = options.format !== undefined && /TLSInfo|json/.test(options.format);
  const certificate = needsCertificate
    ? (await context.control().getCluster({ withoutTokens: true })).rootCertificatePem
    : '';
  const view = (node: Node) => inspected('node', node, nodeJson(node, certificate));
  const text =
    options.pretty === true ? nodes.map(pretty).join('\n') : formatInspection(nodes, options.format, view);
  context.terminal.writeOut(text);
}

/** The maximum number of attempts when the node is changed concurrently. */
const MAX_ATTEMPTS = 5;

/** Directs later SSH commands to the other managers. Must run before the demotion: a worker cannot list nodes. */
async function preferOtherManagers(context: Context, demoted: Node): Promise<void> {
  const { nodes } = await context.control().listNodes({});
  const managerIds = nodes
    .filter(({ id, spec }) => spec.role === 'manager' && id !== demoted.id)
    .map(({ id }) => id);
  await saveManagers(context.terminal.environment, managerIds);
}

/** Updates a node; returns false when `edit` changes nothing. */
export async function changeNode(
  context: Context,
  reference: string,
  edit: (spec: NodeSpec) => NodeSpec,
): Promise<boolean> {
  for (let attempt = 1; ; attempt++) {
    const node = await getNode(context, reference);
    const spec = edit(node.spec);
    if (spec === node.spec) return false;
    const isDemoted = node.spec.role === 'manager' && spec.role === 'worker';
    if (isDemoted && isRemote(context.host())) await preferOtherManagers(context, node);
    try {
      await context.control().updateNode({ reference: node.id, version: node.version, spec });
      return true;
    } catch (thrown) {
      // Retries after a conflict, which is usually caused by the managers updating the status of the node.
      const isConflict = hasCode(thrown, 'CONFLICT');
      if (!isConflict || attempt === MAX_ATTEMPTS) throw thrown;
    }
  }
}

function mergeLabels(existing: Labels, added: Labels, removed: readonly string[]): Labels {
  const remaining = Object.entries(existing).filter(([key]) => !removed.includes(key));
  return { ...Object.fromEntries(remaining), ...added };
}

/** Applies the flags of `node update` to a specification. Throws UsageError. */
export function applyNodeFlags(spec: NodeSpec, flags: Flags): NodeSpec {
  const requested: NodeAvailability | undefined = wordFlag(flags, 'availability', [
    'active',
    'pause',
    'drain',
  ]);
  const role: NodeRole | undefined = wordFlag(flags, 'role', ['worker', 'manager']);
  const availability = requested ?? spec.availability;
  const deadlineMs = durationFlag(flags, 'deadline');
  if (deadlineMs !== undefined && availability !== 'drain') {
    throw new UsageError('--deadline needs a drained node', 'add --availability drain');
  }
  // Setting --availability clears the deadline of an earlier drain.
  const drainDeadlineMs = deadlineMs ?? (requested === undefined ? spec.drainDeadlineMs : undefined);
  const { drainDeadlineMs: _, ...others } = spec;
  return {
    ...others,
    role: role ?? spec.role,
    availability,
    labels: mergeLabels(
      spec.labels,
      parseLabels('labelAdd', listFlag(flags, 'labelAdd')),
      listFlag(flags, 'labelRm'),
    ),
    ...(drainDeadlineMs === undefined ? {} : { drainDeadlineMs }),
  };
}

async function update(context: Context, reference: string, flags: Flags): Promise<void> {
  await changeNode(context, reference, (spec) => {
    const next = applyNodeFlags(spec, flags);
    if (flags.wait === true && next.availability !== 'drain') {
      throw new UsageError('--wait needs a drained node', 'add --availability drain');
    }
    return next;
  });
  context.terminal.writeOut(`${reference}\n`);
  if (flags.availability !== 'drain' && flags.wait !== true) return;
  const { id, drainUntilMs } = await getNode(context, reference);
  await warnOfDrain(context, id, drainUntilMs !== undefined);
  if (flags.wait === true) await awaitEmptyNode(context, id);
}

/** A node that is demoted can no longer demote others. */
async function withOwnNodeLast(context: Context, references: readonly string[]): Promise<readonly string[]> {
  const { nodeId } = await context.local().info({});
  const own: string[] = [];
  for (const reference of references) {
    const node = await context
      .control()
      .getNode({ reference })
      .catch(() => undefined);
    if (reference === 'self' || node?.id === nodeId) own.push(reference);
  }
  return [...references.filter((reference) => !own.includes(reference)), ...own];
}

async function setRole(context: Context, references: readonly string[], role: NodeRole): Promise<void> {
  const ordered =
    role === 'worker' && references.length > 1 ? await withOwnNodeLast(context, references) : references;
  await forEachReference(context, ordered, async (reference) => {
    const changed = await changeNode(context, reference, (spec) =>
      spec.role === role ? spec : { ...spec, role },
    );
    const done =
      role === 'manager'
        ? `Node ${reference} promoted to a manager in the swarm.`
        : `Manager ${reference} demoted in the swarm.`;
    context.terminal.writeOut(`${changed ? done : `Node ${reference} is already a ${role}.`}\n`);
  });
  await warnOfManagerCount(context);
}

export async function warnOfManagerCount(context: Context): Promise<void> {
  // Listing the nodes may fail, because this node may have just been demoted.
  const { nodes } = await context
    .control()
    .listNodes({})
    .catch(() => ({ nodes: [] }));
  const warning = managerCountWarning(nodes.filter(({ spec }) => spec.role === 'manager').length);
  if (warning !== undefined) context.terminal.writeError(`Warning: ${warning}\n`);
}

function addReadCommands(node: SkepCommand, context: Context): void {
  const inspectCommand = addInspectOptions(
    node.command('inspect').description('Display detailed information on nodes'),
  );
  inspectCommand
    .argument('<node|self...>')
    .option('--pretty', 'Print the information in a human friendly format');
  inspectCommand.action((references: string[], options: InspectOptions) =>
    inspect(context, references, options),
  );

  const tasks = addTaskListOptions(node.command('ps').description('List tasks running on nodes'));
  tasks.argument('[node...]');
  tasks.action(async (references: string[], options: TaskListOptions) => {
    const named = references.length === 0 ? ['self'] : references;
    const resolved = await Promise.all(named.map((reference) => resolveSelf(context, reference)));
    const find = (reference: string) => context.control().getNode({ reference });
    const nodeReferences = await idsOfKnown(context, resolved, find);
    // An empty list would select the tasks of all nodes.
    if (nodeReferences.length === 0) return;
    await printTasks(context, { serviceReferences: [], nodeReferences }, options);
  });
}

function addUpdateOptions(command: SkepCommand): SkepCommand {
  command
    .argument('<node>')
    .option('--availability <word>', 'Availability of the node: active, pause or drain')
    .option('--role <word>', 'Role of the node: worker or manager')
    .option(
      '--deadline <duration>',
      'Maximum duration of a drain, after which the remaining tasks are stopped regardless',
    );
  addListOption(command, '--label-add <key=value>', 'Add or replace a label');
  addListOption(command, '--label-rm <key>', 'Remove a label');
  return command;
}

function addPlan(node: SkepCommand, context: Context): void {
  const plan = node.command('plan').description('Show the effects of a change without making it');
  const updateCommand = planWith(
    addUpdateOptions(plan.command('update').description('Plan the update of a node')),
  );
  updateCommand.action(async (reference: string, flags: Flags) => {
    const { id, version, spec: before } = await getNode(context, reference);
    const spec = applyNodeFlags(before, flags);
    const request = { updateNode: { reference: id, version, spec } };
    await printPlans(context, [{ request, before, after: () => spec }], flags);
  });
}

export function addManageCommands(node: SkepCommand, context: Context): void {
  addReadCommands(node, context);
  const updateCommand = addUpdateOptions(node.command('update').description('Change a node'));
  updateCommand.option('--wait', 'Wait until the drained node is empty, and show the remaining tasks');
  updateCommand.action((reference: string, flags: Flags) => update(context, reference, flags));

  addPlan(node, context);
  addLogs(node, context);

  for (const [name, role, description] of [
    ['promote', 'manager', 'Promote nodes to managers in the swarm'],
    ['demote', 'worker', 'Demote nodes from managers in the swarm'],
  ] as const) {
    const command = node.command(name).description(description).argument('<node...>');
    command.action((references: string[]) => setRole(context, references, role));
  }

  const removeCommand = node.command('rm').alias('remove').description('Remove nodes from the swarm');
  removeCommand.argument('<node...>').option('-f, --force', 'Force the removal of a node that is not down');
  actOnEach(removeCommand, context, async (reference, flags) =>
    printLost(
      context,
      reference,
      await context.control().removeNode({ reference, force: flags.force === true }),
    ),
  );
}

async function requireNoKeptTasks(context: Context, node: Node): Promise<void> {
  const names = await volumesKeepingTasks(context, node.id);
  if (names.length === 0) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `node ${nodeName(node)} is not empty: tasks stay with their volumes (${names.join(', ')})`,
    { help: 'move them with skep volume move VOLUME --to NODE, or stop the tasks with --deadline 1s' },
  );
}

/** Returns the progress of a drain. Throws when the drain was canceled or the node is down. */
async function checkDrain(context: Context, nodeId: string): Promise<OperationState> {
  const control = context.control();
  const node = await control.getNode({ reference: nodeId });
  const name = nodeName(node);
  if (node.spec.availability !== 'drain') {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `the availability of node ${name} changed to ${node.spec.availability}`,
    );
  }
  const nodeFilter = { serviceReferences: [], nodeReferences: [nodeId], desiredRunning: false };
  const remaining = remainingTasks((await control.listTasks(nodeFilter)).tasks);
  if (remaining.length === 0) return { line: 'the node is empty', isDone: true };
  if (node.status.state === 'down') {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `node ${name} is down: cannot tell when its tasks have stopped`,
    );
  }
  const isLeaving = (task: Task) => task.desiredState !== 'RUNNING' || task.status.error === undefined;
  if (node.drainUntilMs === undefined && !remaining.some(isLeaving)) await requireNoKeptTasks(context, node);
  const serviceReferences = [...new Set(remaining.map(({ serviceId }) => serviceId))];
  const all = await control
    .listTasks({ serviceReferences, nodeReferences: [], desiredRunning: true })
    .catch((thrown: unknown) => {
      // One of the services was removed meanwhile.
      if (hasCode(thrown, 'NOT_FOUND')) return { tasks: [] };
      throw thrown;
    });
  return { line: drainLine(name, remaining, all.tasks), isDone: false };
}

/** Returns false after Ctrl-C, when the node may still have tasks. */
export function awaitEmptyNode(context: Context, nodeId: string): Promise<boolean> {
  return awaitDone(context, { name: 'drain', check: () => checkDrain(context, nodeId) });
}

const MAX_NAMED = 5;

function remainingTasks(tasks: readonly Task[]): readonly Task[] {
  return tasks.filter(({ status }) => hasReached(status.state, 'ASSIGNED') && !isTerminal(status.state));
}

/** Returns the remaining tasks of a drained node in one line; `all` are the tasks of the same services on any node. */
export function drainLine(nodeName: string, remaining: readonly Task[], all: readonly Task[]): string {
  const count = remaining.length === 1 ? '1 task' : `${remaining.length} tasks`;
  const named = remaining.slice(0, MAX_NAMED).map((task) => `${slotName(task)} (${reasonOf(task, all)})`);
  const more = remaining.length > MAX_NAMED ? [`and ${remaining.length - MAX_NAMED} more`] : [];
  return `${nodeName} still has ${count}: ${[...named, ...more].join(', ')}`;
}

function slotName({ serviceName, slot }: Task): string {
  return slot > 0 ? `${serviceName}.${slot}` : serviceName;
}

/** Returns why a task is still on the drained node. */
function reasonOf(task: Task, all: readonly Task[]): string {
  if (hasReached(task.desiredState, 'COMPLETE')) return 'stopping';
  if (task.status.waitsFor !== undefined) return task.status.message;
  const next = all.find(
    (other) =>
      other.serviceId === task.serviceId &&
      other.slot === task.slot &&
      other.createdAtMs > task.createdAtMs &&
      !hasReached(other.desiredState, 'COMPLETE'),
  );
  if (next === undefined || task.slot === 0) return 'waiting for other tasks';
  const { error, message, state, waitsFor } = next.status;
  if (waitsFor !== undefined) return message;
  return error || `its replacement is ${state.toLowerCase()}`;
}
