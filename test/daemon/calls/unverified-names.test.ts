import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { createImageSupply } from '../../../agent/images/supply/image-supply.ts';
import { createImageBrokerLink } from '../../../agent/images/transfer/image-broker-link.ts';
import { findStandIn, type NameDependencies } from '../../../daemon/calls/unverified-names.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import type { LocateImageResponse } from '../../../proto/messages.ts';
import { tarOf } from '../../agent/images/store/tar-writer.ts';
import { newStore, openStore, reasonToSkip } from '../../agent/images/store/workspace.ts';
import { imageWithLayers } from '../../agent/images/transfer/memory-exchange.ts';
import { startTransferCluster } from '../../agent/images/transfer/transfer-cluster.ts';
import { DIGEST, ID } from '../../samples/image.ts';

const reference = 'mongo-express:latest';
const IMAGE = { id: ID, localReferences: [reference] };
const SILENT = { kind: 'failed', reference, reason: 'timeout' } as const;

function find(changed: Partial<NameDependencies>) {
  return findStandIn(
    { images: () => [IMAGE], stacksOf: async () => ['mongo'], resolve: async () => SILENT, ...changed },
    'docker.io/library/mongo-express',
    new AbortController().signal,
  );
}

describe('a name that a deployer has given while the registry was silent', () => {
  it('means what the registry says later', async () => {
    assert.match(String((await find({}))?.refusal), /no registry has said/);
    assert.equal(await find({ resolve: async () => ({ ...SILENT, isAbsent: true }) }), undefined);
    const found = await find({ resolve: async () => ({ kind: 'digest', reference, digest: DIGEST }) });
    assert.equal(found?.original, `mongo-express@${DIGEST}`);
  });
});

describe('a copied name on a worker without managers and registry', { skip: reasonToSkip() }, () => {
  async function findAfterCopy(test: TestContext, answer: Partial<LocateImageResponse>) {
    const cluster = await startTransferCluster();
    test.after(() => cluster.close());
    const { folder, store } = await newStore(test);
    const { source, exchange } = await cluster.addNode('manager');
    const { fetcher } = await cluster.addNode('worker', { store });
    const built = imageWithLayers([tarOf([{ name: 'page' }])]);
    exchange.add(built);
    const unused = () => assert.fail('not needed for a copy');
    const locate = async () => ({ sources: [source], ...answer });
    const broker = createImageBrokerLink();
    broker.attach({
      sessionId: 's',
      calls: { locate, listStandbyImages: unused, taskLogin: unused, taskFile: unused },
    });
    await createImageSupply({
      images: store,
      puller: null,
      fetcher,
      platforms: () => ['linux/amd64'],
      locate: broker.locate,
      resolve: unused,
      prove: unused,
      loginOf: unused,
      clock: systemClock,
      log: () => undefined,
    }).obtain(
      { reference, imageId: built.documents.id, policy: 'pinned', taskId: 't' },
      { onProgress: () => undefined, signal: test.signal },
    );
    const reopened = await openStore(folder);
    assert.deepEqual(reopened.inspect(reference).localReferences, [reference]);
    return find({ images: () => reopened.list(), stacksOf: () => Promise.reject(new Error('cut off')) });
  }

  it('means the copy', async (test) => {
    assert.equal(await findAfterCopy(test, {}), undefined);
  });

  it('is refused if it was unverified at the time of the copy', async (test) => {
    const found = await findAfterCopy(test, { onlyFor: { items: ['mongo'] } });
    assert.match(String(found?.refusal), /may be the image of a deployer/);
  });
});
