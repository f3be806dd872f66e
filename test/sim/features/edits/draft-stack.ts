import assert from 'node:assert/strict';
import type { Context } from '../../../../cli/context.ts';
import type { ServiceSpec, Task } from '../../../../lib/domain/objects.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { withContainer } from '../../cluster/applications.ts';
import { leader, start } from '../../cluster/cluster.ts';
import { runClient } from '../../cluster/command-line.ts';
import { stopManager } from '../../cluster/manager.ts';
import { type Flaw, TAG, versionOf, withVersion } from '../../cluster/versions.ts';
import { members, serviceNamed, type World } from '../../cluster/world.ts';
import { runningContainers } from '../../node/machine.ts';
import { deployAndWait } from '../stacks/deploys.ts';
import { withAddresses } from '../stacks/stack-file.ts';

const STACK = 'draft';
const LABELS = { [STACK_LABEL]: STACK };
const MAX_PAUSE_MS = 1_500;
const ROLLOUT_MS = 12_000;
const SITE = 'draft_site';
const VISIT_PERIOD_MS = 500;
const STARVED_MS = 30_000;

function secretOf(name: string) {
  return { kind: 'secret', spec: { name, labels: LABELS }, data: Uint8Array.of(1) } as const;
}

function requestOf({ versions }: World, secretName: string, flaw: Flaw = 'none'): DeployStackRequest {
  const blank = blankServiceSpec(SITE, { kind: 'replicated', replicas: 1 }, TAG);
  const secrets = { items: [{ name: secretName, target: 'key', uid: '0', gid: '0', mode: 0o444 }] };
  const spec = withContainer({ ...blank, labels: LABELS }, { secrets, stopGracePeriodMs: 500 });
  return {
    name: STACK,
    services: [{ spec: withVersion(spec, versions.add(flaw)) }],
    networks: [],
    externalNetworks: [],
    files: [secretOf(secretName)],
    prune: false,
    resolveImage: 'never',
  };
}

/** Removes a stack without waiting, and deploys it again with a new secret, in one call or part by part. */
export function removeAndDeployAgain(world: World): Promise<unknown> {
  const { chance, clock } = world.inputs;
  const wait = () => pause(clock, chance.below(MAX_PAUSE_MS));
  const name = `draft_key${world.view?.index}`;
  return runClient(world, `stack rm --detach ${STACK}, and a new deploy`, async ({ control }: Context) => {
    await control().deployStack(requestOf(world, 'draft_key'));
    await wait();
    await control().removeStack({ reference: STACK });
    if (chance.happens(0.5)) await wait();
    const request = requestOf(world, name);
    const isInOneCall = chance.happens(0.3);
    if (isInOneCall) await control().deployStack(request);
    else await control().createFile(secretOf(name));
    await wait();
    const names = [...(world.view?.secrets.values() ?? [])].map(({ spec }) => spec.name);
    assert.ok(names.includes(name), `removal: ${name} is deleted by an earlier stack rm`);
    if (!isInOneCall) for (const { spec } of request.services) await control().createService({ spec });
    await control().removeStack({ reference: STACK });
  });
}

/** Deploys a new service that crashes, and repairs it while that deploy is open. */
export function repairNewService(world: World): Promise<unknown> {
  const { chance, clock } = world.inputs;
  return runClient(world, `stack deploy --detach ${STACK}, twice`, async ({ control }: Context) => {
    const { deployId = '' } = await control().deployStack(requestOf(world, 'draft_key', 'crashes'));
    await pause(clock, chance.below(2 * MAX_PAUSE_MS));
    await control().deployStack(requestOf(world, 'draft_key'));
    await pause(clock, ROLLOUT_MS);
    const { state, parts = [] } = world.view?.deploys.get(deployId) ?? {};
    const isTarget = state === 'succeeded' && parts.every(({ result }) => result !== 'replaced');
    assert.ok(!isTarget, 'success: a rollback would return to a version that only crashed');
    await control().removeStack({ reference: STACK });
  });
}

function edited(
  request: DeployStackRequest,
  edit: (spec: ServiceSpec) => readonly ServiceSpec[],
): DeployStackRequest {
  return {
    ...request,
    services: request.services.flatMap((one) => edit(one.spec)).map((spec) => ({ spec })),
  };
}

function isOfSite({ task }: { readonly task: Task }): boolean {
  return task.serviceName === SITE;
}

/** Sends `count` requests to each container of the site. */
function visit(world: World, count: number): void {
  for (const { keeper } of members(world)) {
    for (const { task } of runningContainers(keeper).filter(isOfSite)) {
      const requests = (keeper.answers.get(task.id)?.requests ?? 0) + count;
      const errors = world.versions.flawOf(task.spec) === 'errs' ? requests : 0;
      keeper.answers.set(task.id, { serviceId: task.serviceId, taskId: task.id, requests, errors });
    }
  }
}

/** Stops the leader near the end of the monitor time. */
export async function loseLeader(world: World): Promise<void> {
  const { chance, clock } = world.inputs;
  await pause(clock, 2 * MAX_PAUSE_MS + chance.below(MAX_PAUSE_MS));
  const machine = leader(world);
  if (machine === undefined) return;
  stopManager(machine, false, world.inputs);
  await pause(clock, 2 * MAX_PAUSE_MS);
  start(world, machine);
}

/** Deploys a bad version over one with visitors, and may rotate its secret, starve the nodes or lose the leader. The good one has to return. */
export async function breakWorkingSite(world: World): Promise<void> {
  const { chance, clock } = world.inputs;
  const siteWith = (flaw: Flaw) =>
    edited(requestOf(world, 'draft_key', flaw), (spec) => [
      withAddresses(spec, [{ host: 'draft.test', path: '' }]),
    ]);
  const versionNow = () => versionOf(serviceNamed(world, SITE)?.spec.task ?? assert.fail(`${SITE} is gone`));
  await runClient(world, `stack deploy --rollback-on-failure ${STACK}`, async (context) => {
    const { control } = context;
    for (const count of chance.pick([[20], [20, 3]])) {
      await deployAndWait(context, siteWith('none'));
      visit(world, count);
    }
    const good = versionNow();
    const bad = siteWith(chance.pick(['crashes', 'errs']));
    const { deployId = '' } = await control().deployStack({
      ...bad,
      rollbackOnFailure: { timeoutMs: 60_000 },
    });
    if (chance.happens(0.5)) {
      await pause(clock, chance.below(MAX_PAUSE_MS));
      const data = Uint8Array.of(2);
      await control().updateFile({
        kind: 'secret',
        reference: 'draft_key',
        data,
        addLabels: {},
        removeLabels: [],
      });
    }
    if (chance.happens(0.5)) {
      const spared = members(world).find(({ keeper }) => !runningContainers(keeper).some(isOfSite));
      for (const machine of members(world)) {
        if (machine === spared && chance.happens(0.5)) continue;
        machine.keeper.starvedUntilMs = world.schedule.nowMs() + STARVED_MS;
      }
    }
    if (chance.happens(0.5)) await loseLeader(world);
    do {
      visit(world, 2);
      await pause(clock, VISIT_PERIOD_MS);
    } while (world.view?.deploys.get(deployId)?.state === 'running');
    const { state, message } = world.view?.deploys.get(deployId) ?? {};
    assert.equal(
      versionNow(),
      good,
      `way back: ${SITE} keeps a bad version; its deploy is ${state}: ${message}`,
    );
  });
  await removeDraft(world);
}

function removeDraft(world: World): Promise<unknown> {
  return runClient(world, `stack rm ${STACK}`, ({ control }) => control().removeStack({ reference: STACK }));
}

function asStack(name: string, request: DeployStackRequest): DeployStackRequest {
  return edited({ ...request, name, files: [] }, (spec) => [
    { ...spec, name: spec.name.replace(STACK, name), labels: { [STACK_LABEL]: name } },
  ]);
}

/** Renames a service that writes to a folder, or its stack, with or without a prune and another command. */
export async function renameWriter(world: World, newStack?: string): Promise<void> {
  const { chance, clock } = world.inputs;
  const mounts = [{ kind: 'volume', source: 'draft_data', target: '/data', readOnly: false }] as const;
  const site = requestOf(world, 'draft_key');
  const fileWith = (name: string) =>
    edited(site, (spec) => [
      spec,
      withVersion(
        withContainer({ ...spec, name }, { mounts, args: [chance.pick(['serve', name])] }),
        world.versions.add('none'),
      ),
    ]);
  await runClient(world, `stack deploy ${STACK}, with a renamed writer`, async (context) => {
    const first = fileWith('draft_db');
    await deployAndWait(context, first);
    const second = { ...fileWith('draft_pg'), prune: chance.happens(0.5) };
    await context.control().deployStack(newStack === undefined ? second : asStack(newStack, first));
    for (let waitedMs = 0; waitedMs < ROLLOUT_MS; waitedMs += VISIT_PERIOD_MS) {
      await pause(clock, VISIT_PERIOD_MS);
      const writers = members(world)
        .flatMap(({ keeper }) => runningContainers(keeper))
        .filter(({ task, isToldToStop }) => !isToldToStop && isSameData(task.spec.container.mounts, mounts));
      assert.ok(writers.length <= 1, 'one writer: a renamed service runs twice');
    }
  });
  await removeDraft(world);
}

/** Renames a service that writes to a path of its node. */
export async function renameBoundWriter(world: World): Promise<void> {
  const mounts = [{ kind: 'bind', source: '/srv/draft', target: '/data', readOnly: false }] as const;
  const isWriter = ({ task }: { readonly task: Task }) => isSameData(task.spec.container.mounts, mounts);
  const node = world.view?.nodes
    .values()
    .find(({ spec, status }) => spec.availability === 'active' && status.state === 'ready');
  if (node === undefined) return;
  const fileWith = (name: string) =>
    edited(requestOf(world, 'draft_key'), (spec) => {
      const { task } = withContainer(spec, { mounts, stopGracePeriodMs: 3_000 });
      const placement = { ...task.placement, constraints: [`node.id==${node.id}`] };
      return [{ ...spec, name, task: { ...task, placement } }];
    });
  let hasOverlap = false;
  const stopWatching = world.containerStarts.add(({ keeper }, container) => {
    hasOverlap ||= isWriter(container) && runningContainers(keeper).some(isWriter);
  });
  await runClient(world, `stack deploy --prune ${STACK}, with a renamed writer`, async (context) => {
    await deployAndWait(context, fileWith('draft_db'));
    await deployAndWait(context, { ...fileWith('draft_pg'), prune: true });
    assert.ok(!hasOverlap, 'one writer: a renamed service starts while the old one stops');
  });
  stopWatching();
  await removeDraft(world);
}

export function renameStack(world: World): Promise<void> {
  return renameWriter(world, 'sketch');
}

/** Stops the site for a deploy, and takes that deploy back. */
export async function rollBackAfterMaintenance(world: World): Promise<void> {
  await runClient(world, `service scale ${SITE}=0, stack deploy and stack rollback`, async (context) => {
    const specNow = () => serviceNamed(world, SITE)?.spec ?? assert.fail(`${SITE} is gone`);
    await deployAndWait(context, requestOf(world, 'draft_key'));
    const { mode } = specNow();
    const spec = { ...specNow(), mode: { kind: 'replicated', replicas: 0 } } as const;
    await context.control().updateService({ reference: SITE, version: 0, rollback: false, spec });
    await deployAndWait(context, requestOf(world, 'draft_key'));
    await context.control().rollBackStack({ name: STACK });
    assert.deepEqual(specNow().mode, mode, `way back: a rollback stops ${SITE}`);
  });
  await removeDraft(world);
}
