import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { RegistryLogin } from '../../../lib/domain/image.ts';
import { SkepError } from '../../../lib/errors.ts';
import { formatReference, type ImageReference } from '../../../lib/images/image-reference.ts';
import { createRootControl } from '../../../manager/ca/rotate-root.ts';
import { controlHandlers } from '../../../manager/calls/control-handlers.ts';
import { TRACKING_PERIOD_MS } from '../../../manager/images/tracking.ts';
import { startImageTracking } from '../../../manager/operations/images/image-tracking.ts';
import {
  createImageResolver,
  type ImageResolver,
  RESOLVE_TIMEOUT_MS,
} from '../../../manager/operations/images/registry-answers.ts';
import type { RegistryAnswer } from '../../../manager/rules/images/image-pinning.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { CLUSTER, openApi } from '../api/api-store.ts';
import { NOW_MS, service, serviceSpec, taskSpec } from '../api/cluster-samples.ts';
import {
  accountsOf,
  addressesOf,
  alertsOf,
  certificatesOf,
  repositoriesOf,
  volumesOf,
} from './volumes-of.ts';

const DIGEST = `sha256:${'d'.repeat(64)}`;
const LOGIN: RegistryLogin = {
  server: 'registry.example',
  username: 'bee',
  password: 'secret',
  identityToken: '',
};

type Resolve = (
  reference: ImageReference,
  login: RegistryLogin | null,
  signal: AbortSignal,
) => Promise<string>;

function resolverOf(resolve: Resolve) {
  const { clock, timers, advance } = steppedClock(NOW_MS);
  const registry = {
    resolve: (
      reference: ImageReference,
      { login, signal }: { login: RegistryLogin | null; signal: AbortSignal },
    ) => resolve(reference, login, signal),
  };
  return { resolver: createImageResolver(registry, clock), timers, advance };
}

const never = () => new Promise<string>(() => undefined);

describe('the image resolver', () => {
  it('returns the digest, and sends the login only to its registry', async () => {
    const shown: unknown[] = [];
    const { resolver, timers } = resolverOf(async (reference, login) => {
      shown.push([formatReference(reference), login?.username ?? null]);
      return DIGEST;
    });
    const answer = { kind: 'digest', reference: 'registry.example/web:1', digest: DIGEST };
    assert.deepEqual(await resolver('registry.example/web:1', LOGIN), answer);
    await resolver('web:1', LOGIN);
    assert.deepEqual(shown, [
      ['registry.example/web:1', 'bee'],
      ['web:1', null],
    ]);
    assert.equal(timers.size, 0);
  });

  it('returns the reason if there is no digest', async () => {
    const { resolver } = resolverOf(async () => {
      throw new SkepError('PERMISSION_DENIED', 'access denied');
    });
    assert.deepEqual(await resolver('web:1', null), {
      kind: 'failed',
      reference: 'web:1',
      reason: 'access denied',
      isAbsent: true,
    });
  });

  it('stops after a timeout, and cancels the request', async () => {
    let signalOfRequest: AbortSignal | undefined;
    const { resolver, advance } = resolverOf((_reference, _login, signal) => {
      signalOfRequest = signal;
      return never();
    });
    const answer = resolver('web:1', null);
    await turn();
    advance(RESOLVE_TIMEOUT_MS);
    assert.match(JSON.stringify(await answer), /did not answer within 8 seconds/);
    assert.equal(signalOfRequest?.aborted, true);
  });

  it('stops if the request is canceled', async () => {
    const { resolver } = resolverOf(never);
    const stop = new AbortController();
    const answer = resolver('web:1', null, stop.signal);
    stop.abort();
    assert.equal((await answer).kind, 'failed');
    assert.equal((await resolver('web:1', null, stop.signal)).kind, 'failed');
  });
});

describe('a manager that creates or updates a service', () => {
  async function open() {
    const { api, store } = await openApi(...CLUSTER);
    const resolved: unknown[] = [];
    const resolve: ImageResolver = async (reference, login) => {
      resolved.push([reference, login?.password ?? null]);
      return { kind: 'digest', reference, digest: DIGEST };
    };
    const logBroker = () => assert.fail('nobody asked for logs');
    const dispatcher = () => assert.fail('nobody asked for connections');
    const root = createRootControl({ store, nowMs: Date.now, random: systemRandom, log: () => undefined });
    const handlers = controlHandlers({
      volumes: volumesOf(store),
      certificates: certificatesOf(store),
      repositories: repositoriesOf(),
      alerts: alertsOf(store),
      addresses: addressesOf(store),
      accounts: accountsOf(store),
      ...{ api, root, store, logBroker, dispatcher, resolve },
    });
    return { handlers, store, resolved };
  }
  const spec = (image: string) =>
    serviceSpec({ task: taskSpec({ container: { ...taskSpec().container, image } }) });

  it('resolves the image with the login of the request or of the service', async () => {
    const { handlers, store, resolved } = await open();
    const request = { spec: spec('registry.example/web:1'), registryLogin: LOGIN };
    const { service: made } = await handlers.createService(request, LOCAL_CALL);
    assert.equal(made.spec.task.container.image, `registry.example/web:1@${DIGEST}`);
    assert.deepEqual(store.view().services.get(made.id)?.registryLogin, LOGIN);
    const update = { reference: made.id, version: 0, rollback: false };
    const next = await handlers.updateService(
      { ...update, spec: spec('registry.example/web:2') },
      LOCAL_CALL,
    );
    assert.equal(next.service.spec.task.container.image, `registry.example/web:2@${DIGEST}`);
    await handlers.updateService({ ...update, spec: next.service.spec }, LOCAL_CALL);
    await handlers.updateService({ ...update, rollback: true }, LOCAL_CALL);
    assert.deepEqual(resolved, [
      ['registry.example/web:1', 'secret'],
      ['registry.example/web:2', 'secret'],
    ]);
  });

  it('does not resolve the image with noResolveImage, or if it is a local image', async () => {
    const { handlers, resolved } = await open();
    const plain = await handlers.createService({ spec: spec('app:1'), noResolveImage: true }, LOCAL_CALL);
    assert.equal(plain.service.spec.task.container.image, 'app:1');
    assert.deepEqual(plain.warnings, []);
    await handlers.createService({ spec: { ...spec('web:1'), name: 'own' } }, LOCAL_CALL);
    assert.deepEqual(resolved, []);
  });
});

describe('a leader that tracks image tags', () => {
  it('sends a limited number of requests at a time, and stores the results', async () => {
    const container = { ...taskSpec().container, imagePolicy: 'track' as const };
    const tracked = (at: number) =>
      service(`s${at}`, { task: taskSpec({ container: { ...container, image: `app${at}:1` } }) });
    const { store } = await openApi(...CLUSTER, ...Array.from({ length: 6 }, (_, at) => tracked(at)));
    const { clock, advance, timers } = steppedClock(NOW_MS);
    const waiting: { reference: string; answer: (result: RegistryAnswer) => void }[] = [];
    const resolve: ImageResolver = (reference) =>
      new Promise((answer) => void waiting.push({ reference, answer }));
    const stop = startImageTracking({ store, resolve, clock, log: () => undefined });
    advance(15_000);
    assert.equal(waiting.length, 0, 'nothing is due yet');
    advance(2 * TRACKING_PERIOD_MS);
    assert.equal(waiting.length, 4);
    for (const { reference, answer } of waiting.splice(0))
      answer({ kind: 'digest', reference, digest: DIGEST });
    await turn();
    await turn();
    advance(15_000);
    assert.equal(waiting.length, 2);
    for (const { reference, answer } of waiting.splice(0))
      answer({ kind: 'failed', reference, reason: 'away' });
    await turn();
    await turn();
    const images = [...store.view().services.values()].map(({ spec }) => spec.task.container.image);
    assert.equal(images.filter((image) => image.endsWith(DIGEST)).length, 4);
    const errors = [...store.view().services.values()].filter(
      ({ imageTracking }) => imageTracking?.error === 'away',
    );
    assert.equal(errors.length, 2);
    advance(15_000);
    assert.equal(waiting.length, 0, 'a recent result is not requested again');
    stop();
    assert.equal(timers.size, 0);
  });
});
