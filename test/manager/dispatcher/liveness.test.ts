import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hasMissedHeartbeats } from '../../../lib/cluster/nodes.ts';
import { checkNodes, type Term } from '../../../manager/dispatcher/core/liveness.ts';
import {
  createSessionTable,
  openSession,
  type ProbeResult,
  recordHeartbeat,
  recordProbe,
} from '../../../manager/dispatcher/core/session-table.ts';
import { createTestStore, nodeObject, put } from './cluster-fixture.ts';

const PERIOD_MS = 1_000;

interface Facts {
  /** The time since the last heartbeat of each node, in milliseconds. */
  readonly silentMs: readonly number[];
  /** The results of the last connection attempts to the first node, with the time since they began. */
  readonly answers?: readonly (readonly [agoMs: number, isAnswering: boolean])[];
}

async function checkFirstNode({ silentMs, answers = [] }: Facts) {
  const nowMs = 1_000_000;
  const store = createTestStore();
  const table = createSessionTable();
  for (const [index, agoMs] of silentMs.entries()) {
    const id = `n${index + 1}`;
    await put(store, nodeObject(id, { status: { state: 'ready', message: '', address: '192.0.2.1' } }));
    openSession(table, { id: `s${index}`, nodeId: id }, { seenAtMs: nowMs - agoMs, periodMs: PERIOD_MS });
  }
  for (const [agoMs, isAnswering] of answers) {
    const answer: ProbeResult = { isAnswering, triedAtMs: nowMs - agoMs };
    recordProbe(table, 'n1', answer);
  }
  const { changes, suspects } = checkNodes(
    store.view(),
    table,
    { leaderId: 'm1', formerLeaderId: '', startedAtMs: 0 },
    nowMs,
  );
  return { silent: changes.flatMap((change) => (change.kind === 'put' ? change.object.id : [])), suspects };
}

describe('a node without recent heartbeats', () => {
  const known = [5_000, true] as const;
  const cases: readonly (readonly [string, Facts, { silent: string[]; suspects: string[] }])[] = [
    ['is ready for one period', { silentMs: [1_200, 0, 0], answers: [known] }, { silent: [], suspects: [] }],
    ['is then checked', { silentMs: [1_300, 0, 0], answers: [known] }, { silent: [], suspects: ['n1'] }],
    [
      'is silent if its machine does not respond either',
      { silentMs: [1_800, 0, 0], answers: [known, [500, false]] },
      { silent: ['n1'], suspects: [] },
    ],
    [
      'is not silent while its machine responds',
      { silentMs: [2_900, 0, 0], answers: [known, [100, true]] },
      { silent: [], suspects: [] },
    ],
    [
      'is checked again after a while',
      { silentMs: [2_900, 0, 0], answers: [known, [300, true]] },
      { silent: [], suspects: ['n1'] },
    ],
    [
      'is always silent after three periods',
      { silentMs: [3_000, 0, 0], answers: [known, [100, true]] },
      { silent: ['n1'], suspects: [] },
    ],
    [
      'is not silent early if its machine has never responded',
      { silentMs: [2_900, 0, 0], answers: [[1_000, false]] },
      { silent: [], suspects: [] },
    ],
    [
      'is not silent because of a failed check before its last heartbeat',
      { silentMs: [1_200, 0, 0], answers: [known, [1_500, false]] },
      { silent: [], suspects: [] },
    ],
    [
      'is not silent early if most nodes are silent, because the network of the leader may have failed',
      { silentMs: [1_800, 1_800, 1_800, 0], answers: [known, [500, false]] },
      { silent: [], suspects: [] },
    ],
  ];
  for (const [name, facts, expected] of cases) {
    it(name, async () => assert.deepEqual(await checkFirstNode(facts), expected));
  }
});

interface Story {
  /** Reports whether a node of the twenty sends a heartbeat in this second. */
  readonly beats: (index: number, second: number) => boolean;
  readonly isDead?: (index: number, second: number) => boolean;
}

/** Returns the seconds at which nodes got each state, and the nodes that lost their sessions. */
async function follow({ beats, isDead = () => false }: Story) {
  const [store, table] = [createTestStore(), createSessionTable()];
  const ids = Array.from({ length: 20 }, (_, index) => `n${index}`);
  for (const id of ids) {
    await put(store, nodeObject(id, { status: { state: 'ready', message: '', address: '192.0.2.1' } }));
    openSession(table, { id, nodeId: id }, { seenAtMs: 0, periodMs: PERIOD_MS });
    recordProbe(table, id, { isAnswering: true, triedAtMs: -60_000 });
  }
  let term: Term = { leaderId: 'm1', formerLeaderId: '', startedAtMs: -60_000 };
  const seconds: Record<string, number[]> = {};
  const ended = new Set<string>();
  for (let second = 1; second <= 240; second++) {
    const nowMs = second * 1_000;
    for (const id of ids.filter((_, index) => !isDead(index, second) && beats(index, second)))
      recordHeartbeat(table, id, id, { seenAtMs: nowMs, periodMs: PERIOD_MS });
    const { changes, suspects, expired, doubt } = checkNodes(store.view(), table, term, nowMs);
    term = { ...term, doubt };
    await store.update(() => changes);
    for (const id of expired) ended.add(id);
    for (const id of suspects)
      recordProbe(table, id, { isAnswering: !isDead(ids.indexOf(id), second), triedAtMs: nowMs });
    for (const change of changes) {
      if (change.kind !== 'put' || change.object.kind !== 'node') continue;
      const { state } = change.object.status;
      assert.equal(hasMissedHeartbeats(change.object), state !== 'ready', 'alerts and logs know of it');
      seconds[state] = [...(seconds[state] ?? []), second];
    }
  }
  return { seconds, ended: [...ended] };
}

describe('a leader of twenty nodes', () => {
  it('takes a late node back with its session', async () => {
    assert.deepEqual(await follow({ beats: (index, second) => index > 0 || second >= 10 }), {
      seconds: { disconnected: [3], ready: [10] },
      ended: [],
    });
  });

  it('loses none whose daemons are away together, not even the last to return', async () => {
    const { seconds, ended } = await follow({ beats: (index, second) => second > 60 + 5 * index });
    assert.deepEqual([Object.keys(seconds), ended], [['unknown', 'ready'], []]);
  });

  it('gives up a dead machine among them as early as a single one', async () => {
    const isDead = (index: number) => index === 0;
    const alone = await follow({ beats: () => true, isDead });
    const { seconds } = await follow({ beats: (_, second) => second > 60, isDead });
    assert.deepEqual([alone.seconds.down, seconds.down], [[17], [17]]);
  });

  it('takes the traffic from many dead machines at once, and gives them up one by one', async () => {
    const { seconds } = await follow({ beats: () => true, isDead: (index) => index < 5 });
    assert.deepEqual(seconds, { disconnected: [3, 3, 3, 3, 3], down: [17, 19, 21, 23, 25] });
  });

  it('waits longer if it reaches no machine at all, because it may be cut off itself', async () => {
    const isDead = (index: number, second: number) => second < 35 + index / 2;
    assert.equal((await follow({ beats: () => true, isDead })).seconds.down, undefined);
    assert.equal((await follow({ beats: () => true, isDead: () => true })).seconds.down?.[0], 181);
  });

  it('gives up none of them for one lost probe', async () => {
    const isDead = (index: number, second: number) => index === 0 && second >= 30 && second < 35;
    const { seconds } = await follow({ beats: (_, second) => second > 60, isDead });
    assert.deepEqual([seconds.disconnected?.length, seconds.down], [1, undefined]);
  });

  it('gives up many daemons that never return', async () => {
    const { seconds } = await follow({ beats: (index) => index >= 4 });
    assert.deepEqual(seconds.down, [182, 184, 186, 188]);
  });

  it('gets used to heartbeats that are all slow', async () => {
    const { seconds } = await follow({ beats: (index, second) => (index + second) % 5 === 0 });
    assert.deepEqual(
      Object.values(seconds)
        .flat()
        .filter((second) => second > 10),
      [],
    );
  });
});

it('a leader that no node reaches leaves the verdict to a manager that answers', async () => {
  const states: string[] = [];
  for (const reachability of ['reachable', 'unreachable'] as const) {
    const store = createTestStore(() => 0);
    const manager = { raftId: 2, address: '', raftAddress: '', leader: false, reachability };
    await put(store, nodeObject('m2', { manager }));
    const term = { leaderId: 'm1', formerLeaderId: '', startedAtMs: 0 };
    await store.update((view) => checkNodes(view, createSessionTable(), term, 60_000).changes);
    states.push(store.view().nodes.get('m2')?.status.state ?? '');
  }
  assert.deepEqual(states, ['disconnected', 'down']);
});
