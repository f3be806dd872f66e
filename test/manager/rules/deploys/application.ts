import assert from 'node:assert/strict';
import { stackRequest } from '../../../../cli/commands/stack/deploy.ts';
import { type Deploy, isWanted } from '../../../../lib/domain/objects.ts';
import { rollBackStackRule } from '../../../../manager/rules/deploys/history.ts';
import { findService } from '../../../../manager/rules/find.ts';
import type { RuleContext } from '../../../../manager/rules/rule.ts';
import { deployStackSteps } from '../../../../manager/rules/stacks/stack-rules.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { controlMethods } from '../../../../proto/services.ts';
import { readStack } from '../../../../stack/read-stack.ts';
import { openShop } from '../../orchestrator/rollout/shop.ts';

export const OR_BACK = { rollbackOnFailure: { timeoutMs: 600_000 } };

export async function requestOf(file: object, name = 'app'): Promise<DeployStackRequest> {
  const contents = new Map([
    ['/app/stack.yml', Buffer.from(JSON.stringify(file))],
    ['/app/.env', null],
    ['/app/one', Buffer.from('one')],
    ['/app/two', Buffer.from('two')],
  ]);
  const { result, findings } = readStack(
    name,
    { files: ['/app/stack.yml'], folder: '/app', environment: {} },
    contents,
  );
  assert.ok(result, findings[0]?.message);
  const { request } = controlMethods.deployStack;
  const terminal = { environment: {}, writeError: () => undefined };
  return request.decode(request.encode(await stackRequest({ terminal }, {}, result)));
}

/** Returns a swarm for the stack `app`, whose images behave as in {@link openShop}. */
export function openApplication({ closesPaths = true } = {}) {
  const shop = openShop({ closesPaths });
  const { view } = shop;
  const wait = () => shop.ask(() => ({ changes: [], result: undefined }));
  const ended = (id = ''): Deploy => {
    wait();
    return view.deploys.get(id) ?? assert.fail('there is no deploy');
  };
  const ruleOf = async (
    file: object,
    options: Partial<DeployStackRequest>,
    by: Partial<RuleContext> = {},
  ) => {
    const request = { ...(await requestOf(file, options.name)), ...options };
    return (current: StoreView, context: RuleContext) => {
      const steps = deployStackSteps(current, { ...context, ...by }, request, new Map());
      for (;;) {
        const { done, value } = steps.next();
        if (done) return value;
      }
    };
  };
  return {
    ...shop,
    wait,
    /** Returns the deploy as it is a minute later. */
    deploy: async (file: object, options: Partial<DeployStackRequest> = {}, by?: Partial<RuleContext>) =>
      ended(shop.ask(await ruleOf(file, options, by)).deployId),
    /** Returns the deploy as it is just under half a minute later. */
    deployBriefly: async (file: object, options: Partial<DeployStackRequest> = {}) =>
      view.deploys.get(shop.ask(await ruleOf(file, options)).deployId ?? ''),
    /** Returns what deploying the file would change. */
    plan: async (file: object) =>
      (await ruleOf(file, {}))(view, { nowMs: 0, newId: () => 'unstored' })
        .result.parts.filter(({ outcome }) => outcome !== 'unchanged')
        .map(({ name, outcome }) => `${name} ${outcome}`),
    rollBack: (to?: number) =>
      ended(
        shop.ask((current, context) =>
          rollBackStackRule(current, context, { name: 'app', ...(to !== undefined && { to }) }),
        ).deployId,
      ),
    service: (name: string) => findService(view, `app_${name}`),
    stateOf: (id: string) => ended(id).state,
    /** Ends the newest task of a service. */
    endTask: (name: string, state: 'COMPLETE' | 'FAILED') =>
      shop.ask((_view, { nowMs }) => {
        const task = view.tasksOfService(findService(view, `app_${name}`).id).at(-1) ?? assert.fail();
        const status = { state, timestampMs: nowMs, message: '' };
        const object = { ...task, status, statusAppliedAtMs: nowMs };
        return { changes: [{ kind: 'put', object }], result: undefined };
      }),
    running: () =>
      [
        ...new Set(
          [...view.tasks.values()]
            .filter((task) => isWanted(task) && task.status.state === 'RUNNING')
            .map(({ spec }) => spec.container.image),
        ),
      ].sort(),
  };
}

export function resultsOf({ state, parts }: Deploy): string {
  return `${state}: ${parts
    .flatMap(({ name, result }) => (result ? `${name} ${result}` : []))
    .sort()
    .join(', ')}`;
}
