import assert from 'node:assert/strict';
import type { Context } from '../../../../cli/context.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { withContainer } from '../../cluster/applications.ts';
import { runClient } from '../../cluster/command-line.ts';
import { type Flaw, TAG, withVersion } from '../../cluster/versions.ts';
import type { World } from '../../cluster/world.ts';

const STACK = 'draft';
const LABELS = { [STACK_LABEL]: STACK };
const MAX_PAUSE_MS = 1_500;
const ROLLOUT_MS = 12_000;

function secretOf(name: string) {
  return { kind: 'secret', spec: { name, labels: LABELS }, data: Uint8Array.of(1) } as const;
}

function requestOf({ versions }: World, secretName: string, flaw: Flaw = 'none'): DeployStackRequest {
  const blank = blankServiceSpec('draft_site', { kind: 'replicated', replicas: 1 }, TAG);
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
