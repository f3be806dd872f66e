import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { toSkepError } from '../../../lib/errors.ts';
import { changesForOnlyManager } from '../../../manager/backup/core/only-manager.ts';
import { createDispatcher } from '../../../manager/dispatcher/dispatcher.ts';
import { findProblems } from '../../../manager/operations/alerts/core/problems.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import type { SeenState } from '../../../proto/messages.ts';
import {
  clusterObject,
  createManualClock,
  createTestStore,
  descriptionOf,
  nodeObject,
  put,
} from './cluster-fixture.ts';

interface Machine {
  readonly address: string;
  readonly runId?: string;
}

const ORIGINAL = { address: '192.0.2.7', runId: 'original' };
const COPY = { address: '192.0.2.8', runId: 'copy' };
const ENDPOINTS = { address: '192.0.2.1:2377', raftAddress: '192.0.2.1:2378' };

async function startSwarm(isAnswering = true) {
  const { clock, advance } = createManualClock();
  const store = createTestStore(clock.nowMs);
  const manager = nodeObject('m1', {
    spec: { role: 'manager', availability: 'active', labels: {} },
    description: { ...descriptionOf('h1'), logFormat: LOG_FORMAT },
    manager: { ...ENDPOINTS, raftId: 1, leader: true, reachability: 'reachable' },
  });
  await put(
    store,
    clusterObject(undefined, undefined, { heartbeatPeriodMs: 1_000 }),
    manager,
    nodeObject('n1'),
  );
  const options = {
    store,
    nodeId: 'm1',
    clock,
    random: systemRandom,
    log: () => undefined,
    managers: () => [],
    isMachineAnswering: async () => isAnswering,
  };
  let dispatcher = createDispatcher(options);
  await dispatcher.start();
  let sessionId = '';
  return {
    store,
    advance,
    async open({ address, ...run }: Machine, seen?: SeenState): Promise<string> {
      const request = { description: { ...descriptionOf('h2'), ...run }, updates: [], ...(seen && { seen }) };
      const caller = { nodeId: 'n1', address: `${address}:4711`, signal: new AbortController().signal };
      try {
        ({ sessionId } = (await dispatcher.session(request, caller)[Symbol.asyncIterator]().next()).value);
        return 'open';
      } catch (thrown) {
        return toSkepError(thrown).code;
      }
    },
    async beat(times: number): Promise<SeenState | undefined> {
      let seen: SeenState | undefined;
      for (let count = 0; count < times; count++) {
        await advance(1_000);
        ({ seen } = await dispatcher.heartbeat({ sessionId }, { nodeId: 'n1' }));
      }
      return seen;
    },
    async changeLeader(): Promise<void> {
      dispatcher.stop();
      dispatcher = createDispatcher(options);
      await dispatcher.start();
    },
    problem: (kind: string) =>
      findProblems(store.view(), clock.nowMs()).problems.find((problem) => problem.kind === kind),
  };
}

async function startWithCopy(original: Machine = ORIGINAL, copy: Machine = COPY) {
  const swarm = await startSwarm();
  await swarm.open(original);
  assert.equal(await swarm.open(copy), 'CONFLICT');
  await swarm.beat(4);
  assert.equal(await swarm.open(copy), 'ALREADY_EXISTS');
  return swarm;
}

describe('a second machine with the identity of a node', () => {
  it('is refused, and is a problem until it stops asking', async () => {
    const swarm = await startWithCopy();
    assert.match(swarm.problem('node-copied')?.summary ?? '', /h2 at 192\.0\.2\.7 .* 192\.0\.2\.8/);
    await swarm.beat(75);
    assert.equal(swarm.problem('node-copied'), undefined);
  });

  it('is refused behind the same address, and with release 0.4.0', async () => {
    await startWithCopy(ORIGINAL, { ...COPY, address: ORIGINAL.address });
    await startWithCopy({ address: ORIGINAL.address }, { address: COPY.address });
  });

  it('does not win while the leader changes or the daemon of the node restarts', async () => {
    const swarm = await startSwarm();
    await swarm.open(ORIGINAL);
    await swarm.changeLeader();
    assert.equal(await swarm.open(COPY), 'CONFLICT');
    assert.equal(await swarm.open(ORIGINAL), 'open');
    await swarm.advance(40_000);
    assert.equal(await swarm.open(COPY), 'CONFLICT');
    assert.equal(await swarm.open(ORIGINAL), 'open');
  });

  it('does not win sooner because WireGuard carries no probe', async () => {
    const swarm = await startSwarm(false);
    await swarm.open({ ...ORIGINAL, encryption: { stage: 'required', keys: [] } } as Machine);
    await swarm.advance(40_000);
    assert.equal(await swarm.open(COPY), 'CONFLICT');
  });

  it('stays refused while the node is away, until it is rebooted', async () => {
    const swarm = await startWithCopy();
    await swarm.changeLeader();
    for (let count = 0; count < 4; count++) {
      await swarm.advance(30_000);
      assert.equal(await swarm.open(COPY), 'ALREADY_EXISTS');
    }
    assert.equal(await swarm.open({ ...COPY, runId: 'rebooted' }), 'open');
    assert.equal(swarm.problem('node-copied'), undefined);
  });

  it('is not suspected after a reboot, a new address or a move of the disk', async () => {
    const swarm = await startSwarm(false);
    await swarm.open(ORIGINAL);
    await swarm.changeLeader();
    assert.equal(await swarm.open({ ...ORIGINAL, runId: 'rebooted' }), 'open');
    await swarm.changeLeader();
    assert.equal(await swarm.open({ address: '192.0.2.9', runId: 'rebooted' }), 'open');
    await swarm.advance(10_000);
    assert.equal(await swarm.open(COPY), 'open');
  });
});

describe('a node that has seen a later state than the managers have', () => {
  const LATER = { leaderId: 'm1', termId: 'earlier', index: 500 };

  it('raises a problem, which a forced new cluster ends', async () => {
    const { open, problem, store } = await startSwarm();
    await open(ORIGINAL, LATER);
    assert.equal(problem('state-outdated')?.severity, 'critical');
    await store.update((view) =>
      changesForOnlyManager(view, { nodeId: 'm1', endpoints: ENDPOINTS, certificateExpiresAtMs: 0 }),
    );
    assert.equal(problem('state-outdated'), undefined);
  });

  it('raises none after a new session, a new leader or a deliberate restore', async () => {
    const { open, beat, changeLeader, problem } = await startSwarm();
    await open(ORIGINAL, { ...LATER, leaderId: 'former-manager' });
    const seen = await beat(1);
    assert.ok(seen);
    await open(ORIGINAL, seen);
    await changeLeader();
    await open(ORIGINAL, seen);
    assert.equal(problem('state-outdated'), undefined);
  });
});
