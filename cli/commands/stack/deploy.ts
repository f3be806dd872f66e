import { relative } from 'node:path';
import type { BuildRecord, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { DataDifference } from '../../../lib/same-data.ts';
import { DEPLOY_TIMEOUT_MS } from '../../../lib/services/deploys.ts';
import { shownDifferences } from '../../../lib/services/shown-differences.ts';
import { imagesOf, mainContainerOf, mountsOf } from '../../../lib/services/sidecars.ts';
import type { DeployStackRequest, StackPart } from '../../../proto/messages.ts';
import { formatStack } from '../../../stack/compose/compose-stack.ts';
import { placeOfObject, requestedObjects } from '../../../stack/deploy-request.ts';
import type { DesiredStack } from '../../../stack/desired/objects.ts';
import { readChecked, readStack } from '../../../stack/read-stack.ts';
import { formatPosition } from '../../../stack/text/position.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags, textFlag, wordFlag } from '../../flag-values.ts';
import { formatInspection } from '../../format/list.ts';
import { formatDifferences } from '../../format/plan.ts';
import type { SkepCommand } from '../../usage.ts';
import { requireOfManagers } from '../earlier-releases/managers.ts';
import { warnAboutHiddenVolumesOf } from '../hidden-volumes.ts';
import { CHANGES_EXIT_CODE, planWith } from '../print-plan.ts';
import { reportDefaultPorts } from '../service/default-ports.ts';
import { requireKnownDomains, requireKnownPorts } from '../service/earlier-nodes.ts';
import { type LoginContext, loginOfService, loginsFor, SERVICE_CALL } from '../service/registry-flags.ts';
import { awaitReplication } from '../volume/replicate.ts';
import { type StackBuildOptions, withBuiltImages, withLastImages } from './build-images.ts';
import {
  addFileOptions,
  composeRequest,
  readStackFiles,
  type StackFiles,
  stackFilesOf,
} from './read-files.ts';
import { addWaitOptions, awaitStack, deadlineOf, waitTimeoutMsOf } from './wait.ts';

/** The verbs that `docker stack deploy` prints for each outcome. Other outcomes have no such line. */
const VERBS: Partial<Readonly<Record<StackPart['outcome'], string>>> = {
  created: 'Creating',
  updated: 'Updating',
  removed: 'Removing',
};

export function printParts({ terminal }: Context, parts: readonly StackPart[]): void {
  for (const { kind, id, name, outcome, isKeptForRollback } of parts) {
    const verb = VERBS[outcome];
    const idSuffix = outcome === 'updated' ? ` (id: ${id})` : '';
    if (verb !== undefined) terminal.writeOut(`${verb} ${kind} ${name}${idSuffix}\n`);
    if (isKeptForRollback)
      terminal.writeOut(`Keeping ${kind} ${name} for skep stack rollback; skep ${kind} rm removes it\n`);
    else if (outcome === 'left')
      terminal.writeError(
        `Warning: the ${kind} ${name} is no longer in the stack file; skep stack deploy --prune or skep ${kind} rm removes it\n`,
      );
  }
}

export interface RequestOptions {
  readonly prune?: boolean;
  /** Absent = `always`. */
  readonly resolveImage?: DeployStackRequest['resolveImage'] | undefined;
  readonly withRegistryAuth?: boolean;
}

export interface DeployStackOptions extends StackFiles, RequestOptions, StackBuildOptions {
  readonly isDetached?: boolean;
  /** Absent = as the stack file says. */
  readonly rollsBackOnFailure?: boolean | undefined;
  readonly waitTimeoutMs?: number | undefined;
}

/** Reads the flags of `addDeployOptions`. */
export function deployOptionsOf(flags: Flags): StackFiles & RequestOptions {
  return {
    ...stackFilesOf(flags),
    prune: booleanFlag(flags, 'prune') === true,
    resolveImage: wordFlag(flags, 'resolveImage', ['always', 'changed', 'never']),
    withRegistryAuth: booleanFlag(flags, 'withRegistryAuth') === true,
  };
}

/** Reads the files of a stack. If they are invalid, prints all errors and throws INVALID_ARGUMENT. */
export async function loadStack(context: Context, name: string, files: StackFiles): Promise<DesiredStack> {
  const source = composeRequest(context, files);
  const stack = await readStackFiles(context, (contents) => readStack(name, source, contents));
  if (context.checkout !== undefined) requireNoFolders(context.checkout, stack);
  return stack;
}

async function sendStack<Answer>(
  context: Context,
  options: RequestOptions,
  stack: DesiredStack,
  send: (request: DeployStackRequest) => Promise<Answer>,
): Promise<Answer> {
  const specs = stack.services.map(({ spec }) => spec);
  await requireKnownDomains(context, specs);
  await requireKnownPorts(context, specs);
  if (stack.replicas.length > 0) await requireOfManagers(context, 'replicatedVolumes', 'x-replicas');
  const request = await stackRequest(context, options, stack);
  try {
    return await send(request);
  } catch (thrown) {
    throw withPlace(thrown, stack);
  }
}

export function addDeployOptions(command: SkepCommand): void {
  addFileOptions(command);
  command
    .option('--prune', 'Prune services that are no longer referenced')
    .option(
      '--resolve-image <when>',
      'Query the registry to resolve image digests: always (default), changed or never',
    )
    .option('--with-registry-auth', 'Send registry authentication details to swarm agents');
}

/** Rejects bind mounts from a git checkout, because the checkout is temporary and exists on only one node. */
export function requireNoFolders(root: string, { services }: DesiredStack): void {
  const isInside = (source: string) => source === root || source.startsWith(`${root}/`);
  for (const { spec } of services) {
    for (const mount of mountsOf(spec.task)) {
      if (mount.kind !== 'bind' || !isInside(mount.source)) continue;
      const path = relative(root, mount.source) || 'the top folder';
      throw new SkepError('INVALID_ARGUMENT', `service ${spec.name} mounts ${path} of the repository`, {
        help: 'the nodes do not have the files of the repository; use a config or a volume',
      });
    }
  }
}

/** Adds to each service the build of its image. `builds` are by the ID of their image. */
function withBuilds(
  request: DeployStackRequest,
  builds: ReadonlyMap<string, BuildRecord>,
): DeployStackRequest {
  const services = request.services.map((service) => {
    const build = builds.get(mainContainerOf(service.spec.task).imageId ?? '');
    return build === undefined ? service : { ...service, build };
  });
  return { ...request, services };
}

/** Returns the fields of a request that have the leader take a failed deploy back. Throws if it would not. */
export async function rollbackFields(
  context: Context,
  isWanted: boolean,
  timeoutMs = DEPLOY_TIMEOUT_MS,
): Promise<Pick<DeployStackRequest, 'rollbackOnFailure'>> {
  if (!isWanted) return {};
  await requireOfManagers(context, 'deploys', 'the rollback of a failed deploy');
  return { rollbackOnFailure: { timeoutMs } };
}

/** The command must not fail for the sake of a warning. */
async function imageWarningsOf(context: Context, reference: string | undefined): Promise<readonly string[]> {
  if (reference === undefined) return [];
  const report = await context
    .control()
    .getDeploy({ reference })
    .catch(() => undefined);
  return report?.imageWarnings ?? [];
}

/** Deploys a stack, and waits until it runs. */
export async function deployStack(
  context: Context,
  name: string,
  options: DeployStackOptions,
): Promise<void> {
  const { terminal } = context;
  const builds = new Map<string, BuildRecord>();
  const building: Context = { ...context, onBuilt: (imageId, build) => builds.set(imageId, build) };
  const loaded = await loadStack(context, name, options);
  const rollback = await rollbackFields(
    context,
    options.rollsBackOnFailure ?? loaded.rollbackOnFailure !== undefined,
    options.waitTimeoutMs ?? loaded.rollbackOnFailure?.timeoutMs,
  );
  const stack = await withBuiltImages(building, options, loaded);
  const {
    parts,
    warnings,
    changedBackups = [],
    endedBackups = [],
    changedReplicas = [],
    deployId,
  } = await sendStack(context, options, stack, (request) =>
    context.control().deployStack({ ...withBuilds(request, builds), ...rollback }, SERVICE_CALL),
  );
  const checkTime = deadlineOf(context, options.waitTimeoutMs);
  for (const warning of warnings) {
    terminal.writeError(`Warning: ${warning}\n`);
    context.onWarning?.(warning);
  }
  printParts(context, parts);
  for (const volume of changedBackups)
    terminal.writeOut(
      `${endedBackups.includes(volume) ? 'Ending' : 'Updating'} the backups of volume ${volume}\n`,
    );
  for (const volume of changedReplicas) terminal.writeOut(`Updating the copies of volume ${volume}\n`);
  if (
    changedBackups.length + changedReplicas.length === 0 &&
    parts.every(({ outcome }) => VERBS[outcome] === undefined)
  )
    terminal.writeOut(`No changes in ${name}\n`);
  if (options.isDetached === true) return;
  await awaitStack(context, name, parts, { checkTime, deployId, isQuiet: options.isQuiet === true });
  for (const volume of changedReplicas) await awaitReplication(context, volume, options.isQuiet);
  const late = (await imageWarningsOf(context, deployId)).filter((one) => !warnings.includes(one));
  for (const warning of late) terminal.writeError(`Warning: ${warning}\n`);
  const shown = [...warnings, ...late];
  // Managers of earlier releases report none.
  await warnAboutHiddenVolumesOf(context, ({ id }) => parts.some((part) => part.id === id), shown);
  const created = new Set(parts.flatMap((part) => (part.outcome === 'created' ? part.name : [])));
  await reportDefaultPorts(
    context,
    stack.services.flatMap(({ spec }) => (created.has(spec.name) ? spec : [])),
    shown,
  );
}

export function addDeploy(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('deploy')
    .alias('up')
    .description('Deploy a new stack or update an existing stack');
  addDeployOptions(command.argument('<stack>'));
  command
    .option('--build', 'Build all images with a build section, even when the image exists')
    .option('--no-build', 'Do not build images')
    .option('--rollback-on-failure', 'Take the whole deploy back if it fails or exceeds --wait-timeout')
    .option('-q, --quiet', 'Suppress progress output');
  addWaitOptions(command);
  command.action((name: string, flags: Flags) =>
    deployStack(context, name, {
      ...deployOptionsOf(flags),
      builds: booleanFlag(flags, 'build'),
      isQuiet: booleanFlag(flags, 'quiet') === true,
      isDetached: booleanFlag(flags, 'detach') === true,
      rollsBackOnFailure: booleanFlag(flags, 'rollbackOnFailure'),
      waitTimeoutMs: waitTimeoutMsOf(flags),
    }),
  );
}

export async function stackRequest(
  context: LoginContext,
  { prune = false, resolveImage = 'always', withRegistryAuth = false }: RequestOptions,
  stack: DesiredStack,
): Promise<DeployStackRequest> {
  const images = stack.services.flatMap(({ spec }) => imagesOf(spec.task));
  const logins = withRegistryAuth ? await loginsFor(context, images) : new Map<string, never>();
  return { ...requestedObjects(stack, (spec) => loginOfService(context, spec, logins)), prune, resolveImage };
}

/**
 * Prefixes an error about an object of the stack with its position in the stack file. Errors from managers of earlier
 * versions do not name the object, and are unchanged.
 */
function withPlace(thrown: unknown, stack: DesiredStack): unknown {
  if (!(thrown instanceof SkepError)) return thrown;
  const place = placeOfObject(stack, thrown.subject);
  if (place === undefined) return thrown;
  return new SkepError(thrown.code, `${formatPosition(place)}: ${thrown.message}`, { help: thrown.help });
}

async function printStack(context: Context, flags: Flags): Promise<void> {
  const request = composeRequest(context, stackFilesOf(flags));
  const stack = await readStackFiles(context, (contents) => readChecked(request, contents));
  context.terminal.writeOut(formatStack(stack));
}

export function addConfig(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('config')
    .description('Check a stack file, and print it merged and with variables replaced');
  addFileOptions(command);
  command.action((flags: Flags) => printStack(context, flags));
}

/** Returns the few properties to show for a new service, because the full specification is long. */
function mainProperties({ mode, task }: ServiceSpec) {
  return { mode, image: mainContainerOf(task).image };
}

export interface StackChange {
  readonly kind: string;
  readonly name: string;
  readonly outcome: StackPart['outcome'];
  readonly differences: readonly DataDifference[];
}

/** Returns the parts that change, with the differences between the current services and the planned ones. */
export function changesOfParts(
  parts: readonly StackPart[],
  services: readonly Service[],
  planned: readonly ServiceSpec[],
): readonly StackChange[] {
  const changed = parts.filter((part) => part.outcome !== 'unchanged' && !part.isKeptForRollback);
  return changed.map(({ kind, id, name: part, outcome }) => {
    const before = services.find((service) => service.id === id)?.spec;
    const after = kind === 'service' ? planned.find((spec) => spec.name === part) : undefined;
    let differences: readonly DataDifference[] = [];
    if (after !== undefined) {
      differences =
        before === undefined ? shownDifferences({}, mainProperties(after)) : shownDifferences(before, after);
    }
    return { kind, name: part, outcome, differences };
  });
}

/** Returns what a deploy would change. */
export async function compareStack(
  context: Context,
  options: RequestOptions,
  stack: DesiredStack,
): Promise<{ readonly changes: readonly StackChange[]; readonly warnings: readonly string[] }> {
  const { services } = await context.control().listServices({});
  const {
    parts,
    warnings,
    services: planned,
    changedBackups = [],
    endedBackups = [],
    changedReplicas = [],
  } = await sendStack(context, options, stack, (request) =>
    context.control().planStack(request, SERVICE_CALL),
  );
  const backups = changedBackups.map(
    (name): StackChange => ({
      kind: 'backup',
      name,
      outcome: endedBackups.includes(name) ? 'removed' : 'updated',
      differences: [],
    }),
  );
  const copies = changedReplicas.map(
    (name): StackChange => ({ kind: 'volume', name, outcome: 'updated', differences: [] }),
  );
  return { changes: [...changesOfParts(parts, services, planned), ...backups, ...copies], warnings };
}

export function changesText(changes: readonly StackChange[]): string {
  const texts = changes.map(({ kind, name, outcome, differences }) => {
    if (kind === 'backup' && outcome === 'removed') return `backup ${name}: ending\n`;
    const fields = differences.length === 0 ? '' : formatDifferences(differences);
    return `${kind} ${name}: ${outcome === 'left' ? 'orphaned, use --prune to remove it' : outcome}\n${fields}`;
  });
  return texts.join('\n');
}

async function diff(context: Context, name: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  const options = deployOptionsOf(flags);
  const stack = await withLastImages(context, await loadStack(context, name, options));
  const { changes, warnings } = await compareStack(context, options, stack);
  for (const warning of warnings) terminal.writeError(`Warning: ${warning}\n`);
  const format = textFlag(flags, 'format');
  if (format !== undefined) terminal.writeOut(formatInspection(changes, format));
  else terminal.writeOut(changes.length === 0 ? 'No changes.\n' : changesText(changes));
  if (changes.some(({ outcome }) => outcome !== 'left')) context.exitWith(CHANGES_EXIT_CODE);
}

export function addDiff(parent: SkepCommand, context: Context): void {
  const command = planWith(
    parent.command('diff').description('Show the changes of a deploy without making them'),
  );
  addDeployOptions(command.argument('<stack>'));
  command.action((name: string, flags: Flags) => diff(context, name, flags));
}
