import { serviceJson } from '../../../docker-api/swarm/service-json.ts';
import { isSilent, nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Service } from '../../../lib/domain/objects.ts';
import type { TemplateObject } from '../../../lib/go-template/values.ts';
import { scheduleSentence } from '../../../lib/schedules/run-text.ts';
import { withCurrentAccess } from '../../../lib/services/port-restrictions.ts';
import { isReleasing, releaseText } from '../../../lib/services/release.ts';
import { formatScaling } from '../../../lib/specification/autoscale-text.ts';
import { formatAgo } from '../../../lib/text/units.ts';
import type { Context } from '../../context.ts';
import { inspected } from '../../format/inspection/docker-objects.ts';
import { filterRows, formatInspection, formatList, isTable } from '../../format/list.ts';
import { formatRevisions } from '../../format/service-list.ts';
import {
  arrangeTasks,
  cutReasons,
  RAW_TASK,
  taskColumns,
  taskFilters,
  webProblemLines,
} from '../../format/task-list.ts';
import type { SkepCommand } from '../../usage.ts';
import { actOnEach, forEachReference, idsOfKnown } from '../each.ts';
import { addInspectOptions, addListOptions, type InspectOptions, type ListOptions } from '../options.ts';
import { reportFailedCommands } from './deploy-output.ts';

export interface TaskListOptions extends ListOptions {
  readonly trunc: boolean;
  readonly resolve: boolean;
}

export async function printTasks(
  context: Context,
  selection: { readonly serviceReferences: readonly string[]; readonly nodeReferences: readonly string[] },
  options: TaskListOptions,
): Promise<void> {
  const control = context.control();
  const [{ tasks }, { nodes }] = await Promise.all([
    control.listTasks({ ...selection, desiredRunning: false }),
    control.listNodes({}),
  ]);
  const names = new Map(nodes.map((node) => [node.id, nodeName(node)]));
  const silent = new Map(nodes.filter(isSilent).map(({ id, status }) => [id, status.state]));
  const hasHostPorts = tasks.some(({ ports }) => ports.some(({ publishMode }) => publishMode === 'host'));
  const services = hasHostPorts ? (await control.listServices({})).services : [];
  const endpoints = new Map(services.map(({ id, endpoint }) => [id, endpoint]));
  const earlier = new Set(
    nodes.flatMap(({ id, description }) =>
      description && !nodeHas({ description }, 'privatePorts') ? [id] : [],
    ),
  );
  const rows = arrangeTasks(
    tasks
      .map((task) => withCurrentAccess(task, endpoints.get(task.serviceId)?.ports ?? []))
      // A node of an earlier version serves no private port.
      .map((task) =>
        earlier.has(task.nodeId)
          ? { ...task, ports: task.ports.filter(({ access }) => access === undefined) }
          : task,
      ),
    (id) => (options.resolve ? (names.get(id) ?? id) : id),
    (id) => silent.get(id),
  );
  const matching = filterRows(rows, options.filter ?? [], taskFilters);
  const columns = taskColumns(context.terminal.nowMs(), !options.trunc);
  context.terminal.writeOut(formatList(columns, matching, options, ({ task }) => task.id, RAW_TASK));
  if (!isTable(options) || options.quiet === true) return;
  const notes = [...(options.trunc ? cutReasons(matching) : []), ...webProblemLines(nodes, tasks)];
  for (const line of notes) context.terminal.writeError(`${line}\n`);
}

/** Describes the last automatic change of the number of tasks. */
function scalingSentence({ spec, scaling }: Service, nowMs: number): string | undefined {
  if (scaling === undefined) return undefined;
  return `${spec.name} scaled ${formatAgo(scaling.changedAtMs, nowMs)} from ${formatScaling(scaling)}`;
}

/** Explains why two versions of a service are running. */
function releaseSentence(service: Service): string | undefined {
  return isReleasing(service) ? `${service.spec.name}: ${releaseText(service)}` : undefined;
}

export function addTaskListOptions(command: SkepCommand): SkepCommand {
  addListOptions(command);
  command.option('--no-trunc', 'Do not truncate output');
  command.option('--no-resolve', 'Do not map IDs to names');
  return command;
}

/** Returns a function that converts a service for `--format`. Networks are fetched for the prefix lengths of VIPs. */
async function serviceView(
  context: Context,
  services: readonly Service[],
  { format }: InspectOptions,
): Promise<(service: Service) => TemplateObject> {
  const needsNetworks =
    format !== undefined && services.some(({ endpoint }) => endpoint?.vips.length || endpoint?.ports.length);
  const { networks } = needsNetworks ? await context.control().listNetworks({}) : { networks: [] };
  const byId = new Map(networks.map((network) => [network.id, network]));
  return (service) => inspected('service', service, serviceJson(service, byId));
}

async function prettyText(services: readonly Service[], nowMs: number): Promise<string> {
  // Loaded here, so that `ps` starts without the table of settings.
  const { formatServicePretty } = await import('../../format/service-pretty.ts');
  return services.map((service) => formatServicePretty(service, nowMs)).join('\n');
}

async function inspect(
  context: Context,
  references: readonly string[],
  options: InspectOptions,
): Promise<void> {
  const services = await forEachReference(context, references, (reference) =>
    context.control().getService({ reference }),
  );
  const text =
    options.pretty === true
      ? await prettyText(services, context.terminal.nowMs())
      : formatInspection(services, options.format, await serviceView(context, services, options));
  context.terminal.writeOut(text);
}

export function addReadCommands(parent: SkepCommand, context: Context): void {
  const tasks = addTaskListOptions(parent.command('ps').description('List the tasks of services'));
  tasks.argument('<service...>');
  tasks.action(async (references: string[], options: TaskListOptions) => {
    const sentences: string[] = [];
    const services: Service[] = [];
    const find = async (reference: string) => {
      const service = await context.control().getService({ reference });
      const nowMs = context.terminal.nowMs();
      const summaries = [
        scheduleSentence(service, nowMs),
        scalingSentence(service, nowMs),
        releaseSentence(service),
      ];
      sentences.push(...summaries.filter((text) => text !== undefined));
      services.push(service);
      return service;
    };
    const serviceReferences = await idsOfKnown(context, references, find);
    // An empty list would select the tasks of all services.
    if (serviceReferences.length === 0) return;
    await printTasks(context, { serviceReferences, nodeReferences: [] }, options);
    if (!isTable(options) || options.quiet === true) return;
    // `idsOfKnown` does not call `find` for a single service. Errors are ignored, because the list is already printed.
    if (references.length === 1)
      for (const reference of references) await find(reference).catch(() => undefined);
    for (const sentence of sentences) context.terminal.writeError(`${sentence}\n`);
    await reportFailedCommands(context, services);
  });

  const inspectCommand = addInspectOptions(
    parent.command('inspect').description('Display detailed information on services'),
  );
  inspectCommand
    .argument('<service...>')
    .option('--pretty', 'Print the information in a human friendly format');
  inspectCommand.action((references: string[], options: InspectOptions) =>
    inspect(context, references, options),
  );

  const removeCommand = parent.command('rm').alias('remove').description('Remove services');
  actOnEach(removeCommand.argument('<service...>'), context, async (reference) => {
    const { warnings = [] } = await context.control().removeService({ reference });
    for (const warning of warnings) context.terminal.writeError(`Warning: ${warning}\n`);
  });
}

export function addHistory(parent: SkepCommand, context: Context): void {
  const history = parent.command('history').description('List the revisions of a service');
  history
    .argument('<service>')
    .option(
      '--format <template>',
      'Format output as table, json, or with a Go template such as {{.Revision}}',
    )
    .option('-q, --quiet', 'Only display revision numbers')
    .action(async (reference: string, options: ListOptions) => {
      const { revisions } = await context.control().listRevisions({ reference });
      context.terminal.writeOut(formatRevisions(revisions, options, context.terminal.nowMs()));
    });
}
