import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { channelCredentials } from '../../../daemon/identity/channel-credentials.ts';
import { joinCluster } from '../../../daemon/identity/join-cluster.ts';
import { createIdentityHolder } from '../../../daemon/identity/node-identity.ts';
import type { AssignmentMessage } from '../../../lib/domain/assignment.ts';
import type { CallAuthorizer } from '../../../manager/ca/authorize-call.ts';
import { identifyOnClusterPort } from '../../../manager/calls/identify.ts';
import {
  createDispatcher,
  type Dispatcher,
  dispatcherHandlers,
} from '../../../manager/dispatcher/dispatcher.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { admit, guard } from '../../../proto/gate.ts';
import type { SessionMessage } from '../../../proto/messages.ts';
import { connect, serve } from '../../../proto/rpc.ts';
import { dispatcherMethods } from '../../../proto/services.ts';
import { startClusterPort } from '../../daemon/identity/cluster-port.ts';
import { sampleTask } from '../store/store-samples.ts';
import { descriptionOf, put } from './cluster-fixture.ts';

/** Waits until the condition is true. The time limit of the test also limits this. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 5));
}

describe('the dispatcher on the port of the cluster', () => {
  let dispatcher: Dispatcher;
  let port: Awaited<ReturnType<typeof startClusterPort>>;

  before(async () => {
    port = await startClusterPort({}, (server, store, authorizer: CallAuthorizer) => {
      dispatcher = createDispatcher({
        nodeId: 'leader',
        store,
        clock: systemClock,
        random: systemRandom,
        log: () => undefined,
        managers: () => [],
      });
      const leader = {
        isLeading: () => true,
        requireLeading: () => ({ dispatcher }),
        leaderAddress: () => '',
      };
      const guarded = guard(dispatcherMethods, dispatcherHandlers(leader));
      serve(server, dispatcherMethods, admit(dispatcherMethods, guarded, identifyOnClusterPort(authorizer)));
    });
    await dispatcher.start();
  });
  after(() => {
    dispatcher.stop();
    port.close();
  });

  it('sends an assignment, receives the state of the task, and ends the session when the agent disconnects', async () => {
    const identity = await joinCluster({ address: port.address, token: port.tokens.worker });
    const { nodeId } = identity;
    const agent = connect(
      dispatcherMethods,
      port.address,
      channelCredentials(createIdentityHolder(identity)),
    );
    const leaving = new AbortController();
    try {
      const session = agent.call.session(
        { description: descriptionOf('h1'), updates: [] },
        { signal: leaving.signal },
      );
      const messages = session[Symbol.asyncIterator]();
      const opened: SessionMessage = (await messages.next()).value;
      assert.equal(opened.node.id, nodeId);
      assert.equal(port.store.view().nodes.get(nodeId)?.status.address, '127.0.0.1');
      const { sessionId } = opened;

      const stream = agent.call.assignments({ sessionId }, { signal: leaving.signal });
      const assignments = stream[Symbol.asyncIterator]();
      const complete: AssignmentMessage = (await assignments.next()).value;
      assert.deepEqual([complete.kind, complete.updates], ['complete', []]);
      const status = { state: 'ASSIGNED', timestampMs: 0, message: '' } as const;
      await put(port.store, { ...sampleTask('t1', 'web', nodeId), status });
      const next: AssignmentMessage = (await assignments.next()).value;
      assert.deepEqual(next.updates, [{ kind: 'task', id: 't1', task: port.store.view().tasks.get('t1') }]);

      const running = { state: 'RUNNING', timestampMs: 1, message: 'started' } as const;
      await agent.call.updateTaskStatus({ sessionId, updates: [{ taskId: 't1', status: running }] });
      assert.equal(port.store.view().tasks.get('t1')?.status.message, 'started');
      const { periodMs } = await agent.call.heartbeat({ sessionId });
      assert.ok(periodMs > 0);

      leaving.abort();
      let refused: unknown;
      await until(() => {
        agent.call.heartbeat({ sessionId }).catch((thrown: unknown) => {
          refused = thrown;
        });
        return refused !== undefined;
      });
      assert.equal((refused as { code?: string }).code, 'NOT_FOUND');
    } finally {
      leaving.abort();
      agent.close();
    }
  });
});
