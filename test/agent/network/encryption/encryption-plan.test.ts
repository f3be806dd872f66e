import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { planNode } from '../../../../agent/network/core/node-plan.ts';
import {
  DEVICE_IDS,
  type DeviceId,
  encryptedLinkIndex,
  encryptedPort,
  IDLE_PHASE_MS,
  KEY_PERIOD_MS,
  keyDelayMs,
  RENEWAL_MS,
} from '../../../../agent/network/encryption/core/encryption-names.ts';
import {
  type EncryptionPlan,
  type EncryptionState,
  keySchedule,
  planEncryption,
} from '../../../../agent/network/encryption/core/encryption-plan.ts';
import {
  type EncryptionView,
  encryptionView,
} from '../../../../agent/network/encryption/core/encryption-view.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import type { EncryptionKey } from '../../../../lib/domain/objects.ts';
import { applyMessages, BARE, testKey } from './encryption-model.ts';

const PORT = 4789;
const MINUTE_MS = 60_000;
/** The middle of an even key period, when no keys change, and device 0 is preferred. */
const QUIET_MS = 40_000 * KEY_PERIOD_MS + KEY_PERIOD_MS / 2;
const SECRET = {
  kind: 'network',
  id: 'secret',
  name: 'secret',
  subnet: '10.1.0.0/16',
  subnet6: 'fd00:1::/64',
  internal: false,
  ingress: false,
  encrypted: true,
} as const;
const PLAIN = { ...SECRET, id: 'plain', name: 'plain', subnet: '10.2.0.0/16', encrypted: false } as const;

let lastKey = 0;
const newKey = () => testKey(++lastKey);
const facts = (place: number) => ({
  nodeId: `node${place}`,
  dataPathAddress: `192.0.2.${place}`,
  dataPathPort: PORT,
});

/** Returns a network state of nodes 1, 2, … with their keys and the address numbers of their tasks. */
function networkStateOf(
  keys: readonly (readonly EncryptionKey[])[],
  tasks: readonly (readonly number[])[],
): NetworkState {
  return {
    peers: keys.map((encryptionKeys, place) => ({
      kind: 'peer',
      id: `node${place + 1}`,
      hostname: `h${place + 1}`,
      dataPathAddress: `192.0.2.${place + 1}`,
      routerAddress: `10.255.0.${place + 1}`,
      encryptionKeys,
    })),
    networks: [SECRET, PLAIN],
    balancers: [],
    backends: tasks.flatMap((numbers, place) =>
      numbers.map((number) => ({
        kind: 'backend' as const,
        id: `t${number}`,
        serviceId: 'web',
        nodeId: `node${place + 1}`,
        taskName: `web.${number}`,
        attachments: [
          { networkId: 'secret', address: `10.1.0.${number}`, address6: `fd00:1::${number}`, aliases: [] },
          { networkId: 'plain', address: `10.2.0.${number}`, aliases: [] },
        ],
        ready: true,
      })),
    ),
  };
}

function keysOf(first: number): readonly EncryptionKey[] {
  return DEVICE_IDS.map((deviceId) => ({
    publicKey: testKey(first + deviceId).publicKey,
    port: encryptedPort(PORT, deviceId),
  }));
}

function plan(
  view: EncryptionView | null,
  state: EncryptionState,
  nowMs = QUIET_MS,
  place = 1,
  initiatesAll = false,
): EncryptionPlan {
  return planEncryption({
    view,
    state,
    schedule: keySchedule(nowMs, keyDelayMs(`node${place}`)),
    nodeId: `node${place}`,
    dataPathPort: PORT,
    initiatesAll,
    unreachedForMs: new Map(),
    nowMs,
    mtu: 1420,
    family: 30,
    newKeys: [newKey(), newKey()],
  });
}

const settle = (view: EncryptionView | null, state: EncryptionState, nowMs = QUIET_MS, place = 1) =>
  applyMessages(state, plan(view, state, nowMs, place).messages);
const view1 = (networkState: NetworkState) => encryptionView(networkState, facts(1));
const peersOf = (state: EncryptionState, deviceId: DeviceId) => state.devices[deviceId]?.device?.peers ?? [];
/** Returns the state after all peers have responded. */
const withHandshakes = (state: EncryptionState): EncryptionState => {
  const [one, two] = state.devices.map((found) =>
    found?.device
      ? {
          ...found,
          device: {
            ...found.device,
            peers: found.device.peers.map((peer) => ({ ...peer, handshakeAtMs: QUIET_MS })),
          },
        }
      : null,
  );
  return { ...state, devices: [one ?? null, two ?? null] };
};
const linkOf = (state: EncryptionState, destination: string) =>
  state.routes.find((route) => route.destination === destination)?.linkIndex;

describe('the plan of encrypted networks', () => {
  it('creates two devices with a key each, before any encrypted network exists', () => {
    const made = plan(null, BARE);
    const state = applyMessages(BARE, made.messages);
    assert.deepEqual(
      state.devices.map((found) => [found?.link.index, found?.device?.port, found?.link.up, found?.link.mtu]),
      DEVICE_IDS.map((deviceId) => [encryptedLinkIndex(deviceId), PORT + 1 + deviceId, true, 1420]),
    );
    assert.deepEqual(
      made.keys.map(({ publicKey }) => publicKey).sort(),
      state.devices.map((found) => found?.device?.publicKey).sort(),
    );
    assert.deepEqual(plan(null, state).messages, []);
    assert.deepEqual(plan(null, state).keys, made.keys);
  });

  it('has routes only to tasks on encrypted networks, and accepts from each node only addresses of its tasks', () => {
    const networkState = networkStateOf([keysOf(900), keysOf(902), keysOf(904)], [[1], [2, 3], [4]]);
    const state = settle(view1(networkState), BARE);
    assert.deepEqual(state.routes.map(({ destination }) => destination).sort(), [
      '10.1.0.2/32',
      '10.1.0.3/32',
      '10.1.0.4/32',
      'fd00:1::2/128',
      'fd00:1::3/128',
      'fd00:1::4/128',
    ]);
    for (const deviceId of DEVICE_IDS) {
      assert.deepEqual(
        peersOf(state, deviceId).map(({ publicKey, endpoint, allowed }) => [publicKey, endpoint, allowed]),
        [
          [
            testKey(902 + deviceId).publicKey,
            `192.0.2.2:${PORT + 1 + deviceId}`,
            ['10.1.0.2/32', '10.1.0.3/32', 'fd00:1::2/128', 'fd00:1::3/128'],
          ],
          [
            testKey(904 + deviceId).publicKey,
            `192.0.2.3:${PORT + 1 + deviceId}`,
            ['10.1.0.4/32', 'fd00:1::4/128'],
          ],
        ],
      );
    }
    const overlay = planNode(networkState, facts(1)).routes.map(({ destination }) => destination);
    assert.ok(overlay.includes('10.2.0.2/32'));
    assert.ok(!overlay.includes('10.1.0.2/32'));
    assert.ok(overlay.includes('10.1.0.0/16'), 'packets without a WireGuard route are dropped');
  });

  it('has no route to a node without keys', () => {
    const state = settle(view1(networkStateOf([keysOf(900), [], keysOf(904)], [[1], [2], [4]])), BARE);
    assert.equal(linkOf(state, '10.1.0.2/32'), undefined);
    assert.notEqual(linkOf(state, '10.1.0.4/32'), undefined);
  });

  it('uses the other device until a peer has responded in the preferred one', () => {
    const view = view1(networkStateOf([keysOf(900), keysOf(902)], [[1], [2]]));
    const state = settle(view, BARE);
    assert.equal(linkOf(state, '10.1.0.2/32'), encryptedLinkIndex(1));
    assert.deepEqual(
      DEVICE_IDS.map((deviceId) => peersOf(state, deviceId)[0]?.keepaliveSeconds),
      [25, 0],
    );
    assert.equal(plan(view, state).unanswered, 1);
    const after = settle(view, withHandshakes(state));
    assert.equal(linkOf(after, '10.1.0.2/32'), encryptedLinkIndex(0));
    assert.equal(peersOf(after, 0)[0]?.keepaliveSeconds, 0);
    assert.deepEqual(plan(view, after).messages, []);
    assert.equal(plan(view, after).unanswered, 0);
  });

  it('lets only one of two nodes start the handshake, while that works', () => {
    const keepalives = (place: number, initiatesAll: boolean) => {
      const view = encryptionView(networkStateOf([keysOf(900), keysOf(902)], [[1], [2]]), facts(place));
      const made = plan(view, BARE, QUIET_MS, place, initiatesAll);
      assert.equal(made.unanswered, 1);
      return peersOf(applyMessages(BARE, made.messages), 0).map(({ keepaliveSeconds }) => keepaliveSeconds);
    };
    assert.deepEqual([keepalives(1, false), keepalives(2, false), keepalives(2, true)], [[25], [0], [25]]);
  });

  it('does not change peers and routes before the first network state', () => {
    const view = view1(networkStateOf([keysOf(900), keysOf(902)], [[1], [2]]));
    const state = withHandshakes(settle(view, BARE));
    const dueMs = (Math.floor(QUIET_MS / KEY_PERIOD_MS) + 1) * KEY_PERIOD_MS + RENEWAL_MS - 1;
    assert.deepEqual(plan(null, state).messages, []);
    assert.deepEqual(plan(null, state, dueMs).messages, []);
    assert.notDeepEqual(plan(view, state, dueMs).renewed, []);
  });

  it('changes any network state to any other in one step', async () => {
    const tasks = fc
      .uniqueArray(fc.integer({ min: 1, max: 60 }), { maxLength: 30 })
      .chain((numbers) =>
        fc
          .array(fc.nat(2), { minLength: numbers.length, maxLength: numbers.length })
          .map((places) => [0, 1, 2].map((place) => numbers.filter((_, index) => places[index] === place))),
      );
    const keys = fc.array(fc.constantFrom([], keysOf(910), keysOf(912), keysOf(914)), {
      minLength: 2,
      maxLength: 2,
    });
    await fc.assert(
      fc.property(tasks, tasks, keys, keys, fc.boolean(), (first, second, keys1, keys2, hasAnswered) => {
        const before = view1(networkStateOf([keysOf(900), ...keys1], first));
        const after = view1(networkStateOf([keysOf(900), ...keys2], second));
        const start = settle(before, BARE);
        const changed = settle(after, hasAnswered ? withHandshakes(start) : start);
        // A peer that responds only after the change is moved by the next comparison.
        const end = settle(after, changed);
        assert.deepEqual(plan(after, end).messages, []);
        for (const deviceId of DEVICE_IDS) {
          const actual = peersOf(end, deviceId).map(({ publicKey, allowed }) => [
            publicKey,
            [...allowed].sort(),
          ]);
          const unique = new Map<string, readonly string[]>();
          for (const { ends, addresses } of after.peers) {
            const key = ends[deviceId]?.publicKey ?? '';
            if (!unique.has(key)) unique.set(key, [...addresses].sort());
          }
          assert.deepEqual(new Map(actual as [string, string[]][]), unique);
        }
      }),
      { numRuns: 60 },
    );
  });

  it('splits thousands of addresses into messages of limited size', () => {
    const all = Array.from({ length: 1_200 }, (_, number) => ({
      networkId: 'secret',
      address: `10.1.${number >> 8}.${number & 255}`,
      address6: `fd00:1::${number.toString(16)}`,
      aliases: [],
    }));
    const small = networkStateOf([keysOf(900), keysOf(902)], [[1], [2]]);
    const backends = small.backends.map((backend) =>
      backend.nodeId === 'node2' ? { ...backend, attachments: all } : backend,
    );
    const made = plan(view1({ ...small, backends }), BARE);
    for (const { bytes } of made.messages) assert.ok(bytes.length < 32_768);
    assert.equal(peersOf(applyMessages(BARE, made.messages), 1)[0]?.allowed.length, 2_400);
  });
});

interface ModelNode {
  readonly place: number;
  readonly skewMs: number;
  /** Minutes until other nodes receive its keys. */
  readonly lagMinutes: number;
  state: EncryptionState;
  keys: readonly EncryptionKey[];
  history: readonly (readonly EncryptionKey[])[];
}

/** Returns whether packets from one node reach the other. */
function reaches(from: ModelNode, to: ModelNode): boolean {
  const link = linkOf(from.state, `10.1.0.${to.place}/32`);
  const deviceId = DEVICE_IDS.find((each) => encryptedLinkIndex(each) === link);
  return deviceId !== undefined && areKnown(from, to, deviceId);
}

function areKnown(one: ModelNode, other: ModelNode, deviceId: DeviceId): boolean {
  const hasPeer = (who: ModelNode, whom: ModelNode) =>
    peersOf(who.state, deviceId).some(
      ({ publicKey, allowed }) =>
        publicKey === whom.state.devices[deviceId]?.device?.publicKey &&
        allowed.includes(`10.1.0.${whom.place}/32`),
    );
  return hasPeer(one, other) && hasPeer(other, one);
}

function shakeHands(nodes: readonly ModelNode[]): void {
  for (const node of nodes) {
    const devices = DEVICE_IDS.map((deviceId) => {
      const found = node.state.devices[deviceId] ?? null;
      if (!found?.device) return found;
      const peers = found.device.peers.map((peer) => {
        const other = nodes.find(
          (each) => each.state.devices[deviceId]?.device?.publicKey === peer.publicKey,
        );
        return other !== undefined && areKnown(node, other, deviceId)
          ? { ...peer, handshakeAtMs: QUIET_MS }
          : peer;
      });
      return { ...found, device: { ...found.device, peers } };
    });
    node.state = { ...node.state, devices: [devices[0] ?? null, devices[1] ?? null] };
  }
}

describe('the key schedule', () => {
  it('never interrupts the connection of two nodes, with clock differences and delays of several minutes', async () => {
    const node = fc.record({
      skewMinutes: fc.integer({ min: -2, max: 2 }),
      lagMinutes: fc.integer({ min: 0, max: 2 }),
    });
    await fc.assert(
      fc.property(fc.array(node, { minLength: 2, maxLength: 4 }), fc.nat(3), (forms, missing) => {
        const nodes = forms.map(
          ({ skewMinutes, lagMinutes }, index): ModelNode => ({
            place: index + 1,
            skewMs: skewMinutes * MINUTE_MS,
            lagMinutes,
            state: BARE,
            keys: [],
            history: [],
          }),
        );
        const tasks = nodes.map(({ place }) => [place]);
        const allKeys = new Set<string>();
        const startMs = Math.floor(QUIET_MS / KEY_PERIOD_MS) * KEY_PERIOD_MS + KEY_PERIOD_MS - 10 * MINUTE_MS;
        const turn = (minute: number, nowMs: number): void => {
          for (const [index, each] of nodes.entries()) {
            // One daemon can be down for a whole period, and then start late.
            if (index === missing && minute > 12 && minute < 40) continue;
            const receivedKeys = nodes.map((other) =>
              other === each
                ? other.keys
                : (other.history[Math.max(0, other.history.length - 1 - other.lagMinutes)] ?? []),
            );
            const view = encryptionView(networkStateOf(receivedKeys, tasks), facts(each.place));
            const made = plan(view, each.state, nowMs + each.skewMs, each.place);
            each.state = applyMessages(each.state, made.messages);
            each.keys = made.keys;
          }
          for (const each of nodes) {
            each.history = [...each.history, each.keys].slice(-4);
            for (const { publicKey } of each.keys) allKeys.add(publicKey);
          }
          shakeHands(nodes);
        };
        // Simulates each minute around a change, and skips the rest of the period.
        let minute = 0;
        for (const period of [0, 1, 2]) {
          for (let step = 0; step < 45; step++, minute++) {
            turn(period === 1 ? minute - 45 : 999, startMs + period * KEY_PERIOD_MS + step * MINUTE_MS);
            if (period === 0 && step < 8) continue;
            for (const from of nodes) {
              for (const to of nodes) {
                if (from !== to)
                  assert.ok(reaches(from, to), `${from.place} → ${to.place} in minute ${minute}`);
              }
            }
          }
        }
        assert.ok(allKeys.size >= nodes.length * 4, 'no key was changed');
      }),
      { numRuns: 12 },
    );
  });

  it('renews the devices alternately, early in a period, and prefers the new device after a delay', () => {
    const start = 40_000 * KEY_PERIOD_MS;
    const at = (elapsedMs: number) => {
      const { renewed, preferred } = keySchedule(start + elapsedMs, MINUTE_MS);
      return [renewed, preferred];
    };
    assert.deepEqual(at(0), [null, 1]);
    assert.deepEqual(at(MINUTE_MS), [0, 1]);
    assert.deepEqual(at(RENEWAL_MS - 1), [0, 1]);
    assert.deepEqual(at(RENEWAL_MS), [null, 1]);
    assert.deepEqual(at(IDLE_PHASE_MS), [null, 0]);
    assert.deepEqual(at(KEY_PERIOD_MS - 1), [null, 0]);
    assert.deepEqual(at(KEY_PERIOD_MS), [null, 0]);
    assert.deepEqual(at(KEY_PERIOD_MS + MINUTE_MS), [1, 0]);
    assert.deepEqual(at(KEY_PERIOD_MS + IDLE_PHASE_MS), [null, 1]);
  });
});
