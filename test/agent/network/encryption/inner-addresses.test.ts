import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { EMPTY_PLAN, planNode } from '../../../../agent/network/core/node-plan.ts';
import { reconcile, stateOfPlan } from '../../../../agent/network/core/reconcile.ts';
import { ATTEMPT_MS } from '../../../../agent/network/encryption/core/encrypted-peers.ts';
import {
  DEVICE_IDS,
  type DeviceId,
  encryptedLinkIndex,
  KEY_PERIOD_MS,
} from '../../../../agent/network/encryption/core/encryption-names.ts';
import {
  type EncryptionState,
  keySchedule,
  planEncryption,
} from '../../../../agent/network/encryption/core/encryption-plan.ts';
import { encryptionView } from '../../../../agent/network/encryption/core/encryption-view.ts';
import {
  encryptionReport,
  peerStatuses,
  silentSince,
} from '../../../../agent/network/encryption/core/peer-status.ts';
import type { WireguardPeer } from '../../../../agent/network/encryption/core/wireguard-codec.ts';
import { planMesh } from '../../../../agent/network/mesh/core/mesh-plan.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import type { NodeEncryption } from '../../../../lib/domain/objects.ts';
import { ENCRYPTION_STAGES, type EncryptionStage } from '../../../../lib/network/node-encryption.ts';
import { applyMessages, BARE, testKey } from './encryption-model.ts';

/** The middle of an even key period, in which device 0 is preferred. */
const NOW_MS = 40_000.5 * KEY_PERIOD_MS;
const MINUTE_MS = 60_000;
const factsOf = (place: number) => ({
  nodeId: `node${place}`,
  dataPathAddress: `192.168.0.${place}`,
  dataPathPort: 4789,
});

function swarmAt(stage: EncryptionStage): NetworkState {
  const peers = [1, 2].map((place) => ({
    kind: 'peer' as const,
    id: `node${place}`,
    hostname: `h${place}`,
    dataPathAddress: `192.168.0.${place}`,
    seenAddress: `203.0.113.${place}`,
    routerAddress: `10.255.3.${place}`,
    encryptionKeys: DEVICE_IDS.map((id) => ({
      publicKey: testKey(place * 10 + id).publicKey,
      port: 4790 + id,
    })),
    ...(stage === 'off' ? {} : { encryptionStage: stage }),
  }));
  return { peers, networks: [], balancers: [], backends: [] };
}

interface Moment {
  readonly stage?: EncryptionStage;
  readonly place?: number;
  readonly nowMs?: number;
  readonly silentMs?: number;
}

let lastKey = 100;
function plan(
  state: EncryptionState,
  { stage = 'required', place = 1, nowMs = NOW_MS, silentMs = 0 }: Moment = {},
) {
  return planEncryption({
    view: encryptionView(swarmAt(stage), factsOf(place)),
    state,
    schedule: keySchedule(nowMs, 0),
    ...factsOf(place),
    initiatesAll: false,
    unreachedForMs: new Map([[`node${3 - place}`, silentMs]]),
    nowMs,
    mtu: 1420,
    family: 30,
    newKeys: [testKey(++lastKey), testKey(++lastKey)],
  });
}
const settle = (state: EncryptionState, moment?: Moment) =>
  applyMessages(state, plan(state, moment).messages);
const peerOn = (state: EncryptionState, id: DeviceId) => state.devices[id]?.device?.peers[0];

/** Changes the peer on each device, as the kernel does when packets arrive. */
function withPeer(state: EncryptionState, ...changes: readonly Partial<WireguardPeer>[]): EncryptionState {
  const [first = null, second = null] = state.devices.map((found, id) =>
    found?.device
      ? {
          ...found,
          device: { ...found.device, peers: found.device.peers.map((peer) => ({ ...peer, ...changes[id] })) },
        }
      : found,
  );
  return { ...state, devices: [first, second] };
}

describe('the overlay at each stage of encryption', () => {
  const sentTo = (stage: EncryptionStage) => planNode(swarmAt(stage), factsOf(1)).forwarding[0]?.remote;
  const sentFrom = (stage: EncryptionStage) =>
    planNode(swarmAt(stage), factsOf(1)).overlay?.vxlan?.local ?? '';
  const accepted = (stage: EncryptionStage) => [
    ...planMesh(swarmAt(stage), factsOf(2)).ip.elements.data_paths.keys(),
  ];

  it('sends only what a node of the same or a neighbouring stage accepts', () => {
    for (const [index, stage] of ENCRYPTION_STAGES.entries())
      for (const other of ENCRYPTION_STAGES.slice(Math.max(0, index - 1), index + 2))
        assert.ok(accepted(other).includes(sentFrom(stage)), `${stage} to ${other}`);
  });

  it('uses only inner addresses in the end, and has no way to them through the default route', () => {
    assert.deepEqual(ENCRYPTION_STAGES.map(sentTo), [
      '192.168.0.2',
      '192.168.0.2',
      '247.83.3.2',
      '247.83.3.2',
    ]);
    assert.deepEqual(accepted('required'), ['247.83.3.1']);
    const { routes } = planNode(swarmAt('required'), factsOf(1));
    assert.equal(routes.find(({ destination }) => destination === '247.83.0.0/16')?.type, 'prohibit');
  });

  it('keeps its device, and changes the source before the destinations', () => {
    const before = stateOfPlan(planNode(swarmAt('accepted'), factsOf(1)), []);
    const { additions, removals } = reconcile(planNode(swarmAt('used'), factsOf(1)), before);
    assert.deepEqual([additions.length, additions[0]?.description, removals], [2, 'set source of skep0', []]);
  });

  it('leaves the source to the kernel when no device has the data path address', () => {
    assert.equal(planNode(swarmAt('off'), factsOf(1), 1450, true, false).overlay?.vxlan?.local, '0.0.0.0');
  });

  it('omits checksums behind NAT also while it encrypts, because its device outlasts that', () => {
    /** IFLA_VXLAN_UDP_CSUM with the value 0. */
    const withoutChecksums = Buffer.from([5, 0, 18, 0, 0]);
    for (const stage of ['off', 'required'] as const) {
      const omissions = [true, false].map((hasAddress) => {
        const plan = planNode(swarmAt(stage), factsOf(1), 1450, true, hasAddress);
        const [creation] = reconcile(plan, stateOfPlan(EMPTY_PLAN, [])).additions;
        assert.equal(creation?.description, 'create device skep0');
        return Buffer.from(creation.bytes).includes(withoutChecksums);
      });
      assert.deepEqual(omissions, [false, true], stage);
    }
  });

  it('keeps its device when it moves behind NAT', () => {
    const before = stateOfPlan(planNode(swarmAt('required'), factsOf(1)), []);
    const { additions, removals } = reconcile(
      planNode(swarmAt('required'), factsOf(1), 1450, true, false),
      before,
    );
    assert.deepEqual([additions, removals], [[], []]);
  });
});

describe('WireGuard below the overlay', () => {
  it('connects the inner addresses, and removes them when the swarm stops encrypting', () => {
    const state = settle(BARE);
    assert.deepEqual(state.innerAddresses, ['247.83.3.1']);
    assert.deepEqual(state.addressedLinks, DEVICE_IDS.map(encryptedLinkIndex));
    assert.deepEqual(
      DEVICE_IDS.map((id) => peerOn(state, id)?.allowed),
      [['247.83.3.2/32'], ['247.83.3.2/32']],
    );
    assert.deepEqual(
      state.routes.map(({ destination, source }) => [destination, source]),
      [['247.83.3.2/32', '247.83.3.1']],
    );
    assert.deepEqual(plan(state).messages, []);
    const after = settle(state, { stage: 'off' });
    assert.deepEqual([after.innerAddresses, after.routes, peerOn(after, 0)], [[], [], undefined]);
  });

  it('starts handshakes from one node first, and then keeps both devices alive from both', () => {
    const keepalives = (state: EncryptionState) =>
      DEVICE_IDS.map((id) => peerOn(state, id)?.keepaliveSeconds);
    assert.deepEqual(keepalives(settle(BARE)), [25, 25]);
    const second = settle(BARE, { place: 2 });
    assert.deepEqual(keepalives(second), [0, 0]);
    assert.deepEqual(keepalives(settle(second, { place: 2 })), [25, 25]);
  });

  it('keeps the endpoint that it learned from a node behind a router, also during the handshake', () => {
    for (const handshakeAtMs of [0, NOW_MS]) {
      const learned = { endpoint: '198.51.100.7:61000', handshakeAtMs };
      const state = settle(withPeer(settle(BARE), learned, learned));
      for (const id of DEVICE_IDS) assert.equal(peerOn(state, id)?.endpoint, learned.endpoint);
    }
  });

  it('keeps the endpoint from which a silent node has just returned', () => {
    const learned = { endpoint: '198.51.100.7:61000', handshakeAtMs: NOW_MS };
    const state = settle(withPeer(settle(BARE), learned), { silentMs: 2 * ATTEMPT_MS });
    assert.equal(peerOn(state, 0)?.endpoint, learned.endpoint);
  });

  it('tries the announced and the seen address of a silent node in turn', () => {
    let state = settle(BARE);
    const tried = [0, 1, 2, 3].map((attempt) => {
      state = settle(state, { silentMs: attempt * ATTEMPT_MS });
      return peerOn(state, 0)?.endpoint;
    });
    assert.deepEqual(tried, ['192.168.0.2:4790', '203.0.113.2:4790', '192.168.0.2:4790', '203.0.113.2:4790']);
  });

  it('leaves the preferred device when its handshake is old', () => {
    const state = withPeer(
      settle(BARE),
      { handshakeAtMs: NOW_MS - 5 * MINUTE_MS },
      { handshakeAtMs: NOW_MS },
    );
    assert.equal(settle(state).routes[0]?.linkIndex, encryptedLinkIndex(1));
    assert.deepEqual(plan(state).contacts, [
      { nodeId: 'node2', hasHandshake: true, endpoint: '192.168.0.2:4791', silentPorts: [4790] },
    ]);
  });

  it('keeps the key of the only device that reaches a node, as when no manager passes keys on', () => {
    const nowMs = 40_001 * KEY_PERIOD_MS + MINUTE_MS;
    const [recent, old] = [{ handshakeAtMs: nowMs }, { handshakeAtMs: NOW_MS }];
    const renewed = (...changes: Partial<WireguardPeer>[]) =>
      plan(withPeer(settle(BARE), ...changes), { nowMs }).renewed;
    assert.deepEqual(renewed(old, recent), []);
    assert.deepEqual(renewed(recent, recent), [1]);
    assert.deepEqual(renewed(old, old), [1], 'a node that is gone does not stop the rotation');
  });

  it('sends to the working address of a node on a device with a new key', () => {
    const nowMs = 40_001 * KEY_PERIOD_MS + MINUTE_MS;
    const working = { endpoint: '203.0.113.2:4790', handshakeAtMs: nowMs };
    assert.equal(peerOn(settle(withPeer(settle(BARE), working), { nowMs }), 1)?.endpoint, '203.0.113.2:4791');
  });
});

describe('the report of a node about encryption', () => {
  const others = swarmAt('accepted').peers.slice(1);
  const contact = { nodeId: 'node2', hasHandshake: true, endpoint: '', silentPorts: [] };

  it('counts a peer as reached before the switch only if its probe has arrived', () => {
    const reached = (senders: readonly string[]) =>
      peerStatuses(others, [contact], new Set(senders))[0]?.reached;
    assert.deepEqual([reached([]), reached(['247.83.3.2'])], [false, true]);
  });

  const silent = [{ ...contact, hasHandshake: false }];
  const since = silentSince(new Map(), silent, NOW_MS);
  const report = (before: NodeEncryption | undefined, stage: EncryptionStage, laterMs = 0) =>
    encryptionReport(before, stage, peerStatuses(others, silent, null), since, NOW_MS + laterMs);

  it('names every silent peer when the node has just joined, and until the peer answers', () => {
    const first = report(undefined, 'required');
    assert.deepEqual(first, { stage: 'required', unreachedNodeIds: ['node2'] });
    assert.deepEqual(report(first, 'required', 1_000), first);
    assert.equal(report(first, 'off'), undefined);
  });

  it('gives a new peer a while to answer, except before the switch', () => {
    const unreached = (stage: EncryptionStage, laterMs: number) =>
      report({ stage, unreachedNodeIds: [] }, stage, laterMs)?.unreachedNodeIds;
    assert.deepEqual(
      [unreached('required', 0), unreached('required', MINUTE_MS), unreached('accepted', 0)],
      [[], ['node2'], ['node2']],
    );
  });
});
