import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { emptyTables, markAllRows, takeChanges } from '../../dashboard/server/core/live-tables.ts';
import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { Service, ServiceSpec, Sidecar, StoreObject, TaskSpec } from '../../lib/domain/objects.ts';
import { commandSpec } from '../../lib/services/deploy-commands.ts';
import { trackedImages } from '../../lib/services/image-tracking.ts';
import { sidecarTask } from '../../lib/services/sidecar-task.ts';
import { imagesOf, mainContainerOf } from '../../lib/services/sidecars.ts';
import { expandTemplate } from '../../lib/services/task-template.ts';
import { dueLookups, TRACKING_PERIOD_MS } from '../../manager/images/tracking.ts';
import { answersForRequest, type ImageResolver } from '../../manager/operations/images/registry-answers.ts';
import { MAX_STOP_WAIT_MS, stopDeadlineMs } from '../../manager/orchestrator/promotion.ts';
import { trackImageRule } from '../../manager/rules/images/image-pinning.ts';
import { decideScheduling } from '../../manager/scheduler/scheduling.ts';
import { LOG_FORMAT, SECOND_FORMAT, THIRD_FORMAT } from '../../proto/log-format.ts';
import { assertRefused, CLUSTER, openApi } from './api/api-store.ts';
import {
  NOW_MS,
  node,
  nodeImage,
  service,
  serviceSpec,
  settle,
  task,
  taskSpec,
  viewOf,
  WEB_1,
  WEB_2,
} from './api/cluster-samples.ts';
import { startTrial } from './scenarios/trial.ts';

const sidecar = (changes: Partial<ContainerSpec> = {}, more: Partial<Sidecar> = {}): Sidecar => ({
  name: 'proxy',
  container: { ...mainContainerOf(taskSpec()), image: 'proxy:1', ...changes },
  limits: {},
  ...more,
});
const withSidecars = (...items: readonly Sidecar[]): TaskSpec => taskSpec({ sidecars: { items } });
const specWith = (changes: Partial<ContainerSpec>, more: Partial<TaskSpec> = {}): ServiceSpec =>
  serviceSpec({ task: { ...withSidecars(sidecar(changes)), ...more } });
const update = (spec: ServiceSpec) => ({ reference: 'web', version: 0, rollback: false, spec });
const manager = (logFormat = LOG_FORMAT) =>
  node('m1', { spec: { role: 'manager' }, description: { logFormat } });
const open = (...objects: readonly StoreObject[]) =>
  openApi(...CLUSTER.filter(({ kind }) => kind !== 'node'), manager(), ...objects);
const NO_RATES = {
  readBytesPerSecond: [],
  writeBytesPerSecond: [],
  readOperationsPerSecond: [],
  writeOperationsPerSecond: [],
};
const [A, B] = [`sha256:${'a'.repeat(64)}`, `sha256:${'b'.repeat(64)}`];

describe('the checks of a sidecar', () => {
  const onHost = { networks: [{ target: 'host', aliases: [] }] };
  const faults: readonly (readonly [ServiceSpec, RegExp])[] = [
    [
      specWith({ sysctls: { 'net.ipv4.ip_forward': '1' } }, onHost),
      /sidecar "proxy": sysctl net.ipv4.ip_forward is not allowed/,
    ],
    [specWith({ env: ['A={{.Task.Nothing}}'] }), /sidecar "proxy": env A: invalid template/],
    [
      specWith({
        controlGroup: { ...NO_RATES, deviceWeights: { items: [{ path: '/dev/sda', rate: 100 }] } },
      }),
      /sidecar "proxy": blkio-weight-device/,
    ],
  ];
  for (const [spec, reason] of faults) {
    it(`refuse ${reason.source} unless the stored service has it`, async () => {
      const empty = await open();
      await assertRefused(empty.store, () => empty.api.createService(spec), 'INVALID_ARGUMENT', reason);
      const { api } = await open(service('web', spec));
      await api.updateService(update({ ...spec, labels: { a: '1' } }));
      await api.updateService({ reference: 'web', version: 0, rollback: true });
    });
  }

  it('warn of limits without effect', async () => {
    const { warnings } = await (await open()).api.createService(
      specWith({ controlGroup: { ...NO_RATES, memorySwappiness: 1 } }),
    );
    assert.match(warnings.join(), /--memory-swappiness has no effect/);
  });

  it('take reordered lists for the same version', async () => {
    const { api } = await open();
    await api.createService(specWith({ groups: ['a', 'b'] }));
    assert.equal((await api.updateService(update(specWith({ groups: ['b', 'a'] })))).service.specVersion, 1);
  });
});

describe('a task with sidecars', () => {
  const placeOf = (spec: TaskSpec, ...nodes: readonly StoreObject[]) => {
    const found = settle(decideScheduling, [...nodes, task('t1', 'web', 'PENDING', { spec })]).view.tasks.get(
      't1',
    );
    return found?.nodeId || found?.status.message;
  };

  it('goes to a node that has all images that cannot be shared', () => {
    const holder = (id: string, ...imageIds: string[]) =>
      node(id, {
        description: {
          logFormat: LOG_FORMAT,
          images: imageIds.map((imageId) => nodeImage(imageId, 'web:1')),
        },
      });
    const spec = withSidecars(sidecar({ imageId: WEB_2 }));
    assert.equal(placeOf(spec, holder('n1', WEB_1)), 'no suitable node (image proxy:1 missing on 1 node)');
    assert.equal(placeOf(spec, holder('n1', WEB_1), holder('n2', WEB_2)), 'n2');
  });

  it('avoids a node that would start it without them', () => {
    const on = (logFormat: number) =>
      placeOf(withSidecars(sidecar()), node('n1', { description: { logFormat } }));
    assert.match(on(SECOND_FORMAT) ?? '', /earlier version of Skep, without sidecars/);
    assert.equal(on(THIRD_FORMAT), 'n1');
  });

  it('is given the grace periods of all containers before its successor starts', () => {
    const spec = withSidecars(
      sidecar({ stopGracePeriodMs: 300_000 }),
      sidecar({ stopGracePeriodMs: 1_000 }, { name: 'short' }),
      sidecar({ stopGracePeriodMs: 20_000 }, { name: 'late', startsAfter: true }),
    );
    const ownMs = spec.drainMs + mainContainerOf(spec).stopGracePeriodMs;
    assert.equal(
      stopDeadlineMs(task('t1', 'web', 'RUNNING', { spec })),
      NOW_MS + ownMs + 320_000 + MAX_STOP_WAIT_MS,
    );
  });

  it('has the labels of the service for their templates', () => {
    const text = '{{index .Service.Labels "tier"}}';
    const proxy = sidecar({ env: [`TIER=${text}`] });
    const [first] = startTrial({ labels: { tier: 'gold' }, task: withSidecars(proxy) }).tasks();
    assert.ok(first);
    assert.equal(expandTemplate(text, { task: sidecarTask(first, proxy), nodeHostname: 'n1' }), 'gold');
  });

  it('shows their volumes in the dashboard', () => {
    const mounts = [{ kind: 'volume', source: 'cache', target: '/c', readOnly: false }] as const;
    const view = viewOf(
      service('web', { task: withSidecars(sidecar({ mounts }), sidecar({ mounts }, { name: 'b' })) }),
    );
    const tables = emptyTables();
    markAllRows(tables, view);
    assert.deepEqual(JSON.parse(takeChanges(tables, view, 10) ?? '').put.services[0].volumes, ['cache']);
  });
});

describe('the image of a sidecar', () => {
  it('gets its digest when a service is created or updated', async () => {
    const { api, store } = await open();
    const resolve: ImageResolver = async (reference) => ({ kind: 'digest', reference, digest: A });
    const { signal } = new AbortController();
    const spec = specWith({});
    const created = await api.createService(spec, await answersForRequest(store, resolve, { spec }, signal));
    assert.equal(imagesOf(created.service.spec.task)[1], `proxy:1@${A}`);
    const request = update(specWith({ image: 'proxy:2' }));
    const updated = await api.updateService(
      request,
      await answersForRequest(store, resolve, request, signal),
    );
    assert.equal(imagesOf(updated.service.spec.task)[1], `proxy:2@${A}`);
  });

  const tracking = specWith({ image: `proxy:1@${A}`, imagePolicy: 'track' });
  const lateMs = NOW_MS + 2 * TRACKING_PERIOD_MS;

  it('follows its tag, but not back to an image that was rolled back', async () => {
    const { api, store } = await open(service('web', tracking));
    const stored = (): Service => store.view().services.get('web') ?? assert.fail();
    const answer = { kind: 'digest', reference: 'proxy:1', digest: B } as const;
    const look = () => store.update((view) => trackImageRule(view, { nowMs: lateMs }, 'web', answer).changes);
    assert.deepEqual(
      dueLookups(store.view(), lateMs).map(({ reference }) => reference),
      ['proxy:1'],
    );
    await look();
    assert.deepEqual(imagesOf(stored().spec.task), ['web:1', `proxy:1@${B}`]);
    assert.deepEqual(dueLookups(store.view(), lateMs), []);
    await api.updateService({ reference: 'web', version: 0, rollback: true });
    await look();
    assert.deepEqual(imagesOf(stored().spec.task), ['web:1', `proxy:1@${A}`]);
    await api.updateService(update(specWith({ image: 'proxy:2' })));
    assert.equal(stored().sidecarTracking, undefined);
  });

  it('is not tracked while a manager cannot store the lookups, nor in the job of a deploy command', () => {
    assert.deepEqual(dueLookups(viewOf(manager(THIRD_FORMAT), service('web', tracking)), lateMs), []);
    assert.deepEqual(trackedImages(commandSpec(tracking, ['migrate'])), []);
  });
});
