// What an entry says about a transaction: the names of the settings that differ, and values only from the lists here.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Cluster, Service, ServiceSpec, StoreObject } from '../../../lib/domain/objects.ts';
import { dataDifferences, isSameData } from '../../../lib/same-data.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { describeDifferences, type SettingDifference } from '../../../lib/settings/differences.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { AuditChange, AuditSetting } from '../../../proto/messages.ts';
import type { ObjectChange } from '../../../proto/method.ts';

/** Describing more would only take time, because they do not fit into an entry. */
const MAX_OBJECTS = 200;
const HARMLESS_OF_SERVICES = new Set([
  'task.container.image',
  'task.container.privileged',
  'task.limits.nanoCpus',
  'task.limits.memoryBytes',
  'mode.kind',
  'mode.replicas',
  'autoscale.minReplicas',
  'autoscale.maxReplicas',
  'schedule.cron',
]);
const HARMLESS_OF_OTHERS = new Set(['role', 'availability', 'suspended', 'autolockManagers', 'encrypt']);
const BLANK = blankServiceSpec('', { kind: 'replicated', replicas: 0 }, '');

function withValues(name: string, before: string, after: string): AuditSetting {
  return { name, ...(before === '' ? {} : { before }), ...(after === '' ? {} : { after }) };
}

function variablesOf({ task }: ServiceSpec): ReadonlySet<string> {
  return new Set(mainContainerOf(task).env);
}

function changedVariables(before: ServiceSpec, after: ServiceSpec): readonly AuditSetting[] {
  const [old, current] = [variablesOf(before), variablesOf(after)];
  const changed = [...old, ...current].filter((item) => old.has(item) !== current.has(item));
  // An item without a name, such as a line of a key that was split by mistake, is all value.
  const names = changed.map((item) => /^([\w.-]{1,64})=(?!=*$)|^([A-Z_][A-Z\d_]{0,63})=$/.exec(item));
  const settings = new Set(names.map((match) => `env ${match?.[1] ?? match?.[2] ?? ''}`.trim()));
  return (settings.size === 0 ? ['env'] : [...settings]).map((name) => ({ name }));
}

function serviceSettings(before: ServiceSpec | undefined, after: ServiceSpec): readonly AuditSetting[] {
  const old = before ?? { ...BLANK, name: after.name };
  const describe = ({ title, setting, removed, added }: SettingDifference): readonly AuditSetting[] => {
    const name = title.replace(/^[A-Z](?![A-Z])/, (letter) => letter.toLowerCase());
    if (setting?.path === 'task.container.env') return changedVariables(old, after);
    if (!HARMLESS_OF_SERVICES.has(setting?.path ?? '')) return [{ name }];
    return [withValues(name, before === undefined ? '' : removed.join(' '), added.join(' '))];
  };
  const settings = describeDifferences(dataDifferences(old, after)).flatMap(describe);
  return settings.sort((left, right) => Number('after' in right) - Number('after' in left));
}

function specSettings(before: unknown, after: unknown): readonly AuditSetting[] {
  return dataDifferences(before, after).map(({ path, before: old = '', after: current = '' }) =>
    HARMLESS_OF_OTHERS.has(path) ? withValues(path, String(old), String(current)) : { name: path },
  );
}

/** Returns the names of the changed fields beside the specification, such as `joinTokens`. */
function clusterSettings(before: Cluster, after: Cluster): readonly AuditSetting[] {
  const names = Object.keys({ ...before, ...after }) as readonly (keyof Cluster)[];
  return names
    .filter(
      (name) => !['spec', 'version', 'updatedAtMs'].includes(name) && !isSameData(before[name], after[name]),
    )
    .map((name) => ({ name }));
}

function settingsOf(before: StoreObject | undefined, after: StoreObject): readonly AuditSetting[] {
  if (after.kind === 'service') return serviceSettings((before as Service | undefined)?.spec, after.spec);
  if (before === undefined) return isNewVersion(after) ? [{ name: 'content' }] : [];
  const ofSpec = 'spec' in before && 'spec' in after ? specSettings(before.spec, after.spec) : [];
  return before.kind === 'cluster' && after.kind === 'cluster'
    ? [...ofSpec, ...clusterSettings(before, after)]
    : ofSpec;
}

/** Each version of a secret or config is an object of its own. */
function isNewVersion(object: StoreObject): boolean {
  return (object.kind === 'secret' || object.kind === 'config') && (object.number ?? 1) > 1;
}

function placeOf(object: StoreObject): Pick<AuditChange, 'object' | 'stack'> {
  const at = (name: string, stack = '') => ({ object: `${object.kind}/${name}`, stack });
  switch (object.kind) {
    case 'service':
    case 'network':
    case 'secret':
    case 'config':
    case 'volume':
      return at(object.spec.name, stackOf(object));
    case 'node':
      return at(nodeName(object));
    case 'stack':
      return at(object.name, object.name);
    case 'repository':
      return at(object.spec.name, object.spec.name);
    case 'backup':
      return at(object.spec.volume, object.stack);
    case 'certificate':
      return at(object.name ?? object.names[0] ?? '');
    default:
      return { object: object.kind === 'cluster' ? 'swarm' : object.kind, stack: '' };
  }
}

function describeChange({ before, after }: ObjectChange): readonly AuditChange[] {
  if (after === undefined)
    return before === undefined ? [] : [{ action: 'removed', ...placeOf(before), settings: [] }];
  if (after.kind === 'stack') return describeStack(before?.kind === 'stack' ? before : undefined, after);
  const settings = settingsOf(before, after);
  if (before !== undefined && settings.length === 0) return [];
  const action = before === undefined && !isNewVersion(after) ? 'created' : 'updated';
  return [{ action, ...placeOf(after), settings }];
}

type Stack = Extract<StoreObject, { readonly kind: 'stack' }>;

/** The managers remove the parts of a stack later, in the order of their dependencies. */
function describeStack(before: Stack | undefined, after: Stack): readonly AuditChange[] {
  return after.removing && before?.removing !== true
    ? [{ action: 'removed', ...placeOf(after), settings: [] }]
    : [];
}

export function describeChanges(changes: readonly ObjectChange[]): {
  readonly changes: readonly AuditChange[];
  readonly omittedChanges: number;
} {
  const described: AuditChange[] = [];
  const seen = new Set<string>();
  let omittedChanges = 0;
  for (const change of changes) {
    if (described.length >= MAX_OBJECTS) {
      omittedChanges++;
      continue;
    }
    // All versions of a secret are removed together, and a deploy may store a service twice.
    for (const one of describeChange(change)) {
      const key = JSON.stringify(one);
      if (!seen.has(key)) described.push(one);
      seen.add(key);
    }
  }
  return { changes: described, omittedChanges };
}

export interface OwnAction {
  readonly verb: 'run' | 'scale' | 'rollback' | 'update' | 'remove';
  readonly way: 'schedule' | 'automatic';
  readonly service: Service;
}

function hasNewRun(before: Service, after: Service): boolean {
  if (before.runs === after.runs) return false;
  const started = new Set(before.runs?.items.map(({ startedAtMs }) => startedAtMs));
  const runs = after.runs?.items ?? [];
  return runs.some(
    ({ startedAtMs, manual }) => startedAtMs !== undefined && !manual && !started.has(startedAtMs),
  );
}

/** Returns what a change by the leader itself means to users; undefined for its bookkeeping. */
export function ownActionOf({ before, after }: ObjectChange): OwnAction | undefined {
  if (before?.kind !== 'service' || isCommandJob(before)) return undefined;
  if (after?.kind !== 'service') return { verb: 'remove', way: 'automatic', service: before };
  if (hasNewRun(before, after)) return { verb: 'run', way: 'schedule', service: after };
  if (isSameData(before.spec, after.spec)) return undefined;
  const isRollingBack = ({ updateStatus }: Service) => updateStatus?.state.startsWith('rollback') === true;
  const isScaled = before.scaling?.changedAtMs !== after.scaling?.changedAtMs;
  const verb = isRollingBack(after) && !isRollingBack(before) ? 'rollback' : isScaled ? 'scale' : 'update';
  return { verb, way: 'automatic', service: after };
}
