import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { PullRequest, TransferOptions } from '../../../../agent/images/pull/image-puller.ts';
import type { Image } from '../../../../agent/images/store/image-store.ts';
import type { SupplyRequest } from '../../../../agent/images/supply/core/supply-plan.ts';
import { createImageSupply } from '../../../../agent/images/supply/image-supply.ts';
import type { FetchRequest, ImageSource } from '../../../../agent/images/transfer/image-fetcher.ts';
import type { ImageProgress, RegistryLogin } from '../../../../lib/domain/image.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { systemClock } from '../../../../platform/system-clock.ts';
import { DIGEST, ID, image, OTHER_ID } from '../../../samples/image.ts';

const LOGIN: RegistryLogin = {
  server: 'registry.example',
  username: 'bee',
  password: 'secret',
  identityToken: '',
};
const N2: ImageSource = { nodeId: 'n2', hostname: 'n2', address: '10.0.0.2:7946' };
const PINNED: SupplyRequest = {
  reference: `registry.example/web:1@${DIGEST}`,
  policy: 'pinned',
  taskId: 't1',
};

interface Setup {
  readonly images?: readonly Image[];
  readonly sources?: readonly ImageSource[];
  readonly login?: RegistryLogin | Error | null;
  readonly pull?: (request: PullRequest, options: TransferOptions) => Promise<Image>;
  readonly fetch?: (request: FetchRequest, signal: AbortSignal) => Promise<Image>;
  /** The digest of every tag in the registry; without it, the registry does not answer. */
  readonly newest?: string;
  /** The number of requests that find no leader. */
  readonly leaderless?: number;
}

/** Creates a supply with simulated nodes and registry, and a list of the requests to them. */
function open({ images = [], sources = [], login = null, pull, fetch, newest, leaderless = 0 }: Setup) {
  const requests: unknown[][] = [];
  const supply = createImageSupply({
    images: {
      list: () => images,
      programPlatform: async () => undefined,
      inspect: (id) => images.find((each) => each.id === id) ?? assert.fail(`${id} is not here`),
    },
    puller: {
      pull: async (request, options) => {
        requests.push(['pull', request.reference, request.login?.username ?? null]);
        if (pull === undefined) throw new SkepError('UNAVAILABLE', 'connection refused');
        return { image: await pull(request, options), digest: DIGEST, isNew: true };
      },
    },
    fetcher: {
      fetch: async (request, { signal }) => {
        requests.push(['fetch', request.digest, request.reference]);
        if (fetch === undefined) throw new SkepError('NOT_FOUND', 'n2 has no such image');
        return fetch(request, signal);
      },
    },
    locate: async ({ digest, reference }) => {
      requests.push(['locate', digest || reference]);
      if (requests.length <= leaderless) throw new SkepError('UNAVAILABLE', 'no leader');
      return { sources };
    },
    resolve: async (reference, own) => {
      requests.push(['resolve', reference, own?.username ?? null]);
      if (newest === undefined) throw new SkepError('UNAVAILABLE', 'connection refused');
      return newest;
    },
    prove: async () => newest ?? Promise.reject(new SkepError('UNAVAILABLE', 'connection refused')),
    loginOf: async (taskId) => {
      requests.push(['login', taskId]);
      if (login instanceof Error) throw login;
      return login;
    },
    platforms: () => ['linux/amd64', 'linux/386'],
    clock: systemClock,
    log: () => undefined,
  });
  return { supply, requests };
}

function listener(signal: AbortSignal = new AbortController().signal) {
  const events: ImageProgress[] = [];
  return { events, options: { onProgress: (event: ImageProgress) => void events.push(event), signal } };
}

const never = (signal: AbortSignal): Promise<Image> =>
  new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('the image of a task', () => {
  it('is used from this node without any request', async () => {
    const { supply, requests } = open({ images: [image({ localReferences: ['web:1'] })] });
    const result = await supply.obtain({ ...PINNED, reference: 'web:1', imageId: ID }, listener().options);
    assert.equal(result.image.id, ID);
    assert.equal(result.origin, 'local');
    assert.deepEqual(requests, []);
  });

  it('comes from no node and no pull of others while its service has not proven its access', async () => {
    const request = { ...PINNED, taskId: 't2', needsProof: true };
    const stored = image({ digests: [`registry.example/web@${DIGEST}`] });
    const get = async () => stored;
    for (const setup of [{ images: [stored] }, { sources: [N2], fetch: get }, { pull: get }]) {
      const { supply } = open(setup);
      const ofOthers = supply.obtain(PINNED, listener().options);
      await assert.rejects(supply.obtain(request, listener().options), /connection refused/);
      await ofOthers;
      await open({ ...setup, newest: DIGEST }).supply.obtain(request, listener().options);
    }
  });

  it('is refused if it is for another processor, but not for its 32 bits', async () => {
    const obtain = (architecture: string) =>
      open({ images: [image({ architecture })] }).supply.obtain(
        { ...PINNED, imageId: ID },
        listener().options,
      );
    await assert.rejects(obtain('arm64'), /cannot run .* is for linux.arm64/);
    for (const architecture of ['386', 'x86_64', '']) await obtain(architecture);
  });

  it('is a copy with 32 bits only if the registry fails', async () => {
    const copy = image({ architecture: '386' });
    const fetch = async ({ accepts }: FetchRequest) =>
      accepts?.(copy) === false ? assert.fail('refused') : copy;
    const { supply, requests } = open({ sources: [N2], fetch });
    assert.equal((await supply.obtain(PINNED, listener().options)).image, copy);
    assert.deepEqual(
      requests.map(([kind]) => kind),
      ['locate', 'fetch', 'login', 'pull', 'locate', 'fetch'],
    );
  });

  it('is fetched from another node that has it, without a login', async () => {
    const { supply, requests } = open({ sources: [N2], fetch: async () => image({ id: OTHER_ID }) });
    const { options, events } = listener();
    assert.equal((await supply.obtain(PINNED, options)).image.id, OTHER_ID);
    assert.deepEqual(requests, [
      ['locate', DIGEST],
      ['fetch', DIGEST, 'registry.example/web:1'],
    ]);
    assert.equal(events[0]?.message, `getting ${PINNED.reference} from node n2`);
  });

  it('is pulled from its registry if no node can provide it, with the login of the service', async () => {
    const { supply, requests } = open({ sources: [N2], login: LOGIN, pull: async () => image() });
    const { options, events } = listener();
    const result = await supply.obtain(PINNED, options);
    assert.equal(result.origin, 'registry');
    assert.deepEqual(requests.slice(2), [
      ['login', 't1'],
      ['pull', PINNED.reference, 'bee'],
    ]);
    assert.equal(events.at(-1)?.message, `pulling ${PINNED.reference} from registry.example`);
  });

  it('is pulled without a login if that is for another registry or not available', async () => {
    for (const login of [
      { ...LOGIN, server: 'elsewhere.example' },
      new SkepError('UNAVAILABLE', 'no leader'),
    ]) {
      const { supply, requests } = open({ login, pull: async () => image() });
      await supply.obtain(PINNED, listener().options);
      assert.deepEqual(requests.at(-1), ['pull', PINNED.reference, null]);
    }
  });

  it('has its login requested for each attempt', async () => {
    const { supply, requests } = open({ login: LOGIN });
    for (let count = 0; count < 2; count++) await assert.rejects(supply.obtain(PINNED, listener().options));
    assert.equal(requests.filter(([what]) => what === 'login').length, 2);
  });

  it('gives the error of the registry if no source can provide it', async () => {
    const { supply } = open({ sources: [N2] });
    await assert.rejects(supply.obtain(PINNED, listener().options), (error: SkepError) => {
      assert.equal(error.code, 'UNAVAILABLE');
      assert.equal(error.message, `cannot pull ${PINNED.reference}: connection refused`);
      return true;
    });
  });

  it('waits for a new leader if it is pinned by ID', async () => {
    const { supply } = open({ sources: [N2], leaderless: 1, fetch: async () => image() });
    const supplied = await supply.obtain({ ...PINNED, reference: 'web:1', imageId: ID }, listener().options);
    assert.equal(supplied.image.id, ID);
  });

  it('is not requested from a registry if it is pinned by ID and no node has it', async () => {
    const { supply, requests } = open({ pull: async () => image() });
    const wanted = { ...PINNED, reference: 'web:1', imageId: ID };
    await assert.rejects(supply.obtain(wanted, listener().options), {
      code: 'NOT_FOUND',
      message: 'No such image: web:1 (no node has it)',
    });
    assert.deepEqual(requests, [['locate', ID]]);
  });

  it('is the newest one of its tag, or the local one while the registry does not answer', async () => {
    const wanted = { ...PINNED, reference: 'registry.example/web:1' };
    const images = [image({ references: ['registry.example/web:1'], localReferences: [] })];
    const withoutRegistry = open({ images, login: LOGIN });
    assert.equal((await withoutRegistry.supply.obtain(wanted, listener().options)).image.id, ID);
    assert.deepEqual(withoutRegistry.requests, [
      ['login', 't1'],
      ['resolve', 'registry.example/web:1', 'bee'],
    ]);
    const withNewTag = open({ images, newest: DIGEST, pull: async () => image({ id: OTHER_ID }) });
    assert.equal((await withNewTag.supply.obtain(wanted, listener().options)).image.id, OTHER_ID);
  });

  it('is refused with the policy "always" while the registry does not answer, even if it is on this node', async () => {
    const images = [image({ references: ['web:1'] })];
    const wanted = { ...PINNED, reference: 'web:1', policy: 'always' as const };
    const { supply } = open({ images });
    await assert.rejects(supply.obtain(wanted, listener().options), {
      code: 'UNAVAILABLE',
      message: /policy "always" requires at each start: connection refused/,
    });
    const withRegistry = open({ images, pull: async () => image({ id: OTHER_ID }) });
    assert.equal((await withRegistry.supply.obtain(wanted, listener().options)).image.id, OTHER_ID);
  });
});

describe('an image that several tasks need', () => {
  it('is pulled once, and all tasks get its progress', async () => {
    let finishPull: (result: Image) => void = () => undefined;
    let reportProgress: (progress: ImageProgress) => void = () => undefined;
    const { supply, requests } = open({
      pull: (_request, { onProgress }) => {
        reportProgress = onProgress;
        return new Promise((resolve) => {
          finishPull = resolve;
        });
      },
    });
    const both = [listener(), listener()];
    const results = both.map(({ options }, at) => supply.obtain({ ...PINNED, taskId: `t${at}` }, options));
    while (requests.at(-1)?.[0] !== 'pull') await turn();
    reportProgress({ layer: DIGEST, phase: 'downloading', currentBytes: 5, totalBytes: 9, message: '' });
    reportProgress({ layer: '', phase: 'waiting', currentBytes: 0, totalBytes: 0, message: 'trying again' });
    finishPull(image());
    for (const { image: result } of await Promise.all(results)) assert.equal(result.id, ID);
    assert.equal(requests.filter(([what]) => what === 'pull').length, 1);
    for (const { events } of both) {
      assert.deepEqual(
        events.slice(-2).map(({ currentBytes, message }) => [currentBytes, message]),
        [
          [5, ''],
          [0, `pulling ${PINNED.reference} from registry.example (trying again)`],
        ],
      );
    }
  });

  it('is no longer pulled after all tasks cancelled, and is pulled again for the next task', async () => {
    const signals: AbortSignal[] = [];
    const { supply } = open({
      pull: (_request, { signal }) => {
        signals.push(signal);
        return never(signal);
      },
    });
    const cancellations = [new AbortController(), new AbortController()];
    const results = cancellations.map(({ signal }) => supply.obtain(PINNED, listener(signal).options));
    while (signals.length === 0) await turn();
    cancellations[0]?.abort(new SkepError('CANCELLED', 'the task is being stopped'));
    await assert.rejects(results[0] ?? Promise.resolve(), /the task is being stopped/);
    assert.equal(signals[0]?.aborted, false);
    cancellations[1]?.abort(new SkepError('CANCELLED', 'the task is being stopped'));
    await assert.rejects(results[1] ?? Promise.resolve(), /the task is being stopped/);
    assert.equal(signals[0]?.aborted, true);

    const last = new AbortController();
    const again = supply.obtain(PINNED, listener(last.signal).options);
    while (signals.length === 1) await turn();
    assert.equal(signals[1]?.aborted, false);
    last.abort(new SkepError('CANCELLED', 'enough'));
    await assert.rejects(again, /enough/);
  });

  it('is not requested for a task that was already cancelled', async () => {
    const { supply, requests } = open({});
    const signal = AbortSignal.abort(new SkepError('CANCELLED', 'too late'));
    await assert.rejects(supply.obtain(PINNED, listener(signal).options), /too late/);
    assert.deepEqual(requests, []);
  });
});
