import type { ServiceMode, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { withScheduledRestart } from '../../../../lib/schedules/schedule.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { withKeptLabels } from '../../../../lib/settings/domains.ts';
import { flagNameOf, type Setting } from '../../../../lib/settings/setting.ts';
import { SETTINGS } from '../../../../lib/settings/table.ts';
import type { Inputs } from '../../../../lib/specification/inputs.ts';
import { CONTAINER_OF_SERVICE } from '../../../../lib/specification/service-fields.ts';
import { type Flags, flagName, textFlag } from '../../../flag-values.ts';
import { ISOLATION_FLAG, WINDOWS_ONLY } from '../../../specification/container-flags.ts';
import {
  applyFlags,
  checkContainerFlags,
  checkJoinedNamespaces,
  commandFlag,
  type Flag,
  flagsOf,
} from '../../../specification/flag.ts';
import { flagOf } from '../../../specification/setting-flag.ts';
import { type SkepCommand, UsageError } from '../../../usage.ts';
import { addFlags, addGpusOption, addRefusedOptions } from '../../options.ts';

type ServiceFlags = readonly Flag<ServiceSpec>[];

const FLAGGED = SETTINGS.filter(({ flag }) => flag !== undefined);

/**
 * The order of the help, in which the flags are also applied. A flag that is not listed follows the one before it in
 * the table of settings. Canary and blue-green updates come before --update-order, which may conflict with them.
 */
const ORDER = {
  first: ['name', 'mode', 'env-file', 'image', 'args', 'force'],
  main: [
    ...['replicas', 'min-replicas', 'max-replicas', 'target-cpu'],
    ...[
      'publish',
      'env',
      'label',
      'mount',
      'host',
      'constraint',
      'network',
      'group',
      'device',
      'generic-resource',
    ],
    ...['domain', 'schedule', 'entrypoint', 'user', 'drain', 'cap-drop', 'log-driver', 'limit-cpu'],
    ...['restart-condition', 'canary', 'update-parallelism', 'update-delay', 'update-order'],
    ...['rollback-parallelism', 'rollback-delay', 'rollback-order', 'min-available'],
    ...['max-concurrent', 'endpoint-mode', 'health-cmd', 'image-policy'],
  ],
  last: ['privileged'],
};
const LISTED = Object.values(ORDER).flat();

/** Returns the row with this flag, and the following ones up to the next that is listed. */
function settingsFrom(name: string): readonly Setting[] {
  const rest = FLAGGED.slice(FLAGGED.findIndex((setting) => flagNameOf(setting) === name));
  const end = rest.findIndex((setting, index) => index > 0 && LISTED.includes(flagNameOf(setting)));
  return end < 0 ? rest : rest.slice(0, end);
}

function flagsOfCommand(command: 'create' | 'update'): ServiceFlags {
  const flagsFrom = (names: readonly string[]) =>
    names
      .flatMap(settingsFrom)
      .filter(({ only = command }) => only === command)
      .map(flagOf);
  return [
    ...flagsFrom(ORDER.first),
    ...(command === 'update'
      ? [commandFlag<ServiceSpec>('--rollback', 'Rollback to previous specification')]
      : []),
    ...flagsFrom(ORDER.main),
    commandFlag('--no-resolve-image', 'Do not query the registry to resolve the image digest'),
    commandFlag('--with-registry-auth', 'Send registry authentication details to swarm agents'),
    commandFlag('-d, --detach', 'Exit immediately instead of waiting for the service to converge'),
    commandFlag('-q, --quiet', 'Suppress progress output'),
    ...flagsFrom(ORDER.last),
    ...flagsOf(CONTAINER_OF_SERVICE, [ISOLATION_FLAG]),
  ];
}

export const CREATE_FLAGS = flagsOfCommand('create');
export const UPDATE_FLAGS = flagsOfCommand('update');

/** Docker's service flags that Skep does not support (docs/reference/docker-flags.md). */
const REFUSED = {
  'credential-spec': WINDOWS_ONLY,
};

export function addCreateOptions(command: SkepCommand): void {
  for (const { create } of CREATE_FLAGS) addFlags(command, create);
  addGpusOption(command);
  addRefusedOptions(command, REFUSED);
}

export function addUpdateOptions(command: SkepCommand): void {
  for (const { update } of UPDATE_FLAGS) addFlags(command, update);
  addGpusOption(command);
  addRefusedOptions(command, REFUSED);
}

/** Rejects update and rollback flags for a job, because jobs have no rolling updates. */
function refuseUpdateFlags(flags: Flags): void {
  const key = Object.keys(flags).find((name) => /^(update|rollback|canary|blueGreen)(?:[A-Z]|$)/.test(name));
  if (key === undefined) return;
  throw new UsageError(
    `${flagName(key)} cannot be used with a job`,
    'updating a job starts its next run immediately',
  );
}

function modeOf(flags: Flags): ServiceMode {
  const isScheduled = !['', 'none'].includes(textFlag(flags, 'schedule')?.trim().toLowerCase() ?? '');
  const kind = textFlag(flags, 'mode') ?? (isScheduled ? 'replicated-job' : 'replicated');
  if (kind.endsWith('-job')) refuseUpdateFlags(flags);
  if (kind === 'replicated' || kind === 'replicated-job') return { kind, replicas: 1 };
  if (kind !== 'global' && kind !== 'global-job') {
    throw new UsageError(
      `unknown service mode "${kind}"`,
      'use --mode replicated, global, replicated-job or global-job',
    );
  }
  for (const key of ['replicas', 'replicasMaxPerNode']) {
    if (flags[key] !== undefined)
      throw new UsageError(`${flagName(key)} can only be used with --mode replicated`);
  }
  return { kind };
}

/** Returns the specification for `service create`. Without `--name`, the managers choose a name. Throws UsageError. */
export function specOfCreate(
  image: string,
  args: readonly string[],
  flags: Flags,
  inputs: Inputs,
): ServiceSpec {
  const blank = blankServiceSpec(textFlag(flags, 'name') ?? '', modeOf(flags), image);
  const base = { ...blank, task: { ...blank.task, container: { ...blank.task.container, args } } };
  checkContainerFlags(base.task.container, flags);
  checkJoinedNamespaces(flags);
  return applyFlags(base, CREATE_FLAGS, flags, inputs);
}

/** Applies the flags of `service update` to a specification. Throws UsageError. */
export function applyUpdateFlags(existing: ServiceSpec, flags: Flags, inputs: Inputs): ServiceSpec {
  checkContainerFlags(existing.task.container, flags);
  checkJoinedNamespaces(flags);
  const spec = withKeptLabels(existing, applyFlags(existing, UPDATE_FLAGS, flags, inputs));
  return flags.restartCondition === undefined ? withScheduledRestart(existing, spec) : spec;
}
