import assert from 'node:assert/strict';
import type { Service, StoreObject } from '../../../lib/domain/objects.ts';
import { type ErrorCode, SkepError } from '../../../lib/errors.ts';
import { type ControlApi, createControlApi } from '../../../manager/api/control-api.ts';
import { guardWrite } from '../../../manager/rules/check/check-write.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import {
  cluster,
  counter,
  NOW_MS,
  network,
  node,
  nodeImage,
  serviceSpec,
  WEB_1,
  WEB_2,
} from './cluster-samples.ts';

const images = [nodeImage(WEB_1, 'web:1', 'web:latest'), nodeImage(WEB_2, 'web:2')];

/** One manager and two workers with the images web:1 and web:2, the default networks, and `net`. */
export const CLUSTER: readonly StoreObject[] = [
  cluster(),
  network('ingress', { ingress: true }, '10.0.0.0/16'),
  network('host', { driver: 'host' }),
  network('net', {}, '10.1.0.0/24'),
  node('m1', { spec: { role: 'manager' }, description: { images, dataPathAddress: '192.168.5.1' } }),
  node('w1', { description: { images } }),
  node('w2', { description: { images } }),
];

/** The same cluster with a manager of the current version. */
export const PRESENT_CLUSTER: readonly StoreObject[] = CLUSTER.map((object) =>
  object.kind === 'node' && object.id === 'm1' && object.description !== undefined
    ? { ...object, description: { ...object.description, logFormat: LOG_FORMAT } }
    : object,
);

/** The same cluster with all nodes of the current version. */
export const UPGRADED_CLUSTER: readonly StoreObject[] = CLUSTER.map((object) =>
  object.kind === 'node' && object.description !== undefined
    ? { ...object, description: { ...object.description, logFormat: LOG_FORMAT } }
    : object,
);

/** The status message of a node that does not confirm changes. */
export const LATE = 'late';

/** Returns the control API with a store that commits each entry at once. */
export async function openApi(
  ...objects: readonly StoreObject[]
): Promise<{ readonly api: ControlApi; readonly store: ReplicatedStore }> {
  let index = 0;
  const store: ReplicatedStore = createStore({
    // The first entry stands for stored data.
    guard: (view, changes) => (index > 0 ? guardWrite(view, changes) : changes),
    proposer: {
      propose: (entry) => {
        index += 1;
        store.apply(entry, index);
        return Promise.resolve(index);
      },
      version: () => index,
      isLeader: () => true,
    },
    nowMs: () => NOW_MS,
    log: () => undefined,
  });
  await store.update(() => objects.map((object) => ({ kind: 'put', object })));
  const api = createControlApi({
    lateNodes: async () => [...store.view().nodes.values()].filter(({ status }) => status.message === LATE),
    store,
    nowMs: () => NOW_MS,
    newId: counter('id'),
    newJoinToken: (() => {
      const next = counter('secret');
      return (rootCertificatePem) => `SWMTKN-1-${rootCertificatePem}-${next()}`;
    })(),
    newUnlockKey: counter('SWMKEY-1-key'),
    log: () => undefined,
  });
  return { api, store };
}

/** Returns a snapshot of the store as text. */
export function contentOf(store: ReplicatedStore): string {
  return Buffer.concat([...store.snapshot()]).toString('base64');
}

/** Asserts that the call fails with the code and a one-line reason, and does not change the store. */
export async function assertRefused(
  store: ReplicatedStore,
  call: () => Promise<unknown>,
  code: ErrorCode,
  reason: RegExp,
): Promise<SkepError> {
  const before = contentOf(store);
  const indexBefore = store.view().index;
  let refusal: unknown;
  try {
    await call();
  } catch (thrown) {
    refusal = thrown;
  }
  assert.ok(refusal instanceof SkepError, `expected a refusal: ${String(refusal)}`);
  assert.equal(refusal.code, code, refusal.message);
  assert.match(refusal.message, reason);
  assert.doesNotMatch(refusal.message, /\n/);
  assert.equal(contentOf(store), before);
  assert.equal(store.view().index, indexBefore);
  return refusal;
}

/** Returns an API with a service `web`. */
export async function withService(...others: readonly StoreObject[]): Promise<{
  readonly api: ControlApi;
  readonly store: Awaited<ReturnType<typeof openApi>>['store'];
  readonly web: Service;
}> {
  const { api, store } = await openApi(...CLUSTER, ...others);
  const { service: web } = await api.createService(serviceSpec());
  return { api, store, web };
}

/** Lets the current versions of all services count as having run. */
export function completeUpdates(store: ReplicatedStore): Promise<number> {
  return store.update((view) =>
    [...view.services.values()].map(({ unproven: _, ...object }) => ({ kind: 'put', object })),
  );
}
