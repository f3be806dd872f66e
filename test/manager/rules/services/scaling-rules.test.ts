import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { rescaled } from '../../../../lib/services/autoscale.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import type { UpdateServiceRequest } from '../../../../proto/messages.ts';
import { controlMethods } from '../../../../proto/services.ts';
import { assertRefused, CLUSTER, openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { serviceSpec } from '../../api/cluster-samples.ts';

const AUTOSCALE = { minReplicas: 2, maxReplicas: 10 };
const LABELS = { [STACK_LABEL]: 'shop' };

function scaling(replicas: number, changes: Partial<ServiceSpec> = {}): ServiceSpec {
  const mode = { kind: 'replicated', replicas } as const;
  return serviceSpec({ name: 'web', mode, autoscale: AUTOSCALE, ...changes });
}

const replicasOf = ({ spec }: Service) => (spec.mode.kind === 'replicated' ? spec.mode.replicas : 0);

/** Returns an API with a service that autoscaling changed from 3 to 7 replicas after a client read it. */
async function openScaled(changes: Partial<ServiceSpec> = {}) {
  const opened = await openApi(...PRESENT_CLUSTER);
  const { service: created } = await opened.api.createService(scaling(3, changes));
  const current = () => opened.store.view().services.get(created.id) ?? assert.fail();
  const readVersion = current().version;
  const object = rescaled(current(), 7, { cause: 'cpu', changedAtMs: 1 });
  await opened.store.update(() => [{ kind: 'put', object }]);
  const update = async (spec: ServiceSpec, request: Partial<UpdateServiceRequest> = {}) => {
    const { version } = current();
    const { warnings } = await opened.api.updateService({
      ...{ reference: 'web', version, spec, rollback: false },
      ...request,
    });
    return { replicas: replicasOf(current()), warnings };
  };
  return { ...opened, current, update, readVersion };
}

describe('the replicas of a service with autoscaling', () => {
  it('can be changed within the limits, without a new version of the service', async () => {
    const { update, current, store } = await openScaled();
    const { specVersion } = current();
    assert.deepEqual(await update(scaling(5)), {
      replicas: 5,
      warnings: ['service "web" continues to scale itself from 2 to 10 replicas'],
    });
    assert.deepEqual([current().scaling?.cause, current().scaling?.from], ['user', 7]);
    const { replicas, warnings } = await update(scaling(50));
    assert.equal(replicas, 10);
    assert.match(warnings[0] ?? '', /has 10 replicas, because 50 is outside of its limits/);
    const off = await update(scaling(0));
    assert.deepEqual([off.replicas, /stays off/.test(off.warnings[0] ?? '')], [0, true]);
    assert.equal(current().specVersion, specVersion);
    assert.equal(current().previousSpec, undefined);
    assert.equal(store.view().revisionsOfService(current().id).length, 1);
  });

  it('are kept by other updates, rollbacks and deployments', async () => {
    const { update, current, api, readVersion } = await openScaled({ labels: LABELS });
    const priority = (value: number) => scaling(3, { labels: LABELS, priority: value });
    // This client read the service before autoscaling changed it.
    assert.equal((await update(priority(5), { version: readVersion })).replicas, 7);
    await update({ ...current().spec, priority: 6 });
    await api.updateService({ reference: 'web', version: 0, rollback: true });
    assert.deepEqual([replicasOf(current()), current().spec.priority], [7, 5]);
    const { request } = controlMethods.deployStack;
    const services = [{ spec: priority(5) }];
    const sent = request.encode({ name: 'shop', services, resolveImage: 'never' } as never);
    const { parts } = await api.deployStack(request.decode(sent), new Map(), 'm1');
    assert.deepEqual(
      parts.map(({ outcome }) => outcome),
      ['unchanged'],
    );
    assert.equal(replicasOf(current()), 7);
  });

  it('are kept when a Docker client deploys the stack again', async () => {
    const { update } = await openScaled({ labels: LABELS });
    const spec = scaling(2, { labels: LABELS });
    const { replicas, warnings } = await update(spec, { writtenForm: '{}' });
    assert.equal(replicas, 7);
    assert.match(warnings[0] ?? '', /keeps its 7 replicas: skep service scale web=2/);
    assert.equal((await update(spec)).replicas, 2);
  });

  const refused: readonly (readonly [string, Partial<ServiceSpec>, RegExp])[] = [
    ['no maximum', { autoscale: { minReplicas: 1, maxReplicas: 0 } }, /max-replicas is missing/],
    ['inverted limits', { autoscale: { minReplicas: 5, maxReplicas: 4 } }, /min-replicas 5 is more than/],
    ['a global service', { mode: { kind: 'global' } }, /only replicated services/],
    [
      'a memory target without a memory limit',
      { autoscale: { ...AUTOSCALE, memory: 0.8 } },
      /needs a memory reservation or limit/,
    ],
    [
      'a request target without a domain',
      { autoscale: { ...AUTOSCALE, requests: 5 } },
      /target-requests needs a domain/,
    ],
    [
      'a minimum of zero without a domain',
      { autoscale: { ...AUTOSCALE, minReplicas: 0 } },
      /min-replicas 0 needs a domain/,
    ],
  ];
  for (const [name, changes, reason] of refused) {
    it(`are refused with ${name}`, async () => {
      const { store, api } = await openApi(...PRESENT_CLUSTER);
      await assertRefused(store, () => api.createService(scaling(1, changes)), 'INVALID_ARGUMENT', reason);
    });
  }

  it('cannot be scaled automatically while a manager does not support it', async () => {
    const { store, api } = await openApi(...CLUSTER);
    await assertRefused(
      store,
      () => api.createService(scaling(1)),
      'FAILED_PRECONDITION',
      /scale themselves/,
    );
  });
});
