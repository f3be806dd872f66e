import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { KernelState } from '../../../../agent/network/core/kernel-state.ts';
import { taskLinkIndex, taskLinkName } from '../../../../agent/network/core/names.ts';
import {
  hostObjects,
  type LinkAddress,
  type LinkObjects,
  linkSteps,
  type TaskLink,
  taskObjects,
} from '../../../../agent/network/link/core/task-link.ts';
import { applyMessages, EMPTY_STATE } from '../model-kernel.ts';

/** One entry per network, with IPv4 or with both families. */
const addresses: fc.Arbitrary<readonly LinkAddress[]> = fc.subarray([1, 2, 3, 4, 5]).map((networks) =>
  networks.map((network) => ({
    address: `10.9.${network}.7`,
    address6: network % 2 === 0 ? `fd09:${network}::7` : null,
    subnets: network === 5 ? [] : [`10.9.${network}.0/24`, `10.10.${network}.0/24`],
    subnet6: network % 2 === 0 ? `fd09:${network}::/64` : null,
    internal: network === 2,
    ingress: network === 3,
    mtu: network === 4 ? 1_420 : null,
  })),
);

const linkWith = (carried: readonly LinkAddress[]): TaskLink => ({
  name: taskLinkName('c'),
  index: taskLinkIndex('c'),
  addresses: carried,
});

const stateOf = ({ addresses: own, neighbours, routes }: LinkObjects): KernelState => ({
  ...EMPTY_STATE,
  addresses: own,
  neighbours,
  routes,
});

/** Returns equal text for equal objects in any field order. */
const textOf = (item: object): string => JSON.stringify(Object.entries(item).sort());

const sorted = ({ addresses: own, neighbours, routes }: LinkObjects) =>
  [own.map(({ isOffLink: _, ...listed }) => listed), neighbours, routes].map((items) =>
    items.map(textOf).sort(),
  );

describe('a link change of a running container', () => {
  it('has the same result as a new link', async () => {
    await fc.assert(
      fc.property(addresses, addresses, (before, after) => {
        const [from, to] = [linkWith(before), linkWith(after)];
        let host = stateOf(hostObjects(from));
        let container = stateOf(taskObjects(from));
        for (const { side, messages } of linkSteps(from, to)) {
          if (side === 'host') host = applyMessages(host, messages);
          else container = applyMessages(container, messages);
        }
        assert.deepEqual(sorted(container), sorted(taskObjects(to)));
        assert.equal(
          host.addresses.some(({ linkIndex }) => linkIndex === 1),
          [...before, ...after].some(({ address6 }) => address6 !== null),
        );
        // The gateway address of the node remains, as other tasks use it too.
        const kept = host.addresses.filter(({ linkIndex }) => linkIndex !== 1);
        const wanted = hostObjects(to).addresses.filter(({ linkIndex }) => linkIndex !== 1);
        assert.deepEqual(
          sorted({ ...host, addresses: kept }),
          sorted({ ...hostObjects(to), addresses: wanted }),
        );
      }),
    );
  });

  it('never removes routes that exist before and after it', async () => {
    await fc.assert(
      fc.property(addresses, addresses, (before, after) => {
        const [from, to] = [linkWith(before), linkWith(after)];
        const both = taskObjects(to).routes.map(textOf);
        const unchanged = new Set(
          taskObjects(from)
            .routes.map(textOf)
            .filter((route) => both.includes(route)),
        );
        let state = stateOf(taskObjects(from));
        for (const { side, messages } of linkSteps(from, to)) {
          for (const message of side === 'container' ? messages : []) {
            state = applyMessages(state, [message]);
            const current = new Set(state.routes.map(textOf));
            for (const route of unchanged) assert.ok(current.has(route));
          }
        }
      }),
    );
  });
});
