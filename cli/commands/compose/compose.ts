import { basename, dirname, resolve } from 'node:path';
import { containerStatus } from '../../../docker-api/containers/container-summary.ts';
import { hasCode, notFound } from '../../../lib/errors.ts';
import { formatPorts, portsOfBothFamilies } from '../../../lib/network/ports.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import { formatAgo } from '../../../lib/text/units.ts';
import { pathExists } from '../../../platform/files.ts';
import type { LocalContainerMessage } from '../../../proto/messages.ts';
import { type ComposeRequest, formatStack } from '../../../stack/compose/compose-stack.ts';
import type { DesiredProject } from '../../../stack/desired/project-objects.ts';
import { readComposed, readProject, readVariables } from '../../../stack/read-stack.ts';
import { textOf, valueAt } from '../../../stack/text/tree.ts';
import { type Context, NO_TIMEOUT } from '../../context.ts';
import { type Flags, integerFlag, listFlag, textFlag } from '../../flag-values.ts';
import { type Column, formatList } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { addProgramOptions, execIn } from '../container/exec.ts';
import { programFailureExitCode } from '../container/exit-codes.ts';
import {
  addListOption,
  addLogOptions,
  addUnsupportedOptions,
  type ListOptions,
  type LogFlags,
  logOptions,
} from '../options.ts';
import { buildImages } from '../stack/build-images.ts';
import { COMPOSE_FILE_NAMES, readStackFiles } from '../stack/read-files.ts';
import { REMOVE_TIMEOUT_MS } from '../volume/volume.ts';
import { containersOf, existingContainer, inStopOrder, stopAndRemove } from './containers.ts';
import { containersToRestart, containersToStart, LABELS, projectName, stopOrder } from './core/plan-up.ts';
import { printLogs } from './logs.ts';
import { buildsOf, removeOrphans, up } from './up.ts';

/** Combines the flags of `skep compose` with those of a subcommand. */
type MergeFlags = (flags: Flags) => Flags;

function columns(nowMs: number): readonly Column<LocalContainerMessage>[] {
  return [
    { title: 'NAME', field: 'Name', cell: ({ name }) => name },
    { title: 'IMAGE', field: 'Image', cell: ({ spec }) => spec.container.image },
    { title: 'SERVICE', field: 'Service', cell: ({ spec }) => spec.container.labels[LABELS.service] ?? '' },
    { title: 'CREATED', field: 'Created', cell: ({ createdAtMs }) => formatAgo(createdAtMs, nowMs) },
    { title: 'STATUS', field: 'Status', cell: (container) => containerStatus(container, nowMs) },
    { title: 'PORTS', field: 'Ports', cell: (container) => formatPorts(portsOfBothFamilies(container)) },
  ];
}

function addUp(compose: SkepCommand, context: Context, mergeFlags: MergeFlags): void {
  const command = compose
    .command('up')
    .description('Create and start containers, and recreate those whose configuration changed');
  command
    .argument('[service...]', 'start only these services and their dependencies')
    .option('-d, --detach', 'Detached mode: run containers in the background')
    .option('--build', 'Build images before starting containers')
    .option('--no-build', 'Do not build images, even when they are missing')
    .option('--force-recreate', 'Recreate containers even if nothing changed')
    .option('--no-recreate', 'Do not recreate existing containers')
    .option(
      '-V, --renew-anon-volumes',
      'Recreate containers with new anonymous volumes instead of the previous ones',
    )
    .option('--no-start', 'Do not start the containers')
    .option('--no-deps', 'Do not start linked services')
    .option('--remove-orphans', 'Remove containers for services not defined in the Compose file')
    .option('--pull <word>', 'Pull images before running: missing, always or never')
    .option('--quiet-build', 'Hide the build output')
    .option('--wait', 'Wait for services to be running or healthy; implies detached mode')
    .option('--wait-timeout <seconds>', 'Maximum duration to wait');
  addListOption(command, '--scale <service=count>', 'Number of containers for a service: SERVICE=COUNT');
  command.action(async (names: string[], flags: Flags) =>
    up(context, await openProject(context, mergeFlags(flags)), names, flags),
  );
  addUnsupportedOptions(command, ['abort-on-container-exit', 'exit-code-from', 'attach', 'watch']);
}

function addDown(compose: SkepCommand, context: Context, mergeFlags: MergeFlags): void {
  compose
    .command('down')
    .description('Stop and remove containers and networks')
    .option('-v, --volumes', 'Remove named and anonymous volumes too')
    .option('--remove-orphans', 'Remove containers for services not defined in the Compose file')
    .option('-t, --timeout <seconds>', 'Time to wait before killing a container')
    .action((flags: Flags) => down(context, mergeFlags(flags)));
}

function addReadCommands(compose: SkepCommand, context: Context, mergeFlags: MergeFlags): void {
  compose
    .command('ps')
    .description('List containers')
    .argument('[service...]', 'only these services')
    .option('-a, --all', 'Show all containers, not only running ones')
    .option('-q, --quiet', 'Only display IDs')
    .option('--format <template>', 'Format output as table, json, or with a Go template such as {{.Name}}')
    .action(async (names: string[], flags: Flags & ListOptions) => {
      const all = await containersOf(context, await projectNameOf(context, mergeFlags(flags)), names);
      const shown =
        flags.all === true ? all : all.filter((container) => existingContainer(container).isRunning);
      context.terminal.writeOut(formatList(columns(context.terminal.nowMs()), shown, flags, ({ id }) => id));
    });
  const logs = compose
    .command('logs')
    .description('View output from containers')
    .argument('[service...]', 'only these services')
    .option('--no-log-prefix', 'Do not print the names of containers');
  addLogOptions(logs, {
    tail: 'Number of lines from the end of each log, or all',
    until: 'Show logs before a timestamp or relative time',
  });
  logs.action(async (names: string[], flags: Flags & LogFlags) => {
    const choices = logOptions(flags, context.terminal.nowMs());
    const containers = await containersOf(context, await projectNameOf(context, mergeFlags(flags)), names);
    const lineFormat = { isPrefixed: flags.logPrefix !== false, withTime: flags.timestamps === true };
    await printLogs(context, containers, choices, lineFormat);
  });
  compose
    .command('config')
    .description('Print the merged Compose file with variables replaced')
    .option('-q, --quiet', 'Only check the files')
    .action(async (flags: Flags & { readonly quiet?: boolean }) => {
      const text = await formatProject(context, mergeFlags(flags));
      if (flags.quiet !== true) context.terminal.writeOut(text);
    });
}

function addLifecycle(compose: SkepCommand, context: Context, mergeFlags: MergeFlags): void {
  const existing = async (names: readonly string[], flags: Flags) =>
    (await containersOf(context, await projectNameOf(context, mergeFlags(flags)), names)).map(
      existingContainer,
    );
  const command = (name: string, description: string) =>
    compose.command(name).description(description).argument('[service...]', 'only these services');
  const timeout = ['-t, --timeout <seconds>', 'Time to wait before killing a container'] as const;
  command('stop', 'Stop services')
    .option(...timeout)
    .action(async (names: string[], flags: Flags) => {
      const running = (await existing(names, flags)).filter(({ isRunning }) => isRunning);
      await inStopOrder(context, running, 'Stopped', ({ id }) =>
        context.containers().stop({ ...graceOf(flags), reference: id }, NO_TIMEOUT),
      );
    });
  const inStartOrder = async (names: readonly string[], flags: Flags, select: typeof containersToStart) => {
    const project = await projectNameOf(context, mergeFlags(flags));
    // Throws for an unknown name.
    await containersOf(context, project, names);
    const all = (await containersOf(context, project)).map(existingContainer);
    return stopOrder(select(all, names)).toReversed().flat();
  };
  command('start', 'Start services').action(async (names: string[], flags: Flags) => {
    for (const { id, name, isRunning } of await inStartOrder(names, flags, containersToStart)) {
      if (isRunning) continue;
      await context.containers().start({ reference: id }, NO_TIMEOUT);
      context.terminal.writeError(`Container ${name}  Started\n`);
    }
  });
  command('restart', 'Restart service containers')
    .option(...timeout)
    .action(async (names: string[], flags: Flags) => {
      for (const { id, name } of await inStartOrder(names, flags, containersToRestart)) {
        await context.containers().restart({ ...graceOf(flags), reference: id }, NO_TIMEOUT);
        context.terminal.writeError(`Container ${name}  Restarted\n`);
      }
    });
}

function addBuild(compose: SkepCommand, context: Context, mergeFlags: MergeFlags): void {
  compose
    .command('build')
    .description('Build images of services')
    .argument('[service...]', 'only these services')
    .option('--no-cache', 'Do not use cache when building the image')
    .option('--pull', 'Always attempt to pull a newer version of the image')
    .option('-q, --quiet', 'Hide the build output')
    .action(async (names: string[], flags: Flags) => {
      const project = await openProject(context, mergeFlags(flags));
      const builds = names.length === 0 ? project.builds : buildsOf(project, names);
      await buildImages(context, builds, {
        isQuiet: flags.quiet === true,
        isUncached: flags.cache === false,
        pulls: flags.pull === true,
      });
    });
}

function addExec(compose: SkepCommand, context: Context, mergeFlags: MergeFlags): void {
  const command = compose.command('exec').description('Execute a command in a running container');
  command
    .argument('<service>')
    .argument('<command...>', 'command and its arguments')
    .option('-d, --detach', 'Detached mode: run the command in the background')
    .option('-T, --no-tty', 'Do not allocate a terminal');
  addProgramOptions(command);
  command.option('--index <number>', 'Index of the container if the service has several (default the first)');
  addListOption(command, '-e, --env <KEY=value>', 'Set environment variables');
  command.endFlagsAtOperand().failWith(programFailureExitCode);
  command.action(async (service: string, argv: string[], flags: Flags) => {
    const containers = await containersOf(context, await projectNameOf(context, mergeFlags(flags)), [
      service,
    ]);
    const number = integerFlag(flags, 'index');
    const chosen =
      number === undefined
        ? containers.find((container) => existingContainer(container).isRunning)
        : containers.find(({ spec }) => spec.container.labels[LABELS.number] === String(number));
    if (chosen === undefined && number !== undefined) {
      throw notFound(`service ${service} has no container with the index ${number}`, {
        help: 'list the containers with skep compose ps -a',
      });
    }
    const { inputIsTerminal, outputIsTerminal } = context.terminal;
    const tty = flags.tty !== false && inputIsTerminal && outputIsTerminal;
    const reference = (chosen ?? containers[0])?.id ?? service;
    await execIn(context, reference, argv, { ...flags, tty, interactive: true });
  });
}

export function addCompose(program: SkepCommand, context: Context): void {
  const compose = program
    .command('compose')
    .description('Run multi-container applications on this node, without a swarm');
  addListOption(
    compose,
    '-f, --file <file>',
    'Compose file; later files override earlier ones, - reads standard input',
  );
  compose.option(
    '-p, --project-name <name>',
    'Project name (default the name in the file, or its directory)',
  );
  addListOption(
    compose,
    '--env-file <file>',
    'Read variables from a file instead of the .env next to the first Compose file',
  );
  addListOption(compose, '--profile <name>', 'Enable a profile (* = all)');
  const mergeFlags: MergeFlags = (flags) => ({ ...flags, ...compose.opts<Flags>() });
  addUp(compose, context, mergeFlags);
  addDown(compose, context, mergeFlags);
  addReadCommands(compose, context, mergeFlags);
  addLifecycle(compose, context, mergeFlags);
  addBuild(compose, context, mergeFlags);
  addExec(compose, context, mergeFlags);
}

/** Returns the fields of a stop request: the default signal, and the grace period from `--timeout`. */
function graceOf(flags: Flags): { readonly signal: string; readonly graceMs?: number } {
  const seconds = integerFlag(flags, 'timeout');
  return { signal: '', ...(seconds === undefined ? {} : { graceMs: seconds < 0 ? -1 : seconds * 1_000 }) };
}

/** Returns the project name and the services in its files. With `--project-name`, `services` is undefined (all). */
async function scopeOf(
  context: Context,
  flags: Flags,
): Promise<{ readonly name: string; readonly services: readonly string[] | undefined }> {
  // With a project name, the files may no longer exist.
  if (textFlag(flags, 'projectName') !== undefined)
    return { name: await projectNameOf(context, flags), services: undefined };
  const { name, services } = await openProject(context, { ...flags, profile: ['*'] });
  return { name, services: services.map((service) => service.name) };
}

async function removeNetworks(context: Context, project: string): Promise<void> {
  const { networks } = await context.networks().list({});
  for (const { network } of networks) {
    if (ownEntry(network.spec.labels, LABELS.project) !== project) continue;
    try {
      await context.networks().remove({ reference: network.id });
      context.terminal.writeError(`Network ${network.spec.name}  Removed\n`);
    } catch (thrown) {
      if (!hasCode(thrown, 'FAILED_PRECONDITION')) throw thrown;
      context.terminal.writeError(`Warning: ${thrown.message}\n`);
    }
  }
}

async function removeVolumes(context: Context, project: string): Promise<void> {
  const { volumes } = await context.local().listVolumes({});
  for (const { name, labels, isNeeded } of volumes) {
    if (ownEntry(labels, LABELS.project) !== project) continue;
    if (isNeeded === true) {
      context.terminal.writeError(
        `Warning: volume ${name} is kept for a service; to remove it: skep volume rm ${name}\n`,
      );
      continue;
    }
    await context.local().removeVolume({ reference: name, force: false }, { timeoutMs: REMOVE_TIMEOUT_MS });
    context.terminal.writeError(`Volume ${name}  Removed\n`);
  }
}

async function down(context: Context, flags: Flags): Promise<void> {
  const { name, services } = await scopeOf(context, flags);
  const existing = (await containersOf(context, name)).map(existingContainer);
  const serviceContainers = existing.filter(({ service }) => services?.includes(service) !== false);
  const grace = graceOf(flags);
  await inStopOrder(context, serviceContainers, 'Removed', (container) =>
    stopAndRemove(context, container, { volumes: flags.volumes === true }, grace),
  );
  await removeOrphans(
    context,
    existing.filter((container) => !serviceContainers.includes(container)),
    flags,
  );
  await removeNetworks(context, name);
  if (flags.volumes === true) await removeVolumes(context, name);
}

/** Returns the default Compose file in the current directory or its nearest parent, and its override file if any. */
async function defaultFiles(): Promise<readonly string[]> {
  for (let folder = resolve('.'); ; folder = dirname(folder)) {
    for (const name of COMPOSE_FILE_NAMES) {
      const path = resolve(folder, name);
      if (!(await pathExists(path))) continue;
      for (const file of COMPOSE_FILE_NAMES) {
        const overridePath = resolve(folder, file.replace('.y', '.override.y'));
        if (await pathExists(overridePath)) return [path, overridePath];
      }
      return [path];
    }
    if (folder === dirname(folder)) return [];
  }
}

/** Returns the environment files to read instead of `.env`; undefined to read `.env`. */
function environmentFilesOf({ terminal }: Context, flags: Flags): readonly string[] | undefined {
  const named = listFlag(flags, 'envFile');
  if (named.length > 0) return named;
  const variable = wordsOf(ownEntry(terminal.environment, 'COMPOSE_ENV_FILES'), ',');
  if (variable.length > 0) return variable;
  const isDisabled = /^(?:1|t|true)$/i.test(ownEntry(terminal.environment, 'COMPOSE_DISABLE_ENV_FILE') ?? '');
  return isDisabled ? [] : undefined;
}

function wordsOf(text: string | undefined, separator: string): readonly string[] {
  return (text ?? '').split(separator).filter((word) => word !== '');
}

async function baseRequestOf(context: Context, flags: Flags): Promise<Omit<ComposeRequest, 'files'>> {
  const { environment } = context.terminal;
  const environmentFiles = environmentFilesOf(context, flags);
  const profiles = listFlag(flags, 'profile');
  const request = {
    folder: resolve('.'),
    environment,
    ...(environment.HOME === undefined ? {} : { home: environment.HOME }),
    ...(environmentFiles === undefined ? {} : { environmentFiles }),
    ...(profiles.length === 0 ? {} : { profiles }),
  };
  return {
    ...request,
    environment: await readStackFiles(context, (contents) => readVariables(request, contents)),
  };
}

/** Returns the Compose files: from `--file`, COMPOSE_FILE or the defaults. Throws UsageError if there are none. */
async function filesOf(flags: Flags, environment: ComposeRequest['environment']): Promise<readonly string[]> {
  const named = listFlag(flags, 'file');
  const separator = ownEntry(environment, 'COMPOSE_PATH_SEPARATOR') || ':';
  const paths = named.length > 0 ? named : wordsOf(ownEntry(environment, 'COMPOSE_FILE'), separator);
  const files = paths.length > 0 ? paths : await defaultFiles();
  if (files.length > 0) return files;
  throw new UsageError(
    'no Compose file found in this directory or its parents',
    'specify a file: skep compose -f FILE …',
  );
}

function requestedName(flags: Flags, environment: ComposeRequest['environment']): string | undefined {
  const name = textFlag(flags, 'projectName') ?? ownEntry(environment, 'COMPOSE_PROJECT_NAME');
  if (name === undefined || name === '') return undefined;
  if (projectName(name) === name) return name;
  throw new UsageError(`invalid project name ${name}`, `use lowercase letters: ${projectName(name)}`);
}

/**
 * Returns the project name, and the request for reading the files, in which COMPOSE_PROJECT_NAME is set to that name.
 */
async function namedRequest(
  context: Context,
  flags: Flags,
): Promise<{ readonly name: string; readonly request: ComposeRequest }> {
  const settings = await baseRequestOf(context, flags);
  const request: ComposeRequest = { ...settings, files: await filesOf(flags, settings.environment) };
  const chosenName = requestedName(flags, settings.environment);
  const [first = '-'] = request.files;
  const folder = projectName(basename(first === '-' ? request.folder : dirname(resolve(first)))) || 'default';
  const named = (name: string) => {
    const environment = { ...request.environment, COMPOSE_PROJECT_NAME: name };
    return { name, request: { ...request, environment, isOneNode: true } };
  };
  if (chosenName !== undefined || first === '-') return named(chosenName ?? folder);
  // This first pass only looks for the name. Warnings are dropped, because the second pass prints them.
  const { content } = await readStackFiles(context, (contents) => {
    const answer = readComposed(named(folder).request, contents);
    return { ...answer, findings: answer.findings.filter(({ severity }) => severity === 'error') };
  });
  const nameInFile = textOf(valueAt(content, 'name'));
  return named(nameInFile === undefined ? folder : projectName(nameInFile));
}

/** Reads the project from its Compose files. Throws INVALID_ARGUMENT when they have errors. */
async function openProject(context: Context, flags: Flags): Promise<DesiredProject> {
  const { name, request } = await namedRequest(context, flags);
  return readStackFiles(context, (contents) => readProject(name, request, contents));
}

/** Returns the project name. With `--project-name`, the Compose files do not need to exist. */
async function projectNameOf(context: Context, flags: Flags): Promise<string> {
  const { environment } = textFlag(flags, 'projectName')
    ? context.terminal
    : await baseRequestOf(context, flags);
  return requestedName(flags, environment) ?? (await namedRequest(context, flags)).name;
}

async function formatProject(context: Context, flags: Flags): Promise<string> {
  const { name, request } = await namedRequest(context, flags);
  const stack = await readStackFiles(context, (contents) => readComposed(request, contents));
  const text = formatStack(stack);
  return text.startsWith('name:') ? text : `name: ${name}\n${text}`;
}
