import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { KernelLink, KernelState } from '../../../agent/network/core/kernel-state.ts';
import { MAIN_TABLE, taskLinkIndex, taskLinkName, taskMac } from '../../../agent/network/core/names.ts';
import { EMPTY_PLAN, planNode } from '../../../agent/network/core/node-plan.ts';
import { reconcile, removeEverything, stateOfPlan } from '../../../agent/network/core/reconcile.ts';
import { taskRoute } from '../../../agent/network/link/core/task-link.ts';
import { applyMessages, EMPTY_STATE } from './model-kernel.ts';
import { networkStateArbitrary } from './network-state-arbitrary.ts';

const FACTS = { nodeId: 'n1', dataPathAddress: '192.0.2.1', dataPathPort: 4789 };

function taskLink(taskId: string): KernelLink {
  const name = taskLinkName(taskId);
  return { index: taskLinkIndex(taskId), name, mac: '', mtu: 1450, up: true, vxlan: null };
}

/** A kernel with foreign configuration, and the links of some tasks. */
const foreign: KernelState = {
  ...EMPTY_STATE,
  links: [
    { index: 2, name: 'eth0', mac: '00:00:5e:00:53:01', mtu: 1500, up: true, vxlan: null },
    ...['task0', 'task1', 'task2'].map(taskLink),
  ],
  addresses: [{ linkIndex: 2, address: '192.0.2.1', prefixLength: 24 }],
  routes: [{ ...taskRoute('192.0.2.77', 2), protocol: 3 }],
  rules: [
    { family: 4, priority: 32_766, mark: null, action: { kind: 'table', table: MAIN_TABLE }, protocol: 2 },
  ],
};

const applyPlan = (state: KernelState, plan: Parameters<typeof reconcile>[0]) => {
  const { additions, removals } = reconcile(plan, state);
  return applyMessages(applyMessages(state, additions), removals);
};

describe('reconciling the kernel with the plan of a node', () => {
  it('needs no further changes after one run, from any earlier state', async () => {
    await fc.assert(
      fc.property(networkStateArbitrary, networkStateArbitrary, (earlier, later) => {
        const plan = planNode(later, FACTS);
        const after = applyPlan(applyPlan(foreign, planNode(earlier, FACTS)), plan);
        assert.deepEqual(reconcile(plan, after), { additions: [], removals: [] });
      }),
    );
  });

  it('needs no changes for the state that a plan predicts', async () => {
    await fc.assert(
      fc.property(networkStateArbitrary, (networkState) => {
        const plan = planNode(networkState, FACTS);
        assert.deepEqual(reconcile(plan, stateOfPlan(plan, foreign.links)), { additions: [], removals: [] });
      }),
    );
  });

  it('plans no IPv6 configuration if the kernel has no IPv6', async () => {
    await fc.assert(
      fc.property(networkStateArbitrary, (networkState) => {
        const { addresses, routes, neighbours, rules, taskAddresses } = planNode(
          networkState,
          FACTS,
          1_450,
          false,
        );
        assert.doesNotMatch(JSON.stringify([addresses, neighbours, taskAddresses]), /::/);
        assert.ok(routes.every(({ destination }) => !destination.includes(':')));
        assert.ok(rules.every(({ family }) => family === 4));
      }),
    );
  });

  it('keeps the MAC address of a task, and corrects others', () => {
    const address = '10.50.1.10';
    const backend = {
      kind: 'backend' as const,
      id: 'task0',
      serviceId: 's1',
      nodeId: 'n1',
      taskName: 's1.1.task0',
      attachments: [{ networkId: 'one', address, aliases: [] }],
      ready: true,
    };
    const plan = planNode({ peers: [], networks: [], balancers: [], backends: [backend] }, FACTS);
    const withMac = (mac: string) => ({
      ...foreign,
      neighbours: [{ linkIndex: taskLinkIndex('task0'), address, mac, permanent: true }],
    });
    const touched = (mac: string) =>
      reconcile(plan, withMac(mac)).additions.filter(({ description }) => description.includes('neighbour'));
    assert.equal(touched(taskMac(taskLinkName('task0'))).length, 0);
    assert.equal(touched('02:00:00:00:00:09').length, 1);
  });

  it('creates no routes to local networks of other nodes', async () => {
    await fc.assert(
      fc.property(networkStateArbitrary, (networkState) => {
        const networks = networkState.networks.map((network) => ({
          ...network,
          local: network.id === 'one',
        }));
        const { routes } = planNode({ ...networkState, networks }, FACTS);
        const known = networks.some(({ id }) => id === 'one');
        const found = routes.some(
          ({ destination, gateway }) => gateway !== null && /^(10\.50\.1\.|fd50:0:0:1:)/.test(destination),
        );
        assert.ok(!known || !found);
      }),
    );
  });

  it('does not change foreign configuration, and can remove everything that it created', async () => {
    await fc.assert(
      fc.property(networkStateArbitrary, (networkState) => {
        const used = applyPlan(foreign, planNode(networkState, FACTS));
        const empty = applyPlan(used, EMPTY_PLAN);
        assert.deepEqual(empty.rules, foreign.rules);
        assert.ok(empty.routes.some((route) => route.protocol === 3));
        const removed = applyMessages(used, removeEverything(used));
        assert.deepEqual(removed, { ...foreign, links: foreign.links.slice(0, 1) });
      }),
    );
  });
});
