import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type AssignedTasks,
  openSession,
  type Session,
  type SessionDependencies,
} from '../../../../agent/swarm/session/session.ts';
import { createStatusReporter } from '../../../../agent/swarm/session/status-reporter.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { systemRandom, untilAborted } from '../../../../platform/system-clock.ts';
import { eventually } from '../../../harness/eventually.ts';
import { fastClock } from './fast-clock.ts';
import { connectionWith } from './managers.ts';

/** `opening` runs when the leader has the request for the session, and has not answered yet. */
function openWithLeader(leader: { opening(): void; describe(): Promise<void> }): Session {
  const never = () => new Promise<never>(() => undefined);
  const call = {
    leader: async () => ({ isSelf: true, address: '' }),
    async *session() {
      leader.opening();
      yield { sessionId: 's', heartbeatPeriodMs: 1_000 };
      await never();
    },
    assignments: () => ({ [Symbol.asyncIterator]: () => ({ next: never }) }),
    heartbeat: async () => ({ periodMs: 1_000 }),
    describe: leader.describe,
  };
  return openSession({
    managers: () => [{ nodeId: 'a', address: 'a' }],
    connectTo: () => connectionWith(call),
    clock: fastClock(),
    random: systemRandom,
    log: () => undefined,
    describeNode: () => undefined,
    onSession: () => undefined,
    reporter: createStatusReporter(),
    ingress: { visitedServices: () => [], onNeeded: () => () => undefined, onChange: () => () => undefined },
    whileOpen: (_address: string, _sessionId: string, signal: AbortSignal) => untilAborted(signal),
  } as unknown as SessionDependencies);
}

describe('the session with a manager', () => {
  it('reports that the node was removed from the swarm', async () => {
    const removed = new SkepError('PERMISSION_DENIED', 'node a was removed from the cluster');
    const dependencies = {
      managers: () => [{ nodeId: 'a', address: 'a' }],
      connectTo: () => connectionWith({ leader: () => Promise.reject(removed) }),
      clock: fastClock(),
      random: systemRandom,
      log: () => undefined,
    };
    let session: Session | undefined;
    const reason = await new Promise((onRejected) => {
      session = openSession({ ...dependencies, onRejected } as unknown as SessionDependencies);
    });
    await session?.close();
    assert.equal(reason, removed);
  });

  for (const [code, refusals, expectedSessions] of [
    ['RESOURCE_EXHAUSTED', 3, 1],
    ['RESOURCE_EXHAUSTED', 11, 2],
    ['DEADLINE_EXCEEDED', 3, 1],
    ['NOT_FOUND', 1, 2],
  ] as const) {
    it(`is opened ${expectedSessions} times if statuses are refused ${refusals} times with ${code}`, async () => {
      const never = () => new Promise<never>(() => undefined);
      const reporter = createStatusReporter();
      reporter.add('task', { state: 'RUNNING', timestampMs: 0, message: 'started' });
      let [sessions, calls] = [0, 0];
      let session: Session | undefined;
      await new Promise<void>((resolve) => {
        const call = {
          leader: async () => ({ isSelf: true, address: '' }),
          async *session() {
            yield { sessionId: `s${++sessions}`, heartbeatPeriodMs: 1_000 };
            await never();
          },
          assignments: () => ({ [Symbol.asyncIterator]: () => ({ next: never }) }),
          heartbeat: async () => ({ periodMs: 1_000 }),
          async updateTaskStatus() {
            if (++calls <= refusals) throw new SkepError(code, 'refused');
            resolve();
          },
        };
        session = openSession({
          managers: () => [{ nodeId: 'a', address: 'a' }],
          connectTo: () => connectionWith(call),
          clock: fastClock(),
          random: systemRandom,
          log: () => undefined,
          describeNode: () => undefined,
          onSession: () => undefined,
          reporter,
          ingress: {
            visitedServices: () => [],
            onNeeded: () => () => undefined,
            onChange: () => () => undefined,
          },
          whileOpen: (_address: string, _sessionId: string, signal: AbortSignal) => untilAborted(signal),
        } as unknown as SessionDependencies);
      });
      await session?.close();
      assert.equal(sessions, expectedSessions);
    });
  }

  for (const [subject, expected] of [
    ['own', true],
    ['other', false],
    [undefined, false],
  ] as const) {
    it(`${expected ? 'stops' : 'keeps'} the tasks after a refusal that names ${subject ?? 'no'} node as removed`, async () => {
      let hasStopped = false;
      let session: Session | undefined;
      await new Promise((onRejected) => {
        session = openSession({
          nodeId: 'own',
          managers: () => [{ nodeId: 'a', address: 'a' }],
          connectTo: () =>
            connectionWith({
              leader: () => Promise.reject(new SkepError('PERMISSION_DENIED', 'refused', { subject })),
            }),
          clock: fastClock(),
          random: systemRandom,
          log: () => undefined,
          worker: {
            assign: ({ tasks }: AssignedTasks) => {
              hasStopped = tasks.size === 0;
            },
          },
          onRejected,
        } as unknown as SessionDependencies);
      });
      await session?.close();
      assert.equal(hasStopped, expected);
    });
  }

  it('sends a description again that the leader could not store', async (test) => {
    let calls = 0;
    const session = openWithLeader({
      opening: () => void setImmediate(() => session.describe()),
      async describe() {
        if (++calls === 1) throw new SkepError('UNAVAILABLE', 'the disk hangs');
      },
    });
    test.after(session.close);
    await eventually('a second description', () => calls === 2);
  });

  it('sends a description that has changed while the session opened', async (test) => {
    let calls = 0;
    const session = openWithLeader({ opening: () => session.describe(), describe: async () => void calls++ });
    test.after(session.close);
    await eventually('the description', () => calls === 1);
  });

  it('allows many abort listeners without a warning about leaks', async () => {
    const warnings: string[] = [];
    const onWarning = ({ message }: Error) => void warnings.push(message);
    process.on('warning', onWarning);
    const never = () => new Promise<never>(() => undefined);
    const connectTo = () =>
      connectionWith({
        leader: () => Promise.resolve({ isSelf: true, address: '' }),
        async *session(_: unknown, { signal }: { readonly signal: AbortSignal }) {
          yield { sessionId: 's', heartbeatPeriodMs: 1_000 };
          await untilAborted(signal);
        },
        assignments: () => ({ [Symbol.asyncIterator]: () => ({ next: never }) }),
        heartbeat: (_: unknown, { signal }: { readonly signal: AbortSignal }) => untilAborted(signal),
      });
    const dependencies = {
      managers: () => [{ nodeId: 'a', address: 'a' }],
      connectTo,
      clock: fastClock(),
      random: systemRandom,
      log: () => undefined,
      describeNode: () => undefined,
      onSession: () => undefined,
      reporter: { waiting: () => [], run: never },
      ingress: {
        visitedServices: () => [],
        onNeeded: () => () => undefined,
        onChange: () => () => undefined,
      },
    };
    let session: Session | undefined;
    await new Promise<void>((resolve) => {
      const whileOpen = async (_address: string, _sessionId: string, signal: AbortSignal) => {
        for (let part = 0; part < 20; part++) signal.addEventListener('abort', () => undefined);
        resolve();
        await never();
      };
      session = openSession({ ...dependencies, whileOpen } as unknown as SessionDependencies);
    });
    // Node.js emits warnings asynchronously.
    await new Promise((resolve) => setImmediate(resolve));
    process.off('warning', onWarning);
    await session?.close();
    assert.deepEqual(warnings, []);
  });
});
