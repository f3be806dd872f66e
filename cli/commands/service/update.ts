import type { Service } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { scheduleSentence } from '../../../lib/schedules/run-text.ts';
import { forcedUpdateWarnings } from '../../../lib/schedules/schedule.ts';
import { hasEnded } from '../../../lib/services/deploys.ts';
import { hasAllTraffic, isReleasing, releaseText } from '../../../lib/services/release.ts';
import { shownDifferences } from '../../../lib/services/shown-differences.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { withMaintenance } from '../../../lib/settings/domains.ts';
import { formatChoice } from '../../../lib/specification/autoscale-text.ts';
import type { NetworkIds } from '../../../lib/specification/inputs.ts';
import { counted } from '../../../lib/text/units.ts';
import type { ProgressQuestion, ServiceResponse, UpdateServiceRequest } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { formatRevisionDifference } from '../../format/plan.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { awaitDeploy, listDeploys } from '../deploy/result.ts';
import { actOnEach, forEachReference } from '../each.ts';
import { warnAboutHiddenVolumes } from '../hidden-volumes.ts';
import { CHANGES_EXIT_CODE, planWith } from '../print-plan.ts';
import { readInputs } from '../read-inputs.ts';
import { awaitConvergence } from './convergence.ts';
import { addUpdateOptions, applyUpdateFlags } from './core/service-flags.ts';
import { reportDefaultPorts } from './default-ports.ts';
import { requireKnownDomains, requireKnownPorts } from './earlier-nodes.ts';
import { registryOptions, SERVICE_CALL, withRegistryNotice } from './registry-flags.ts';

interface WaitOptions {
  readonly detach: boolean;
  readonly quiet: boolean;
}

function waitOptions(flags: Flags): WaitOptions {
  return { detach: booleanFlag(flags, 'detach') === true, quiet: booleanFlag(flags, 'quiet') === true };
}

/** Waits for the service to converge, unless `detach` is set. Returns false if the user pressed Ctrl-C. */
async function awaitUpdate(
  context: Context,
  before: Service,
  operation: ProgressQuestion['operation'],
  { detach, quiet }: WaitOptions,
  { service: after, revision, deployId }: Omit<ServiceResponse, 'warnings'> = { service: before },
): Promise<boolean> {
  if (detach) return true;
  const schedule = scheduleSentence(after, context.terminal.nowMs());
  if (schedule !== undefined) {
    if (!quiet) context.terminal.writeOut(`${schedule}\n`);
    return true;
  }
  const { id: serviceId, spec, updateStatus: earlierStatus } = before;
  const question = { serviceId, operation, ...(earlierStatus === undefined ? {} : { earlierStatus }) };
  const asked = revision === undefined ? {} : { revision };
  return awaitConvergence(context, { ...question, ...asked, serviceName: spec.name, quiet, deployId });
}

async function networkIds(context: Context, flags: Flags): Promise<NetworkIds> {
  if (listFlag(flags, 'networkAdd').length + listFlag(flags, 'networkRm').length === 0) return {};
  const { networks } = await context.control().listNetworks({});
  return Object.fromEntries(networks.map((network) => [network.spec.name, network.id]));
}

export interface ServiceChange {
  readonly before: Service;
  readonly request: UpdateServiceRequest;
}

export async function prepareRollback(context: Context, reference: string): Promise<ServiceChange> {
  const before = await context.control().getService({ reference });
  return { before, request: { reference: before.id, version: before.version, rollback: true } };
}

export function addRevisionOption(command: SkepCommand): void {
  command.option('--to <revision>', 'Revision to return to, from skep service history');
}

/** Returns the revision of `--to`; undefined without it. Throws UsageError. */
export function revisionFlag(flags: Flags): number | undefined {
  const text = textFlag(flags, 'to');
  return text === undefined ? undefined : parseRevision(text);
}

async function rollBack(context: Context, reference: string, flags: Flags): Promise<void> {
  const number = revisionFlag(flags);
  const { before, request } = await prepareRollback(context, reference);
  const { id, version } = before;
  const { warnings, ...stored } = await (number === undefined
    ? context.control().updateService(request)
    : context.control().rollBackService({ reference: id, version, number }));
  for (const warning of warnings) context.terminal.writeError(`Warning: ${warning}\n`);
  context.terminal.writeOut(`${reference}\n`);
  await awaitUpdate(context, before, 'rollback', waitOptions(flags), stored);
}

/** The flags that can be combined with `--rollback`, because they do not change the service. */
const FLAGS_WITH_ROLLBACK: readonly string[] = ['rollback', 'detach', 'quiet', 'format'];

/** Returns the current service and the request that applies the flags to it. Throws UsageError. */
export async function prepareUpdate(
  context: Context,
  reference: string,
  flags: Flags,
): Promise<ServiceChange> {
  if (booleanFlag(flags, 'rollback') === true) {
    if (Object.keys(flags).some((key) => !FLAGS_WITH_ROLLBACK.includes(key) && flags[key] !== undefined))
      throw new UsageError('--rollback cannot be combined with flags that change the service');
    return prepareRollback(context, reference);
  }
  const before = await context.control().getService({ reference });
  const inputs = await readInputs(context, flags);
  const spec = applyUpdateFlags(before.spec, flags, {
    ...inputs,
    networkIds: await networkIds(context, flags),
  });
  if (!isSameData(spec.ingress, before.spec.ingress)) await requireKnownDomains(context, [spec]);
  await requireKnownPorts(context, [spec]);
  const extras = await registryOptions(context, flags, spec);
  const request = { reference: before.id, version: before.version, spec, rollback: false, ...extras };
  return { before, request };
}

export async function updateService(
  context: Context,
  reference: string,
  flags: Flags,
): Promise<ServiceResponse> {
  const { before, request } = await prepareUpdate(context, reference, flags);
  const answer = context.control().updateService(request, SERVICE_CALL);
  // The managers query the registry only when the image changes.
  const isImageChanged =
    (request.spec && mainContainerOf(request.spec.task).image) !== mainContainerOf(before.spec.task).image;
  const stored = await (isImageChanged ? withRegistryNotice(context, request, answer) : answer);
  const { service, warnings } = stored;
  for (const warning of [...warnings, ...forcedUpdateWarnings(before.spec, request.spec ?? before.spec)])
    context.terminal.writeError(`Warning: ${warning}\n`);
  context.terminal.writeOut(`${reference}\n`);
  await awaitUpdate(context, before, request.rollback ? 'rollback' : 'update', waitOptions(flags), stored);
  if (isImageChanged) await warnAboutHiddenVolumes(context, [service], warnings);
  if (isImageChanged) await reportDefaultPorts(context, [service.spec], warnings);
  return stored;
}

interface Scale {
  readonly reference: string;
  readonly replicas: number;
}

/** Parses `NAME=REPLICAS`. Throws UsageError. */
export function parseScale(text: string): Scale {
  const match = /^([^=]+)=(\d{1,9})$/.exec(text);
  if (match === null)
    throw new UsageError(`invalid scale "${text}"`, 'use SERVICE=REPLICAS, for example web=5');
  return { reference: match[1] ?? '', replicas: Number(match[2]) };
}

export async function prepareScale(context: Context, { reference, replicas }: Scale): Promise<ServiceChange> {
  const before = await context.control().getService({ reference });
  const { mode } = before.spec;
  if (mode.kind !== 'replicated' && mode.kind !== 'replicated-job') {
    throw new SkepError('FAILED_PRECONDITION', `${reference}: only a replicated service can be scaled`, {
      help: 'a global service runs one task on each node',
    });
  }
  const spec = { ...before.spec, mode: { ...mode, replicas } };
  return { before, request: { reference: before.id, version: before.version, spec, rollback: false } };
}

async function scaleOne(context: Context, wanted: Scale): Promise<Service> {
  const { before, request } = await prepareScale(context, wanted);
  // An update that changes nothing would repeat a failed command.
  const isRetry = before.deployment?.phase === 'failed' && isSameData(request.spec, before.spec);
  const { service, warnings } = isRetry
    ? { service: before, warnings: [] }
    : await context.control().updateService(request);
  for (const warning of warnings) context.terminal.writeError(`Warning: ${warning}\n`);
  const { mode, autoscale } = service.spec;
  const replicas = autoscale !== undefined && 'replicas' in mode ? mode.replicas : wanted.replicas;
  context.terminal.writeOut(`${wanted.reference} scaled to ${replicas}\n`);
  if (service.turn !== undefined)
    context.terminal.writeError(
      `${wanted.reference} gets its new version only after the services that it depends on\n`,
    );
  if (autoscale !== undefined) {
    const sentence = formatChoice(autoscale, wanted.replicas, replicas);
    context.terminal.writeError(`${wanted.reference} ${sentence}\n`);
  }
  return before;
}

async function scale(context: Context, words: readonly string[], flags: Flags): Promise<void> {
  const scales = words.map(parseScale);
  const byReference = new Map(scales.map((entry) => [entry.reference, entry]));
  const repeated = scales.find((entry) => byReference.get(entry.reference) !== entry);
  if (repeated !== undefined) throw new UsageError(`service "${repeated.reference}" is given twice`);
  const changed = await forEachReference(context, [...byReference.keys()], (reference) =>
    scaleOne(context, byReference.get(reference) ?? { reference, replicas: 0 }),
  );
  let isWaiting = true;
  await forEachReference(
    context,
    changed.map(({ id }) => id),
    async (id) => {
      const before = changed.find((service) => service.id === id);
      if (before !== undefined && isWaiting)
        isWaiting = await awaitUpdate(context, before, 'update', waitOptions(flags));
    },
  );
}

function addWaitOptions(command: SkepCommand): void {
  command.option('-d, --detach', 'Exit immediately instead of waiting for the service to converge');
  command.option('-q, --quiet', 'Suppress progress output');
}

export function addUpdates(parent: SkepCommand, context: Context): void {
  const updateCommand = parent.command('update').description('Change a service');
  updateCommand.argument('<service>');
  addUpdateOptions(updateCommand);
  updateCommand.action(async (reference: string, flags: Flags) => {
    await updateService(context, reference, flags);
  });

  const scaleCommand = parent.command('scale').description('Scale one or multiple replicated services');
  scaleCommand.argument('<service=replicas...>');
  addWaitOptions(scaleCommand);
  scaleCommand.action((words: string[], flags: Flags) => scale(context, words, flags));

  const rollbackCommand = parent
    .command('rollback')
    .description("Revert changes to a service's configuration");
  rollbackCommand.argument('<service>');
  addRevisionOption(rollbackCommand);
  addWaitOptions(rollbackCommand);
  rollbackCommand.action((reference: string, flags: Flags) => rollBack(context, reference, flags));
}

async function setMaintenance(context: Context, state: string, references: readonly string[]): Promise<void> {
  if (state !== 'on' && state !== 'off')
    throw new UsageError(`invalid value "${state}"`, 'use skep service maintenance on SERVICE, or off');
  await forEachReference(context, references, async (reference) => {
    const { id, version, spec: before } = await context.control().getService({ reference });
    const spec = withMaintenance(before, state === 'on');
    const { warnings } = await context
      .control()
      .updateService({ reference: id, version, spec, rollback: false });
    for (const warning of warnings) context.terminal.writeError(`Warning: ${warning}\n`);
    context.terminal.writeOut(`${reference}\n`);
  });
}

export function addMaintenance(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('maintenance')
    .description('Show a maintenance page on the domains of services; their tasks keep running');
  command.argument('<on|off>').argument('<service...>');
  command.action((state: string, references: string[]) => setMaintenance(context, state, references));
}

function rebalanceLine({ spec, rebalancing }: Service): OperationState {
  const { state = 'completed', taskIds = [], moved = 0, message = '' } = rebalancing ?? {};
  const summary = `${counted(moved, 'task')} of ${spec.name} moved`;
  if (state === 'completed')
    return { line: message === '' ? summary : `${summary}; ${message}`, isDone: true };
  const next = taskIds.length === 0 ? 'waiting until all tasks are running' : `moving ${taskIds.length}`;
  return { line: `${summary}, ${next}`, isDone: false };
}

async function rebalance(context: Context, reference: string, flags: Flags): Promise<void> {
  const control = context.control();
  const { id } = await control.rebalanceService({ reference });
  context.terminal.writeOut(`${reference}\n`);
  if (flags.detach === true) return;
  const check = async () => rebalanceLine(await control.getService({ reference: id }));
  await awaitDone(context, { name: 'rebalancing', check });
}

export function addRebalance(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('rebalance')
    .description('Move the tasks of a service to the nodes that the scheduler would choose now');
  command
    .argument('<service>')
    .option('-d, --detach', 'Exit immediately instead of waiting until the tasks have moved');
  command.action((reference: string, flags: Flags) => rebalance(context, reference, flags));
}

/** Returns the progress of the current step of a canary or blue-green update. Throws if it was given up. */
function releaseLine(service: Service, promoted: Service): OperationState {
  const { updateStatus, release } = service;
  const isReplaced = release?.newVersion !== promoted.release?.newVersion;
  if (
    isReplaced ? !hasAllTraffic(promoted) : release?.state === 'withdrawing' || release?.state === 'withdrawn'
  ) {
    const reason = (isReplaced ? undefined : updateStatus?.reason) ?? 'a later version replaces it';
    const { name } = service.spec;
    throw new SkepError(
      'FAILED_PRECONDITION',
      `the new version of service "${name}" was withdrawn: ${reason}`,
      {
        help: `skep service ps ${name} shows its tasks`,
      },
    );
  }
  if (isReplaced) return { line: 'update completed', isDone: true };
  if (!isReleasing(service)) return { line: updateStatus?.message ?? 'update completed', isDone: true };
  const isMoving = release?.state === 'starting' || release?.state === 'finishing';
  return { line: releaseText(service), isDone: !isMoving };
}

async function promote(context: Context, reference: string, flags: Flags): Promise<void> {
  const control = context.control();
  const deploy = (await listDeploys(context, 'service', reference)).findLast((one) => !hasEnded(one));
  const promoted = await control.promoteService({ reference, full: flags.full === true });
  context.terminal.writeOut(`${reference}\n`);
  if (flags.detach === true) return;
  let service = promoted;
  const check = async () => {
    service = await control.getService({ reference: promoted.id });
    return releaseLine(service, promoted);
  };
  const isDone = await awaitDone(context, { name: 'update', check });
  // After the last step, the deploy goes on with what has waited for this version.
  const isLast = !isReleasing(service) || (hasAllTraffic(service) && deploy?.scope === 'stack');
  if (isDone && deploy !== undefined && isLast)
    await awaitDeploy(context, {
      id: deploy.id,
      subject: `service ${reference}`,
      isQuiet: deploy.scope === 'service',
    });
}

export function addReleases(parent: SkepCommand, context: Context): void {
  const promoteCommand = parent
    .command('promote')
    .description('Give the new version of a canary or blue-green update more traffic');
  promoteCommand
    .argument('<service>')
    .option('--full', 'Give the new version all the traffic, instead of the next step')
    .option('-d, --detach', 'Exit immediately instead of waiting for the tasks');
  promoteCommand.action((reference: string, flags: Flags) => promote(context, reference, flags));
  const abortCommand = parent
    .command('abort')
    .description('Withdraw the new version of a canary or blue-green update');
  actOnEach(abortCommand.argument('<service...>'), context, async (reference) => {
    const { warnings } = await context.control().abortService({ reference });
    for (const warning of warnings) context.terminal.writeError(`Warning: ${warning}\n`);
  });
}

function parseRevision(text: string): number {
  const number = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (number > 0) return number;
  throw new UsageError(`invalid revision "${text}"`, 'list the revisions with skep service history SERVICE');
}

/** Returns the numbers of the previous and the current revision. Throws if there is only one revision. */
async function lastTwo(context: Context, reference: string): Promise<readonly [number, number]> {
  const { revisions } = await context.control().listRevisions({ reference });
  const [previous, current] = revisions.slice(-2);
  if (previous !== undefined && current !== undefined) return [previous.number, current.number];
  throw new SkepError('FAILED_PRECONDITION', `service "${reference}" has only one revision`, {
    help: 'every update of a service creates a revision',
  });
}

async function diff(
  context: Context,
  reference: string,
  revisions: readonly string[],
  flags: Flags,
): Promise<void> {
  let [before, after] = revisions.map(parseRevision);
  if (before === undefined) [before, after] = await lastTwo(context, reference);
  if (after === undefined) {
    const listed = await context.control().listRevisions({ reference });
    after = listed.revisions.at(-1)?.number ?? before;
  }
  const read = (number: number) => context.control().getRevision({ reference, number });
  const [older, newer] = await Promise.all([read(before), read(after)]);
  const differences = shownDifferences(older.spec, newer.spec);
  context.terminal.writeOut(
    formatRevisionDifference({ before, after, differences }, textFlag(flags, 'format')),
  );
  if (differences.length > 0) context.exitWith(CHANGES_EXIT_CODE);
}

export function addDiff(parent: SkepCommand, context: Context): void {
  const diffCommand = planWith(
    parent.command('diff').description('Show the differences between revisions of a service'),
  );
  diffCommand
    .argument('<service>')
    .argument('[from]', 'revision (default the one before the current revision)')
    .argument('[to]', 'revision (default the current revision)')
    .action((reference: string, from: string | undefined, to: string | undefined, flags: Flags) => {
      const revisions = [from, to].filter((revision) => revision !== undefined);
      return diff(context, reference, revisions, flags);
    });
}
