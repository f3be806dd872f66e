import assert from 'node:assert/strict';
import type { NodeDescription } from '../../../lib/domain/objects.ts';
import { CONTROLLERS } from '../../../manager/control-loop.ts';
import type { Caller } from '../../../proto/messages.ts';
import { tokenCaller } from '../../samples/call.ts';
import { counter } from '../api/cluster-samples.ts';
import { openTwoStacks } from './two-stacks.ts';

export const BLOG_DEPLOYER = tokenCaller({ role: 'deployer', stack: 'blog' });

/** Adds the leader's records of owners to {@link openTwoStacks}, and the reports of its manager's node. */
export async function openOwnedSwarm() {
  const swarm = await openTwoStacks();
  const { store, skep, must, image } = swarm;
  const decide = CONTROLLERS.find(({ name }) => name === 'owners')?.decide;
  const settle = async (nowMs = Date.now()) => {
    for (let pass = 0; pass < 3; pass++)
      await store.update((view) => decide?.(view, { nowMs, newId: counter('x') }).changes ?? []);
  };
  const fileWith = (volume: string, keys = '', serviceKeys = '') =>
    `services: {db: {image: "${image}", volumes: ["${volume}:/d"], ${serviceKeys}}}\nvolumes: {${volume}: {${keys}}}`;
  return {
    ...swarm,
    settle,
    fileWith,
    async report(fields: Partial<NodeDescription>) {
      const node = store.view().nodes.get('m1');
      assert.ok(node?.description);
      const object = { ...node, description: { ...node.description, ...fields } };
      await store.update(() => [{ kind: 'put', object }]);
      await settle();
    },
    async deploy(caller: Caller, stack: string, file: string) {
      const output = await must(caller, `stack deploy -q --detach --resolve-image never -c - ${stack}`, file);
      await settle();
      return output;
    },
    async refuses(caller: Caller, line: string, reason: RegExp) {
      const { code, output } = await skep(caller, line);
      assert.match(output, reason, line);
      assert.notEqual(code, 0, line);
    },
  };
}
