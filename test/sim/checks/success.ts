import assert from 'node:assert/strict';
import type { Service } from '../../../lib/domain/objects.ts';
import { isJob, replicasOf } from '../../../lib/services/service-mode.ts';
import { isRunning } from '../../../manager/orchestrator/slots.ts';
import { createMountLookup } from '../../../manager/rules/volumes/volume-users.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { CommandResult } from '../cluster/command-line.ts';
import { whileWatching } from '../cluster/command-line.ts';
import { isMigration, versionOf } from '../cluster/versions.ts';
import type { World } from '../cluster/world.ts';
import { members, serviceNamed } from '../cluster/world.ts';
import type { NodeMachine } from '../node/machine.ts';
import type { WebRequest } from '../node/proxy.ts';
import { visit } from '../node/proxy.ts';

/* Checks that the success of a command means that its versions run and are served. */

function hasContainer({ nodes }: World, taskId: string): boolean {
  return nodes.some(({ keeper }) => keeper.containers.get(taskId)?.state.exit === null);
}

/** Describes the first address of a service at which the node does not lead to its running containers. */
export function findUnserved(world: World, machine: NodeMachine, { id, spec }: Service): string | undefined {
  for (const { host, path, move } of spec.ingress?.routes ?? []) {
    if (move !== undefined) continue;
    const answer = visit(machine, { host, path });
    const address = `${host}${path} on ${machine.name}`;
    if (answer?.serviceId !== id) return `${address} does not lead to ${spec.name}`;
    if (answer.taskIds.length === 0) return `${address} has no task of ${spec.name}`;
    if (!answer.taskIds.every((taskId) => hasContainer(world, taskId)))
      return `${address} leads to a task that has ended`;
  }
  return undefined;
}

/** Reports whether a service runs in this version, as far as it can without its user. */
function runsVersion(view: StoreView, service: Service, version: number): boolean {
  const { id, spec } = service;
  const tasks = view.tasksOfService(id).filter((task) => versionOf(task.spec) === version);
  if (isJob(spec.mode) || isMigration(spec.task))
    return tasks.some(({ status }) => status.state === 'COMPLETE');
  const isTried = awaitsPromotion(service);
  return (
    tasks.filter(isRunning).length >= Math.min(replicasOf(spec.mode), isTried ? 1 : Number.POSITIVE_INFINITY)
  );
}

/** A command that ends here has passed no judgment on the version. */
function awaitsPromotion({ release }: Service): boolean {
  return release?.state === 'watching' && release.policy.promote === 'manual';
}

function checkServed(world: World, service: Service, { readyNodes }: CommandResult): void {
  if (replicasOf(service.spec.mode) === 0) return;
  for (const machine of readyNodes) {
    const problem = findUnserved(world, machine, service);
    // A fault or another user may just have ended a task. deploy-check.ts looks at the moment of the success.
    assert.ok(problem === undefined || !world.isCalm, `success: ${problem}`);
  }
}

function hasProvenVersion({ view, versions }: World, { id, spec, unproven }: Service): boolean {
  if (unproven === 'spec' || versions.flawOf(spec.task) !== 'none') return false;
  return (view?.tasksOfService(id) ?? []).some(
    (task) => versionOf(task.spec) === versionOf(spec.task) && task.runningSinceMs !== undefined,
  );
}

/** If a command keeps a version that has run, its other changes may first run in the version of the next user. */
function watchSuccessors(world: World, unchanged: readonly Service[]) {
  const kept = new Set(unchanged.filter((service) => hasProvenVersion(world, service)));
  const states = new Map<string, 'ordered' | 'ran'>();
  return {
    hasRun: (name: string): boolean => states.get(name) === 'ran',
    look(view: StoreView): void {
      for (const before of kept) {
        const service = view.services.get(before.id);
        if (service === undefined) continue;
        const [{ name }, version] = [service.spec, versionOf(service.spec.task)];
        if (version === versionOf(before.spec.task)) {
          // The command may have been stored after the other version, and then it does change the service.
          if (states.delete(name)) kept.delete(before);
        } else if (runsVersion(view, service, version)) states.set(name, 'ran');
        else if (!states.has(name)) states.set(name, 'ordered');
      }
    },
  };
}

/** Returns the IDs of the services that a backup or restore has stopped. */
function heldServiceIds(view: StoreView): readonly string[] {
  const usersOf = createMountLookup(view);
  return [...view.volumes.values()]
    .flatMap(({ id, hold }) => (hold === undefined ? [] : usersOf(id)))
    .map(({ id }) => id);
}

/** Runs a command that waits for these versions, which are given by the names of their services. */
export async function expectRunning(
  world: World,
  versions: ReadonlyMap<string, number>,
  command: () => Promise<CommandResult>,
): Promise<CommandResult> {
  const missing = new Map(versions);
  const isAsked = ({ spec }: Service) => versionOf(spec.task) === versions.get(spec.name);
  // The command does not change these, so their tasks also count after another user has ordered the next version.
  const unchanged = [...(world.view?.services.values() ?? [])].filter(isAsked);
  const unchangedIds = unchanged.map(({ id }) => id);
  const successors = watchSuccessors(world, unchanged);
  // A backup may stop a service before the command learns of its success, at which deploy-check.ts looks.
  const heldIds = new Set<string>();
  const look = (view: StoreView): void => {
    successors.look(view);
    for (const id of heldServiceIds(view)) heldIds.add(id);
    for (const service of view.services.values()) {
      const version = missing.get(service.spec.name);
      if (version === undefined || !(isAsked(service) || unchangedIds.includes(service.id))) continue;
      if (runsVersion(view, service, version)) missing.delete(service.spec.name);
    }
  };
  const result = await whileWatching(world, look, command);
  if (!result.isSuccess) return result;
  for (const [name, version] of versions) {
    const service = serviceNamed(world, name);
    assert.ok(
      !missing.has(name) || successors.hasRun(name),
      `success: version ${version} of ${name} has not run`,
    );
    if (service !== undefined && world.versions.flawOf(service.spec.task) !== 'crashes') {
      if (!heldIds.has(service.id)) checkServed(world, service, result);
    } else if (
      world.isCalm &&
      service !== undefined &&
      replicasOf(service.spec.mode) > 0 &&
      !awaitsPromotion(service)
    )
      assert.fail(`success: version ${version} of ${name} is between two crashes`);
  }
  return result;
}

/** Checks that no node admits a request that a successful command has shut out from a service, unless it says so. */
export function checkShutOut(
  world: World,
  result: CommandResult,
  serviceId: string,
  request: WebRequest,
): void {
  for (const machine of members(world)) {
    const answer = visit(machine, request);
    if (answer?.serviceId !== serviceId || !answer.isAdmitted) continue;
    const problem = `success: ${machine.name} still admits ${JSON.stringify(request)}`;
    assert.ok(!result.readyNodes.includes(machine) || result.output.includes('has not reached'), problem);
  }
}
