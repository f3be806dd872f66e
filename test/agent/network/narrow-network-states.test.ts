import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { endedAddresses } from '../../../agent/network/connections/core/stale-connections.ts';
import {
  createNetworkStateNarrower,
  narrowToPeers,
  narrowToTasks,
} from '../../../agent/network/core/narrow-states.ts';
import { planNode } from '../../../agent/network/core/node-plan.ts';
import { reconcile, stateOfPlan } from '../../../agent/network/core/reconcile.ts';
import { MESH_FAMILIES } from '../../../agent/network/mesh/core/mesh-family.ts';
import { planMesh } from '../../../agent/network/mesh/core/mesh-plan.ts';
import { elementDifference, renderDifference } from '../../../agent/network/mesh/core/mesh-ruleset.ts';
import type { BackendItem, NetworkState } from '../../../lib/domain/assignment.ts';
import { networkStateArbitrary } from './network-state-arbitrary.ts';

const narrowNetworkStates = (before: NetworkState, after: NetworkState) =>
  createNetworkStateNarrower()(before, after);

const FACTS = { nodeId: 'n1', dataPathAddress: '192.0.2.1', dataPathPort: 4789 };

/** Two network states that share unchanged items, as in the agent. */
const pairArbitrary = fc
  .tuple(networkStateArbitrary, networkStateArbitrary, fc.func(fc.boolean()), fc.boolean())
  .map(([before, other, keeps, moves]): { before: NetworkState; after: NetworkState } => {
    const mix = <T extends { readonly id: string }>(one: readonly T[], two: readonly T[]): readonly T[] => {
      const ids = [...new Set([...one, ...two].map(({ id }) => id))].sort();
      return ids.flatMap((id) => {
        const found = (keeps(id) ? one : two).find((item) => item.id === id);
        return found === undefined ? [] : [found];
      });
    };
    const after = {
      peers: moves ? mix(before.peers, other.peers) : before.peers,
      networks: before.networks,
      balancers: mix(before.balancers, other.balancers),
      backends: mix(before.backends, other.backends),
    };
    return { before, after };
  });

const scriptLines = (before: NetworkState, after: NetworkState): readonly string[] =>
  MESH_FAMILIES.map((family) =>
    renderDifference(
      family,
      elementDifference(planMesh(before, FACTS)[family].elements, planMesh(after, FACTS)[family].elements),
    ),
  )
    .join('')
    .split('\n')
    .flatMap((line) => {
      const [, verb = '', list = ''] = /^(\w+ element ip6? skep \w+) \{ (.*) \}$/.exec(line) ?? [];
      return list.split(', ').map((item) => `${verb} ${item}`);
    })
    .sort();

const routeChanges = (before: NetworkState, after: NetworkState): readonly string[] => {
  const { additions, removals } = reconcile(planNode(after, FACTS), stateOfPlan(planNode(before, FACTS), []));
  return [...additions, ...removals].map(({ description }) => description).sort();
};

const BACKEND: BackendItem = {
  kind: 'backend',
  id: 'task1',
  serviceId: 's1',
  nodeId: 'n2',
  taskName: 's1.1.task1',
  attachments: [{ networkId: 'one', address: '10.50.1.11', aliases: [] }],
  ready: true,
};

describe('reducing two network states to their differences', () => {
  it('does not change the difference between their plans', async () => {
    await fc.assert(
      fc.property(pairArbitrary, ({ before, after }) => {
        const narrow = narrowNetworkStates(before, after);
        assert.deepEqual(scriptLines(narrow.before, narrow.after), scriptLines(before, after));
        assert.deepEqual(routeChanges(narrow.before, narrow.after), routeChanges(before, after));
        assert.deepEqual(endedAddresses(narrow.before, narrow.after), endedAddresses(before, after));
      }),
    );
  });

  it('needs only the changed tasks for routes and connections', async () => {
    await fc.assert(
      fc.property(pairArbitrary, ({ before, after }) => {
        const tasks = narrowToTasks(before, after);
        assert.deepEqual(routeChanges(tasks.before, tasks.after), routeChanges(before, after));
        assert.deepEqual(endedAddresses(tasks.before, tasks.after), endedAddresses(before, after));
      }),
    );
    const heir = { ...BACKEND, id: 'task2' };
    const other = { ...BACKEND, id: 'task3', attachments: [] };
    const before = { peers: [], networks: [], balancers: [], backends: [BACKEND, heir, other] };
    assert.deepEqual(narrowToTasks(before, { ...before, backends: [heir, other] }).after.backends, [heir]);
  });

  it('needs only the peers of those tasks, and none for the mesh', async () => {
    await fc.assert(
      fc.property(pairArbitrary, ({ before, after }) => {
        const tasks = narrowToTasks(before, after);
        const routed = narrowToPeers(tasks, FACTS.nodeId, [
          ...tasks.before.backends,
          ...tasks.after.backends,
        ]);
        assert.deepEqual(routeChanges(routed.before, routed.after), routeChanges(before, after));
        const balanced = narrowToPeers({ before, after }, FACTS.nodeId, []);
        assert.deepEqual(scriptLines(balanced.before, balanced.after), scriptLines(before, after));
      }),
    );
  });

  it('works for a sequence of pairs, also if some states between them are missing', async () => {
    await fc.assert(
      fc.property(fc.array(pairArbitrary, { maxLength: 5 }), (pairs) => {
        const narrow = createNetworkStateNarrower();
        for (const { before, after } of pairs) {
          const one = narrow(before, after);
          assert.deepEqual(scriptLines(one.before, one.after), scriptLines(before, after));
          const back = narrow(after, before);
          assert.deepEqual(scriptLines(back.before, back.after), scriptLines(after, before));
        }
      }),
    );
  });

  it('keeps only changed services', () => {
    const other = { ...BACKEND, id: 'task2', serviceId: 's2', attachments: [] };
    const before = { peers: [], networks: [], balancers: [], backends: [BACKEND, other] };
    const after = { ...before, backends: [{ ...BACKEND, ready: false }, other] };
    assert.deepEqual(narrowNetworkStates(before, after).after.backends, [{ ...BACKEND, ready: false }]);
    assert.deepEqual(narrowNetworkStates(before, before).after.backends, []);
  });

  it('keeps both states unchanged if another service has an address of a changed one', () => {
    const other = { ...BACKEND, id: 'task2', serviceId: 's2' };
    const before = { peers: [], networks: [], balancers: [], backends: [BACKEND, other] };
    const after = { ...before, backends: [other] };
    assert.deepEqual(narrowNetworkStates(before, after), { before, after });
  });
});
