import type { Service } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { nearestWord } from '../../../lib/text/user-text.ts';
import type { StackSummary } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Column, formatList } from '../../format/list.ts';
import type { SkepCommand } from '../../usage.ts';
import { addListOptions, type ListOptions } from '../options.ts';
import { addTaskListOptions, printTasks, type TaskListOptions } from '../service/inspect.ts';
import { printServices } from '../service/list.ts';

const COLUMNS: readonly Column<StackSummary>[] = [
  { title: 'NAME', field: 'Name', cell: ({ name }) => name },
  { title: 'SERVICES', field: 'Services', cell: ({ services }) => String(services) },
];

async function list(context: Context, options: ListOptions): Promise<void> {
  const { stacks } = await context.control().listStacks({});
  context.terminal.writeOut(formatList(COLUMNS, stacks, options, ({ name }) => name));
}

async function listTasks(context: Context, stack: string, options: TaskListOptions): Promise<void> {
  const serviceReferences = (await servicesOf(context, stack)).map(({ id }) => id);
  await printTasks(context, { serviceReferences, nodeReferences: [] }, options);
}

export function addReadCommands(parent: SkepCommand, context: Context): void {
  const listCommand = parent.command('ls').alias('list').description('List stacks');
  listCommand.option(
    '--format <template>',
    'Format output as table, json, or with a Go template such as {{.Name}}',
  );
  listCommand.action((options: ListOptions) => list(context, options));

  const tasks = addTaskListOptions(parent.command('ps').description('List the tasks in the stack'));
  tasks.argument('<stack>');
  tasks.action((stack: string, options: TaskListOptions) => listTasks(context, stack, options));

  const services = addListOptions(parent.command('services').description('List the services in the stack'));
  services.argument('<stack>');
  services.action((stack: string, options: ListOptions) =>
    printServices(context, options, (service) => stackOf(service) === stack),
  );
}

/** Throws NOT_FOUND when the stack has no services. */
export async function servicesOf(context: Context, stack: string): Promise<readonly Service[]> {
  const { services } = await context.control().listServices({});
  const stackServices = services.filter((service) => stackOf(service) === stack);
  if (stackServices.length > 0) return stackServices;
  throw new SkepError('NOT_FOUND', `nothing found in stack: ${stack}`, {
    help: 'list the stacks with skep stack ls',
  });
}

/** Selects services of a stack by short or full name. Returns all services when `names` is empty. */
export function namedServices(
  stack: string,
  services: readonly Service[],
  names: readonly string[],
): readonly Service[] {
  if (names.length === 0) return services;
  return names.map((name) => {
    const found = services.find(({ spec }) =>
      [name, `${stack}_${name}`].some((candidate) => isSameName(candidate, spec.name)),
    );
    if (found !== undefined) return found;
    const known = services.map(({ spec }) => spec.name.replace(`${stack}_`, ''));
    const suggestion = nearestWord(name, known);
    const help =
      suggestion === null
        ? `available services: ${known.slice(0, 10).join(', ')}`
        : `did you mean ${suggestion}?`;
    throw new SkepError('NOT_FOUND', `no such service in the stack ${stack}: ${name}`, { help });
  });
}
