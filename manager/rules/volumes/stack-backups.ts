// The backups that stack files declare with `x-backup`.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Backup, BackupDeclaration, BackupSpec, Change } from '../../../lib/domain/objects.ts';
import { invalidArgument } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { nextTimeMs, scheduleOfBackup, stepWarnings } from '../../../lib/schedules/cron.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import { slotsOf, taskVolumes } from '../../../lib/services/task-volumes.ts';
import { folderVolumeNames, volumeMounts } from '../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { managersHave, requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { backUpVolumeRule, laterFeatureOf } from './backup-rules.ts';
import { coveredNodeVolumes, possibleNodeVolumes } from './node-backups.ts';
import { holdersOf } from './volume-places.ts';
import { servicesMounting, slotsWithVolumes } from './volume-users.ts';

/** Returns why the backups with these settings will fail; undefined if nothing is known against them. */
function whyFailing(view: StoreView, spec: BackupSpec): string | undefined {
  const { volume: name, during, before } = spec;
  const volume = view.volumes.get(name);
  const services = servicesMounting(view, name);
  const holders = holdersOf(view, name);
  const bind = `bind it to one node: skep volume create ${name} --node NODE`;
  if (volume?.spec.scope === 'each-node') return 'each node has its own volume with this name';
  const isOfNodes =
    managersHave(view, 'volumesOfSlots') &&
    services.some(
      (service) => isPerNode(service.spec.mode) && folderVolumeNames(service.spec.task).includes(name),
    );
  if (volume === undefined && !isOfNodes) {
    if (holders.length > 1 && services.some((service) => isPerNode(service.spec.mode)))
      return `each node has its own; use skep swarm backup, or skep volume backup ${name}@NODE`;
    const spread = services.find(
      (service) => service.hasSeparateVolumes === true || maxReplicasOf(service.spec) > 1,
    );
    if (holders.length > 1) return `several nodes have a volume with this name; ${bind}`;
    if (services.length + holders.length === 0) return 'no service mounts it, and no node has it';
    if (during === 'stop') return `stop needs a volume whose node the managers know; use pause, or ${bind}`;
    if (spread !== undefined) {
      return `each node that runs a task of service ${spread.spec.name} gets its own volume with this name; ${bind}`;
    }
    const hasOptions = services
      .flatMap((service) => volumeMounts(service.spec.task))
      .some(({ source, driver }) => source === name && driver !== undefined);
    if (hasOptions)
      return `it has a driver or options, so each node that runs its task gets a volume with this name; ${bind}`;
  }
  if (before !== '' && services.length === 0)
    return 'no service mounts it, in which the pre-backup command could run';
  const node = view.nodes.get(volume?.nodeId ?? '');
  const feature = laterFeatureOf(spec);
  if (node === undefined || feature === undefined || nodeHas(node, 'backupOptions')) return undefined;
  return `its node ${nodeName(node)} runs an earlier version of Skep without support for ${feature}; upgrade it`;
}

/** Returns the names that a template has in the slots of a stack's services. */
export function namesOfTemplate(
  view: StoreView,
  stack: string | undefined,
  template: string,
): readonly string[] {
  const volumes = [...view.services.values()]
    .filter((service) => stackOf(service) === stack && !isCommandJob(service))
    .flatMap((service) => [...slotsWithVolumes(view, service), ...slotsOf(service)].flatMap(taskVolumes));
  return [...new Set(volumes.flatMap(({ name, mount }) => (mount.source === template ? name : [])))];
}

/** Returns the backups that `x-backup` stands for. With a template, `decideBackups` adds those of later slots and nodes. */
function expandedSpecs(
  view: StoreView,
  stack: string,
  spec: BackupSpec,
): readonly { readonly spec: BackupSpec; readonly template?: string }[] {
  const template = spec.volume;
  const ofNodes = coveredNodeVolumes(view, stack, spec);
  if (ofNodes.length > 0) return ofNodes.map((volume) => ({ spec: { ...spec, volume }, template }));
  if (!template.includes('{{')) return [{ spec }];
  requireAbility(view, 'volumesOfSlots', 'x-backup for a name with a template');
  const names = namesOfTemplate(view, stack, template).filter(
    (name, index) => index === 0 || view.volumes.has(name),
  );
  // The settings need a volume until the first task has one.
  if (names.length === 0) names.push(...possibleNodeVolumes(view, stack, template).slice(0, 1));
  if (names.length === 0) {
    throw invalidArgument(
      `x-backup cannot cover volume ${template}: no replica has it on whichever node it runs`,
      {
        help: 'skep swarm backup covers the volumes of all nodes',
      },
    );
  }
  return names.map((volume) => ({ spec: { ...spec, volume }, template }));
}

/** Returns the stacks that declare a backup. The last one has given it its settings. */
function declarationsOf({ otherStacks, stack, spec, template }: Backup): readonly BackupDeclaration[] {
  // The backup of a new slot begins as a copy of another one.
  const others = (otherStacks?.items ?? []).map((one) => ({
    ...one,
    spec: { ...one.spec, volume: spec.volume },
  }));
  return stack === undefined ? others : [...others, { stack, spec, ...(template && { template }) }];
}

function withDeclarations(backup: Backup, all: readonly BackupDeclaration[], nowMs: number): Backup {
  const { template: _template, otherStacks: _others, nextAtMs: plannedMs, ...rest } = backup;
  const next = {
    ...rest,
    ...all.at(-1),
    ...(all.length > 1 && { otherStacks: { items: all.slice(0, -1) } }),
  };
  const schedule = scheduleOfBackup(next.spec);
  const nextAtMs = isSameData(schedule, scheduleOfBackup(backup.spec))
    ? plannedMs
    : schedule && nextTimeMs(schedule, nowMs);
  return { ...next, ...(nextAtMs !== undefined && { nextAtMs }) };
}

interface Effect {
  readonly change?: Change;
  readonly warning?: string;
}

function described({ spec }: Backup): string {
  return `the backups of volume ${spec.volume} to ${spec.to}`;
}

function declare(
  view: StoreView,
  { nowMs, isLimited }: RuleContext,
  backup: Backup,
  declaration: BackupDeclaration,
): Effect {
  const { stack } = declaration;
  const before = view.backups.get(backup.id);
  const earlier = before === undefined ? [] : declarationsOf(before);
  const others = earlier.filter((one) => one.stack !== stack);
  const isRepeated = earlier.some((one) => isSameData(one, declaration));
  if (isRepeated && (isLimited === true || isSameData(before?.spec, backup.spec))) return {};
  const change: Change = { kind: 'put', object: withDeclarations(backup, [...others, declaration], nowMs) };
  if (before === undefined || before.stack === stack) return { change };
  const origin = before.stack === undefined ? 'were set up by hand' : `are also in stack ${before.stack}`;
  const end =
    others.length > 0 && managersHave(view, 'owners') ? 'last while a stack has them' : 'end with it';
  return { change, warning: `${described(backup)} ${origin}; they now follow stack ${stack}, and ${end}` };
}

function withdraw(view: StoreView, { nowMs, isLimited }: RuleContext, backup: Backup, stack: string): Effect {
  const { id, spec } = backup;
  if (isLimited === true) return { warning: `${described(backup)} go on: a deployer cannot end them` };
  const others = declarationsOf(backup).filter((one) => one.stack !== stack);
  if (others.length > 0) {
    return {
      change: { kind: 'put', object: withDeclarations(backup, others, nowMs) },
      warning: `${described(backup)} go on: stack ${others.at(-1)?.stack} has them too`,
    };
  }
  const change: Change = { kind: 'remove', objectKind: 'backup', id };
  const users = servicesMounting(view, spec.volume).flatMap((service) =>
    stackOf(service) === stack ? [] : service.spec.name,
  );
  if (users.length === 0) return { change };
  return { change, warning: `${described(backup)} end, although ${shortList(users)} still mounts it` };
}

export interface StackBackups {
  readonly isKeyNew: boolean;
  readonly warnings: readonly string[];
  readonly changedVolumes: readonly string[];
  /** Those of `changedVolumes` that lose a schedule. */
  readonly endedVolumes: readonly string[];
}

/** Replaces the backup schedules of a stack with those in its file. Existing data in the storage is not deleted. */
export function stackBackupsRule(
  view: StoreView,
  context: RuleContext,
  stack: string,
  specs: readonly BackupSpec[],
): Outcome<StackBackups> {
  const changes: Change[] = [];
  const warnings: string[] = [];
  const [changed, ended, keptIds] = [new Set<string>(), new Set<string>(), new Set<string>()];
  const apply = ({ id, spec }: Backup, { change, warning }: Effect): void => {
    if (warning !== undefined) warnings.push(warning);
    if (change === undefined) return;
    changes.push(change);
    const after = change.kind === 'put' && change.object.kind === 'backup' ? change.object.spec : undefined;
    if (after === undefined) ended.add(spec.volume);
    if (!isSameData(view.backups.get(id)?.spec, after)) changed.add(spec.volume);
  };
  let isKeyNew = false;
  for (const { spec, template } of specs.flatMap((written) => expandedSpecs(view, stack, written))) {
    // The file has all settings, so those that it omits are removed.
    const request = { spec: { beforeService: '', beforeTimeoutMs: 0, ...spec }, environment: {}, now: false };
    const { backup, newKey } = backUpVolumeRule(view, context, request).result;
    keptIds.add(backup.id);
    warnings.push(...stepWarnings(spec.schedule));
    const problem = template === undefined ? whyFailing(view, backup.spec) : undefined;
    if (problem !== undefined) warnings.push(`the backups of volume ${spec.volume} can fail: ${problem}`);
    apply(
      backup,
      declare(view, context, backup, { stack, spec: backup.spec, ...(template && { template }) }),
    );
    const { cluster } = view;
    if (newKey === undefined || isKeyNew || cluster === undefined) continue;
    isKeyNew = true;
    changes.push({ kind: 'put', object: { ...cluster, backupKey: newKey } });
  }
  for (const backup of view.backups.values()) {
    if (!keptIds.has(backup.id) && declarationsOf(backup).some((one) => one.stack === stack))
      apply(backup, withdraw(view, context, backup, stack));
  }
  // Backups that go to another storage from now on do not end.
  const going = new Set(
    changes.flatMap((one) =>
      one.kind === 'put' && one.object.kind === 'backup' ? one.object.spec.volume : [],
    ),
  );
  const endedVolumes = [...ended].filter((volume) => !going.has(volume));
  return { changes, result: { isKeyNew, warnings, changedVolumes: [...changed], endedVolumes } };
}
