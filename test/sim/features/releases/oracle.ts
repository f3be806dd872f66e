import assert from 'node:assert/strict';
import type { TaskSpec } from '../../../../lib/domain/objects.ts';
import { type Change, isWanted, type Service, type Task } from '../../../../lib/domain/objects.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { filesOfSpec } from '../../../../lib/services/file-versions.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { isApplication } from '../../cluster/applications.ts';
import { isMigration, MIGRATION_MS, versionOf } from '../../cluster/versions.ts';
import type { World } from '../../cluster/world.ts';

/** The cases that many seeds have to reach. */
const CASES = [
  'versions that ran',
  'failed migrations',
  'paused updates',
  'withdrawn releases',
  'failed commits',
  'healed drifts',
  'tracked images',
  'awaited updates',
  'awaited failures',
  'awaited promotions',
  'failed versions tried on request',
  'refused rollbacks',
  'images taken back after a rotation',
  'updates of sleeping services',
] as const;

export type Counts = Record<(typeof CASES)[number], number>;

/** Returns the number of the content of the secret. */
function contentOf({ container }: TaskSpec): number {
  return filesOfSpec(container, 'secret')[0]?.version ?? 1;
}

interface Version {
  /** The content of the secret when a service first got the version. */
  firstContent?: number;
  /** The virtual time at which its migration first succeeds. */
  migratedAtMs?: number;
  /** Whether its service has had it without a command before the deploy. */
  needsNoMigration?: boolean;
  /** `ran` is final: it has passed its update or its canary. */
  state: 'new' | 'failed' | 'ran';
  /** How often users have asked for it, without the comebacks that this has explained. */
  orders: number;
}

const isStopped = ({ updateStatus }: Service): boolean => updateStatus?.state === 'paused';
const isBeside = ({ release }: Service): boolean =>
  ['starting', 'watching', 'keeping'].includes(release?.state ?? '');

/**
 * Checks two rules, with what it knows of the programs and of the user's orders. Rule 1: a version that failed does not
 * come back by itself, and none starts without its migration or its canary. Rule 2: taking back an image does not take
 * back a secret.
 */
export function createReleaseOracle(world: World) {
  const counts = Object.fromEntries(CASES.map((name) => [name, 0])) as Counts;
  const versions: Version[] = [];
  const services = new Map<string, Service>();
  /** The version that each slot had last, by service and slot. */
  const slots = new Map<string, Set<number>>();
  /** The content of the last rotation that reached each service by itself, not together with an image. */
  const keptContents = new Map<string, number>();
  /** The services of which a version has run. */
  const proven = new Set<string>();
  const seenTasks = new Set<string>();
  const known = (number: number): Version => {
    versions[number] ??= { state: 'new', orders: 0 };
    return versions[number];
  };
  world.versions.orders.add((number) => {
    if (!Number.isNaN(number)) known(number).orders += 1;
  });

  function comeBack(name: string, number: number, how: string): void {
    const version = known(number);
    if (version.state !== 'failed') return;
    assert.ok(
      version.orders > 0,
      `rule 1: ${name} ${how} the failed version ${number}, and nobody asked for it`,
    );
    version.orders -= 1;
    version.state = 'new';
    counts['failed versions tried on request'] += 1;
  }

  function noteFailure(number: number, kind: keyof Counts): void {
    const version = known(number);
    if (version.state !== 'new') return;
    version.state = 'failed';
    counts[kind] += 1;
  }

  function checkService(before: Service | undefined, service: Service): void {
    const { spec, updateStatus, release, deployment } = service;
    const [number, content] = [versionOf(spec.task), contentOf(spec.task)];
    const version = known(number);
    const earlier = before === undefined ? undefined : versionOf(before.spec.task);
    if (before !== undefined && earlier !== undefined && earlier !== number) {
      const had = keptContents.get(service.id) ?? 1;
      assert.ok(content >= had, `rule 2: ${spec.name} goes from content ${had} of its secret to ${content}`);
      if (content > (version.firstContent ?? content)) counts['images taken back after a rotation'] += 1;
      if (isBeside(before) && updateStatus?.reason?.startsWith('update rolled back') === true) {
        noteFailure(earlier, 'withdrawn releases');
      } else if (updateStatus?.state === 'rollback_started' && updateStatus.reason !== undefined) {
        noteFailure(earlier, 'paused updates');
      }
      if ('replicas' in before.spec.mode && before.spec.mode.replicas === 0)
        counts['updates of sleeping services'] += 1;
    }
    version.needsNoMigration ||= spec.deployCommands === undefined;
    version.firstContent ??= content;
    if (before !== undefined && earlier === number && content !== contentOf(before.spec.task))
      keptContents.set(service.id, content);
    // The rotation itself has failed.
    if (isStopped(service) && version.state === 'ran') keptContents.delete(service.id);
    // A service that was created anew has no history.
    if (before === undefined && version.state === 'failed') version.state = 'new';
    // Without an earlier version, new content of a secret or config is a repair of the only one (secrets.md).
    if (
      before !== undefined &&
      earlier === number &&
      isStopped(before) &&
      !proven.has(service.id) &&
      !isSameData(spec.task, before.spec.task)
    )
      version.orders += 1;
    if (earlier !== number) comeBack(spec.name, number, 'returns to');
    else if (!isStopped(service)) comeBack(spec.name, number, 'continues with');
    if (isStopped(service))
      noteFailure(number, deployment?.phase === 'failed' ? 'failed migrations' : 'paused updates');
    const hasAllTraffic = release?.state === 'keeping' && release.newVersion === service.specVersion;
    const isSettled = service.unproven !== 'spec' && !['before', 'failed'].includes(deployment?.phase ?? '');
    if (isSettled) proven.add(service.id);
    if (version.state === 'new' && (hasAllTraffic || isSettled)) {
      version.state = 'ran';
      counts['versions that ran'] += 1;
    }
  }

  function checkNewTask(task: Task, states: readonly Service[]): void {
    const number = versionOf(task.spec);
    const key = `${task.serviceId} ${task.slot}`;
    const isRestart = slots.get(key)?.has(number) === true;
    slots.set(key, (slots.get(key) ?? new Set<number>()).add(number));
    const { state } = known(number);
    // One entry can restart a task and then return to a version with other settings.
    const service = states.find(({ specVersion }) => specVersion === task.specVersion) ?? states[0];
    if (service === undefined || state === 'ran' || !isWanted(task)) return;
    // One entry can create a task and then pause its update.
    const wasStopped = states.every(isStopped);
    assert.ok(
      state !== 'failed' || isRestart || !wasStopped,
      `rule 1: ${task.serviceName} fills slot ${task.slot} with the failed version ${number}`,
    );
    // A canary needs an earlier version that has run.
    assert.ok(
      service.spec.release === undefined || !proven.has(service.id) || states.some(isBeside),
      `rule 1: ${task.serviceName} starts version ${number} without its ${service.spec.release?.kind} update`,
    );
  }

  function check(view: StoreView, changes: readonly Change[]): void {
    const before = new Map(services);
    for (const change of changes) {
      if (change.kind !== 'put' || change.object.kind !== 'service') continue;
      const service = change.object;
      if (!isApplication(service.spec)) continue;
      checkService(services.get(service.id), service);
      services.set(service.id, service);
    }
    for (const change of changes) {
      if (change.kind !== 'put' || change.object.kind !== 'task' || seenTasks.has(change.object.id)) continue;
      const task = change.object;
      seenTasks.add(task.id);
      const states = [view.services.get(task.serviceId), before.get(task.serviceId)];
      if (services.has(task.serviceId))
        checkNewTask(
          task,
          states.filter((state) => state !== undefined),
        );
    }
  }

  return {
    counts,
    hasFailed: (number: number): boolean => known(number).state === 'failed',
    checkEntry: check,
    checkStart({ spec, serviceId, serviceName }: Task): void {
      const number = versionOf(spec);
      if (Number.isNaN(number)) return;
      const version = known(number);
      const nowMs = world.schedule.nowMs();
      if (isMigration(spec)) {
        if (world.versions.flawOf(spec) !== 'unmigratable') version.migratedAtMs ??= nowMs + MIGRATION_MS;
        return;
      }
      const needsMigration = services.has(serviceId) && version.needsNoMigration !== true;
      const isMigrated = (version.migratedAtMs ?? Number.POSITIVE_INFINITY) <= nowMs;
      assert.ok(
        !needsMigration || isMigrated,
        `rule 1: ${serviceName} starts version ${number} without its migration`,
      );
    },
  };
}

export type ReleaseOracle = ReturnType<typeof createReleaseOracle>;
