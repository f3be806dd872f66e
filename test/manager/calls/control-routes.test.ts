import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import { createRootControl } from '../../../manager/ca/rotate-root.ts';
import { controlHandlers } from '../../../manager/calls/control-handlers.ts';
import { answerAtManager, controlOnNode } from '../../../manager/calls/control-routes.ts';
import type { LeaderCalls, ToLeader } from '../../../manager/calls/to-leader.ts';
import type { Leading } from '../../../manager/leading.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { FOURTH_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';
import { ConnectionError } from '../../../proto/wire-error.ts';
import { sampleNode } from '../../cli/sample-objects.ts';
import { refusal } from '../../harness/refusal.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { nodeDescription } from '../../samples/node.ts';
import { CLUSTER, openApi } from '../api/api-store.ts';
import { node, serviceSpec } from '../api/cluster-samples.ts';
import {
  accountsOf,
  addressesOf,
  alertsOf,
  certificatesOf,
  repositoriesOf,
  volumesOf,
} from './volumes-of.ts';

const described = () => Promise.resolve();
const leadership = () => ({ isLeader: false, leaderId: 'old', term: 1 });

/** Returns a manager with a real store, which records its steps. */
async function openManager(...more: readonly StoreObject[]) {
  const { api, store } = await openApi(...CLUSTER, ...more);
  const steps: string[] = [];
  const toLeader: Pick<ToLeader, 'answer'> = {
    answer: async (_call, local, remote) => {
      steps.push('to the leader');
      return more.length === 0 ? local({} as Leading) : remote({} as LeaderCalls, {});
    },
  };
  const replica = { store, leadership, readBarrier: async () => void steps.push('read barrier') };
  const handlers = controlHandlers({
    volumes: volumesOf(store),
    certificates: certificatesOf(store),
    repositories: repositoriesOf(),
    alerts: alertsOf(store),
    addresses: addressesOf(store),
    accounts: accountsOf(store),
    api,
    root: createRootControl({ store, nowMs: Date.now, random: systemRandom, log: () => undefined }),
    store,
    logBroker: () => assert.fail('nobody asked for logs'),
    dispatcher: () => assert.fail('nobody asked for connections'),
    resolve: () => assert.fail('the nodes have the image'),
  });
  return { answerControl: answerAtManager(handlers, replica, toLeader), steps };
}

describe('the control interface of a manager', () => {
  it('says that the leader was lost when its stream breaks', async () => {
    const { store } = await openApi(...CLUSTER);
    async function* logs() {
      yield { lines: [], warning: '' };
      throw new ConnectionError('cannot reach 10.0.0.1:2377: Connection dropped', true);
    }
    const toLeader: Pick<ToLeader, 'answer'> = {
      answer: (_call, _local, remote) => remote({ logs } as never, {}),
    };
    const answerControl = answerAtManager(
      {} as never,
      { store, leadership, readBarrier: described },
      toLeader,
    );
    const read = async () => {
      for await (const _ of controlOnNode(() => ({ answerControl }), described).logs(
        {} as never,
        LOCAL_CALL,
      ));
    };
    await assert.rejects(read, { code: 'UNAVAILABLE', message: 'the leader was lost during this command' });
  });

  it('warns that a leader of an earlier release leaves out the kept logs', async () => {
    const warnings = async (logFormat: number, serviceIds: readonly string[]) => {
      const { store } = await openApi(...CLUSTER, node('old', { description: { logFormat } }));
      async function* logs() {
        yield { lines: [], warning: 'from the leader' };
      }
      const toLeader: Pick<ToLeader, 'answer'> = {
        answer: (_call, _local, remote) => remote({ logs } as never, {}),
      };
      const answerControl = answerAtManager(
        {} as never,
        { store, leadership, readBarrier: described },
        toLeader,
      );
      const request = { selector: { serviceIds, taskIds: ['t'] }, options: { follow: false, tail: -1 } };
      const seen: string[] = [];
      for await (const { warning } of controlOnNode(() => ({ answerControl }), described).logs(
        request,
        LOCAL_CALL,
      ))
        seen.push(warning);
      return seen.join('; ');
    };
    assert.match(
      await warnings(THIRD_FORMAT, ['web']),
      /^the leader old runs an earlier release: .*left out.*; from the leader$/,
    );
    assert.equal(await warnings(THIRD_FORMAT, []), 'from the leader');
    assert.equal(await warnings(FOURTH_FORMAT, ['web']), 'from the leader');
  });

  it('handles a read locally after a read barrier', async () => {
    const { answerControl, steps } = await openManager();
    const control = controlOnNode(() => ({ answerControl }), described);
    const { networks } = await control.listNetworks({}, LOCAL_CALL);
    assert.deepEqual(
      networks.map(({ id }) => id),
      ['host', 'ingress', 'net'],
    );
    assert.deepEqual(steps, ['read barrier']);
  });

  it('handles a stream of reads locally after a read barrier', async () => {
    const { answerControl, steps } = await openManager();
    const control = controlOnNode(() => ({ answerControl }), described);
    let bytes = 0;
    for await (const { data } of control.saveBackup({}, LOCAL_CALL)) bytes += data.length;
    assert.ok(bytes > 0);
    assert.deepEqual(steps, ['read barrier']);
  });

  it('forwards a change to the leader', async () => {
    const { answerControl, steps } = await openManager();
    const control = controlOnNode(() => ({ answerControl }), described);
    const { service } = await control.createService({ spec: serviceSpec() }, LOCAL_CALL);
    assert.equal(service.spec.name, serviceSpec().name);
    assert.deepEqual(steps, ['to the leader']);
  });

  it('reports the images of this node before requests that may use them', async () => {
    const { answerControl, steps } = await openManager();
    const control = controlOnNode(
      () => ({ answerControl }),
      async (wanted) => void steps.push(...wanted),
    );
    await control.listNetworks({}, LOCAL_CALL);
    await control.createService({ spec: serviceSpec() }, LOCAL_CALL);
    assert.deepEqual(steps, ['read barrier', serviceSpec().task.container?.image, 'to the leader']);
  });

  it('refuses a change that a leader of an earlier version would partly ignore', async () => {
    const earlier = {
      ...sampleNode('old', 'old', true),
      description: nodeDescription('old', { logFormat: 0 }),
    };
    const { answerControl } = await openManager(earlier);
    const control = controlOnNode(() => ({ answerControl }), described);
    const spec = { ...serviceSpec(), priority: 5 };
    const names = refusal(
      'FAILED_PRECONDITION',
      /manager ".*" runs an earlier version .* support for priority/,
    );
    await assert.rejects(control.createService({ spec }, LOCAL_CALL), names);
    await assert.rejects(
      control.updateService({ reference: 's', version: 0, rollback: false, spec }, LOCAL_CALL),
      names,
    );
    const named = { role: 'worker', availability: 'active', labels: {}, name: 'blue' } as const;
    await assert.rejects(
      control.updateNode({ reference: 'w', version: 0, spec: named }, LOCAL_CALL),
      refusal('FAILED_PRECONDITION', /without support for node names/),
    );
  });
});
