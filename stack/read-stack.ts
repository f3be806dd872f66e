import { parseBeforeTimeout } from '../lib/backups/before-command.ts';
import { formatDestination, parseDestination } from '../lib/backups/destination.ts';
import { KEEP_ALL, parseRetention } from '../lib/backups/retention.ts';
import type { BackupSpec, VolumeReplicas } from '../lib/domain/objects.ts';
import { invalidArgument, SkepError } from '../lib/errors.ts';
import { ownEntry } from '../lib/same-data.ts';
import { requireSchedule } from '../lib/schedules/cron.ts';
import { parseReplicas, validReplicas } from '../lib/services/replicated-volumes.ts';
import { namingOf } from '../lib/services/task-volumes.ts';
import { requireName } from '../lib/text/names.ts';
import { quote } from '../lib/text/requirements.ts';
import { parseDurationMs } from '../lib/text/units.ts';
import { type ComposedStack, type ComposeRequest, composeStack } from './compose/compose-stack.ts';
import { readVariableFiles } from './compose/load-file.ts';
import { resolveFrom } from './compose/paths.ts';
import { type Contents, createSources, type Sources, type WantedFile } from './compose/sources.ts';
import { desiredBuild, inOrderOfBuilds } from './desired/build.ts';
import { withoutCycles } from './desired/dependencies.ts';
import { desiredFiles } from './desired/files.ts';
import { attempt } from './desired/key-handlers.ts';
import { desiredNetworks } from './desired/networks.ts';
import type { DesiredBuild, DesiredService, DesiredStack } from './desired/objects.ts';
import type { DesiredProject } from './desired/project-objects.ts';
import { desiredProject } from './desired/project-service.ts';
import { clusterName, type Scope } from './desired/scope.ts';
import { desiredService } from './desired/service.ts';
import { createFindings, type Finding, type Findings } from './text/findings.ts';
import { entriesOf, isTrue, textOf, type Value, valueAt } from './text/tree.ts';

export interface StackAnswer<Result> {
  /** Files that the caller must read before it calls again with their contents. Empty when no file is missing. */
  readonly wanted: readonly WantedFile[];
  /** Warnings and errors sorted by position; only complete when no file is wanted. */
  readonly findings: readonly Finding[];
  /** Undefined after an error. */
  readonly result: Result | undefined;
}

function read<Result>(
  contents: Contents,
  make: (sources: Sources, findings: Findings) => Result | undefined,
): StackAnswer<Result> {
  const findings = createFindings();
  const sources = createSources(contents, findings);
  const result = make(sources, findings);
  const wanted = sources.wanted();
  const isComplete = wanted.length === 0 && findings.errorCount() === 0;
  return { wanted, findings: findings.list(), result: isComplete ? result : undefined };
}

/**
 * Reads the variables in `.env` or the given files, with lower priority than the environment. They may set the
 * project's files and name.
 */
export function readVariables(
  { environment, environmentFiles, folder, home }: Omit<ComposeRequest, 'files'>,
  contents: Contents,
): StackAnswer<ComposeRequest['environment']> {
  return read(contents, (sources, findings) => {
    const paths = (environmentFiles ?? ['.env']).map((name) => resolveFrom(folder, home, name));
    const lookUp = (name: string) => ownEntry(environment, name);
    const place = { file: environmentFiles?.[0] ?? '.env', line: 1, column: 1 };
    const context = { sources, findings, lookUp, root: folder };
    const found = readVariableFiles(paths, place, context, environmentFiles === undefined);
    return { ...Object.fromEntries(found), ...environment };
  });
}

/** Merges the files of a stack. */
export function readComposed(request: ComposeRequest, contents: Contents): StackAnswer<ComposedStack> {
  return read(contents, (sources, findings) => composeStack(request, sources, findings));
}

/** Merges the files and returns the result of `make`. */
function readScope<Desired>(
  name: string,
  request: ComposeRequest,
  contents: Contents,
  make: (scope: Scope) => Desired,
): StackAnswer<Desired> {
  return read(contents, (sources, findings) => {
    const composed = composeStack(request, sources, findings);
    return composed && make({ stack: name, ...composed, findings });
  });
}

function desiredServices(scope: Scope): readonly DesiredService[] {
  const services = valueAt(scope.content, 'services');
  const entries = services?.kind === 'mapping' ? [...services.entries] : [];
  return withoutCycles(
    entries.flatMap(([key, entry]) => desiredService(scope, key, entry) ?? []),
    scope.findings,
  );
}

/** Returns the builds sorted by dependency. */
function desiredBuilds(scope: Scope, request: ComposeRequest, contents: Contents): readonly DesiredBuild[] {
  const services = entriesOf(valueAt(scope.content, 'services'));
  const builds = services.flatMap(([key, service]) =>
    service.kind === 'mapping' ? (desiredBuild(scope, key, service) ?? []) : [],
  );
  const stackFiles = [...contents.keys()];
  const environmentFiles = request.environmentFiles?.map((name) =>
    resolveFrom(request.folder, request.home, name),
  );
  return inOrderOfBuilds(builds, scope).map((build) => ({
    ...build,
    stackFiles,
    ...(environmentFiles && { environmentFiles }),
  }));
}

function desiredRollback({ content, findings }: Scope): Pick<DesiredStack, 'rollbackOnFailure'> {
  const value = valueAt(content, 'x-rollback-on-failure');
  if (isTrue(value)) return { rollbackOnFailure: {} };
  const timeoutMs = parseDurationMs(textOf(value) ?? '');
  if (value === undefined || timeoutMs === undefined) return {};
  if (timeoutMs === 0)
    findings.error(
      value.place,
      'x-rollback-on-failure leaves no time for a deploy',
      'use true, or a duration such as 30m',
    );
  return { rollbackOnFailure: { timeoutMs } };
}

/** Reads the files of a stack as the objects of a cluster. */
export function readStack(
  name: string,
  request: ComposeRequest,
  contents: Contents,
): StackAnswer<DesiredStack> {
  return readScope(name, request, contents, (scope) => {
    const { content, findings } = scope;
    attempt(content.place, 'the stack', findings, () => requireName('stack', name));
    const models = content.entries.get('models');
    if (models !== undefined)
      findings.warn(models.keyPlace, 'models are not supported in a swarm', 'run them as services');
    return {
      name,
      services: desiredServices(scope),
      builds: desiredBuilds(scope, request, contents),
      ...desiredNetworks(scope),
      secrets: desiredFiles(scope, 'secrets'),
      configs: desiredFiles(scope, 'configs'),
      backups: desiredBackups(scope),
      replicas: desiredReplicas(scope),
      ...desiredRollback(scope),
    };
  });
}

/**
 * Merges the files of a stack, and checks them as a deploy does. The content of secrets and configs is not read,
 * because the machine that checks the files often does not have it.
 */
export function readChecked(request: ComposeRequest, contents: Contents): StackAnswer<ComposedStack> {
  return readScope('stack', request, contents, (scope) => {
    desiredServices(scope);
    desiredBuilds(scope, request, contents);
    desiredNetworks(scope);
    desiredBackups(scope);
    desiredRollback(scope);
    return { content: scope.content, project: scope.project };
  });
}

/** Reads the files of a project as the containers of one node and their dependencies. */
export function readProject(
  name: string,
  request: ComposeRequest,
  contents: Contents,
): StackAnswer<DesiredProject> {
  return readScope(name, { ...request, isOneNode: true }, contents, (scope) => {
    const nodeScope: Scope = { ...scope, isOneNode: true };
    return { ...desiredProject(nodeScope), builds: desiredBuilds(nodeScope, request, contents) };
  });
}

export const BACKUP_KEYS = [
  'to',
  'schedule',
  'time-zone',
  'keep',
  'before',
  'before-service',
  'before-timeout',
  'pause',
  'stop',
  'secret',
];

/** Reads `x-backup:` of a volume; undefined, with an error, when it is invalid. */
function backupOf(scope: Scope, key: string, volume: Value, backup: Value): BackupSpec | undefined {
  const { findings } = scope;
  const path = `volumes.${key}.x-backup`;
  const unknown = entriesOf(backup).find(([name]) => !BACKUP_KEYS.includes(name));
  if (unknown !== undefined) {
    const [name, value] = unknown;
    findings.error(value.place, `${path}: unknown key ${quote(name)}`, `use ${BACKUP_KEYS.join(', ')}`);
    return undefined;
  }
  const text = (name: string): string => textOf(valueAt(backup, name)) ?? '';
  const read = <Result>(name: string, parse: (text: string) => Result): Result | undefined => {
    try {
      return parse(text(name));
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      const { place } = valueAt(backup, name) ?? backup;
      findings.error(place, `${path}.${name}: ${thrown.message}`, thrown.help);
      return undefined;
    }
  };
  const timeZone = text('time-zone') || 'UTC';
  const [isPaused, isStopped] = ['pause', 'stop'].map((name) => isTrue(valueAt(backup, name)));
  if (isPaused && isStopped) findings.error(backup.place, `${path}: choose either pause or stop`);
  const to = read('to', (address) => formatDestination(parseDestination(address)));
  const keep = read('keep', (numbers) => (numbers === '' ? KEEP_ALL : parseRetention(numbers)));
  // The time does not matter here: the check only rejects a schedule that is invalid or never due.
  const schedule = read('schedule', (cron) => {
    if (cron !== '') requireSchedule({ cron, timeZone, name: key }, 0);
    return cron;
  });
  const beforeTimeoutMs = read('before-timeout', (limit) =>
    limit === '' ? undefined : parseBeforeTimeout(limit),
  );
  if (to === undefined || keep === undefined || schedule === undefined) return undefined;
  let during: BackupSpec['during'] = 'run';
  if (isPaused) during = 'pause';
  else if (isStopped) during = 'stop';
  const secret = text('secret');
  const file = valueAt(scope.content, 'secrets', secret);
  const service = text('before-service');
  const isOfStack = valueAt(scope.content, 'services', service) !== undefined;
  return {
    volume: clusterName(scope.stack, key, volume),
    to,
    schedule,
    timeZone,
    keep,
    before: text('before'),
    ...(service === '' ? {} : { beforeService: isOfStack ? `${scope.stack}_${service}` : service }),
    ...(beforeTimeoutMs === undefined ? {} : { beforeTimeoutMs }),
    during,
    secret: file === undefined ? secret : clusterName(scope.stack, secret, file),
  };
}

function desiredBackups(scope: Scope): readonly BackupSpec[] {
  return entriesOf(valueAt(scope.content, 'volumes')).flatMap(([key, volume]) => {
    const backup = valueAt(volume, 'x-backup');
    return backup === undefined ? [] : (backupOf(scope, key, volume, backup) ?? []);
  });
}

const REPLICA_KEYS = ['copies', 'size'];

/** Reads `x-replicas:` of a volume. Throws INVALID_ARGUMENT. */
function replicasOf(name: string, settings: Value): VolumeReplicas {
  const help = 'write x-replicas: {copies: 2, size: 20g}';
  const unknown = entriesOf(settings).find(
    ([key, value]) => !REPLICA_KEYS.includes(key) || textOf(value) === undefined,
  );
  if (unknown !== undefined) throw invalidArgument(`invalid key ${quote(unknown[0])}`, { help });
  if (entriesOf(settings).length === 0) throw invalidArgument('it has no size', { help });
  if (namingOf(name) !== 'plain') {
    throw invalidArgument('a name with a template stands for several volumes', {
      help: 'replicate each with skep volume replicate',
    });
  }
  const replicas = parseReplicas(textOf(valueAt(settings, 'copies')), textOf(valueAt(settings, 'size')));
  return replicas.copies === 1 ? replicas : validReplicas(name, replicas);
}

function desiredReplicas({ stack, content, findings }: Scope): DesiredStack['replicas'] {
  return entriesOf(valueAt(content, 'volumes')).flatMap(([key, volume]) => {
    const settings = valueAt(volume, 'x-replicas');
    if (settings === undefined) return [];
    const name = clusterName(stack, key, volume);
    try {
      return { name, ...replicasOf(name, settings) };
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      findings.error(settings.place, `volumes.${key}.x-replicas: ${thrown.message}`, thrown.help);
      return [];
    }
  });
}
