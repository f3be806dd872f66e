import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import {
  blockContains,
  blockContains6,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
} from '../../../lib/network/ip-address.ts';
import { SUBNET_RETENTION_MS } from '../../../manager/allocator/allocation.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { NOW_MS, network, node, service, task } from '../api/cluster-samples.ts';
import { allocated, attachment, changed, ended, heldAddresses, on, smallCluster } from './network-samples.ts';

const FIXED = [{}, {}, {}, { address: '10.1.0.5' }, { vip: '10.1.0.6' }, { vip: '10.1.0.5' }] as const;

const anyStep = fc.oneof(
  fc.record({
    kind: fc.constant('service' as const),
    number: fc.nat(3),
    net: fc.constantFrom('small', 'given', 'six'),
    fixed: fc.constantFrom(...FIXED),
    mode: fc.constantFrom('vip' as const, 'dnsrr' as const),
  }),
  fc.record({ kind: fc.constant('remove' as const), number: fc.nat(3) }),
  fc.record({ kind: fc.constant('scale' as const), number: fc.nat(3), by: fc.nat(9) }),
  fc.record({ kind: fc.constant('end' as const), every: fc.integer({ min: 1, max: 4 }) }),
  fc.record({
    kind: fc.constant('run' as const),
    container: fc.nat(4),
    net: fc.constantFrom('small', 'six'),
  }),
  fc.record({ kind: fc.constant('rm' as const), container: fc.nat(4) }),
  fc.record({ kind: fc.constant('wait' as const) }),
);
type Step = typeof anyStep extends fc.Arbitrary<infer T> ? T : never;

/** Applies an action of a user or node, without the allocator. `at` makes new ids unique. */
function applyStep(view: StoreView, step: Step, at: number): readonly StoreObject[] {
  const all = changed(view, (one) => one);
  switch (step.kind) {
    case 'service': {
      const spec = on(step.net, step.net === 'given' ? step.fixed : {});
      const id = `s${step.number}`;
      const before = view.services.get(id);
      const fixed = { task: spec, endpoint: { mode: step.mode, ports: [] } };
      const made =
        before === undefined ? service(id, fixed) : { ...before, spec: { ...before.spec, ...fixed } };
      return [...all.filter((one) => one.id !== id), made];
    }
    case 'remove':
      // The tasks of the service end later.
      return all.filter(({ id }) => id !== `s${step.number}`);
    case 'scale': {
      const owner = view.services.get(`s${step.number}`);
      if (owner === undefined) return all;
      const made = Array.from({ length: step.by }, (_, index) =>
        task(`t${at}-${index}`, owner.id, 'NEW', { spec: owner.spec.task, createdAtMs: NOW_MS + at }),
      );
      return [...all, ...made];
    }
    case 'end':
      return all.map((one, place) => (one.kind === 'task' && place % step.every === 0 ? ended(one) : one));
    case 'run': {
      const box = attachment(`box${step.container}`, { networkId: step.net });
      return [...all.filter(({ id }) => id !== box.id), box];
    }
    case 'rm':
      return all.filter(({ id }) => id !== `a-box${step.container}`);
    case 'wait':
      return all;
  }
}

function checkAddresses(view: StoreView): void {
  const taken = new Map<string, string>();
  for (const [address, holder] of heldAddresses(view)) {
    assert.equal(taken.get(address), undefined, `${address} of ${holder}`);
    taken.set(address, holder);
  }
  const subnets = [...view.networks.values()].flatMap(({ subnet, moreSubnets = [], subnet6 }) => [
    subnet,
    ...moreSubnets,
    ...(subnet6 === undefined ? [] : [subnet6]),
  ]);
  assert.equal(new Set(subnets).size, subnets.length, 'no subnet belongs to two networks');
  for (const [address, holder] of taken) {
    const number = parseAddress(address);
    const address6 = parseAddress6(address) ?? 0n;
    const isInSubnet = subnets.some((text) => {
      const block = parseBlock(text);
      const block6 = parseBlock6(text);
      if (block !== undefined) return number !== undefined && blockContains(block, number);
      return number === undefined && block6 !== undefined && blockContains6(block6, address6);
    });
    assert.ok(isInSubnet, `${address} of ${holder} is in no subnet`);
  }
}

/** Checks that a task without a fixed address waits only while its network is full. */
function checkWaitingTasks(view: StoreView): void {
  const waiting = [...view.tasks.values()].filter(
    (each) => each.status.state === 'NEW' && view.services.has(each.serviceId),
  );
  for (const { id, status, spec } of waiting) {
    assert.ok(status.error !== undefined, `${id} shows why it waits`);
    const isFixed = spec.networks.some(({ address }) => address !== undefined);
    if (isFixed || /is in use by/.test(status.error)) continue;
    const net = view.networks.get(spec.networks[0]?.target ?? '');
    assert.match(net?.problem ?? '', /all \d+ addresses/, `${net?.spec.name} reports that it is full`);
  }
}

describe('addresses after any sequence of changes', () => {
  it('are unique, belong to a subnet of their network, and are assigned to every task that can have one', async () => {
    await fc.assert(
      fc.property(fc.array(anyStep, { minLength: 5, maxLength: 40 }), (steps) => {
        let nowMs = NOW_MS;
        let view = allocated([
          smallCluster('10.0.0.0/27'),
          node('n1'),
          network('small'),
          network('given', { subnet: '10.1.0.0/28' }),
          network('six', { ipv6: true }),
        ]);
        for (const [at, step] of steps.entries()) {
          nowMs += step.kind === 'wait' ? SUBNET_RETENTION_MS : 1;
          const before = new Map(heldAddresses(view).map(([address, holder]) => [holder + address, address]));
          const next = applyStep(view, step, at);
          view = allocated(next, nowMs);
          checkAddresses(view);
          checkWaitingTasks(view);
          if (step.kind === 'wait') {
            const now = new Set(heldAddresses(view).map(([address, holder]) => holder + address));
            for (const key of before.keys()) assert.ok(now.has(key), 'no address is lost');
          }
        }
      }),
      { numRuns: 150 },
    );
  });
});
