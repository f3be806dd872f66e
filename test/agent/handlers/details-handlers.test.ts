import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { createDistributionLookup } from '../../../agent/handlers/details-handlers.ts';
import { SkepError } from '../../../lib/errors.ts';
import { OCI_INDEX, OCI_MANIFEST } from '../../../registry/core/manifest.ts';
import type { RegistryClient } from '../../../registry/registry-client.ts';
import { reasonToSkip, startRegistry, type TestRegistry } from '../../registry/programs.ts';
import { quickClient } from '../../registry/quick-client.ts';
import { fill, makeImage } from '../../registry/sample-image.ts';
import { LOCAL_CALL } from '../../samples/call.ts';

const ID = `sha256:${'a'.repeat(64)}`;

describe('the image information of a registry', { skip: reasonToSkip() }, () => {
  let server: TestRegistry;
  let registry: RegistryClient;

  before(async () => {
    server = await startRegistry();
    registry = quickClient();
  });
  after(async () => {
    await registry?.close();
    await server?.close();
  });

  /** Looks up an image on a node outside a swarm that has a local image with these names. */
  function find(name: string, ...localReferences: readonly string[]) {
    const engine = {
      registry,
      images: { list: () => [{ id: ID, localReferences, localNamedAtMs: [] }] },
    };
    const listNodes = () => Promise.reject(new SkepError('FAILED_PRECONDITION', 'no manager'));
    return createDistributionLookup({ engine, control: { listNodes }, registryTimeoutMs: 20_000 })(
      { reference: `${server.host}/${name}` },
      LOCAL_CALL,
    );
  }

  it('contains the digest of an image', async () => {
    const image = makeImage([10]);
    await fill(`${server.host}/wax:1`, [image]);
    const { digest, manifest } = image;
    const platforms = [{ os: 'linux', architecture: 'amd64', variant: '' }];
    const expected = { mediaType: OCI_MANIFEST, digest, sizeBytes: manifest.length, platforms };
    assert.deepEqual(await find('wax:1'), expected);
  });

  it('contains the digest of an index and its platforms', async () => {
    const digest = await fill(`${server.host}/comb:1`, [makeImage([10]), makeImage([10], 'arm64')]);
    const found = await find('comb:1');
    assert.deepEqual([found.mediaType, found.digest], [OCI_INDEX, digest]);
    assert.deepEqual(
      found.platforms.map(({ architecture }) => architecture),
      ['amd64', 'arm64'],
    );
  });

  it('is the ID of a local image with this name', async () => {
    assert.equal((await find('wax:1', `${server.host}/wax:1`)).digest, ID);
  });
});

it('a name leads to a newer build on another node, not to the copy of an earlier one', async () => {
  const named = (atMs: number) => ({ localReferences: ['shop:latest'], localNamedAtMs: [atMs] });
  const engine = { registry: {} as RegistryClient, images: { list: () => [{ id: ID, ...named(1) }] } };
  const nodes = [{ description: { images: [{ imageId: 'sha256:new', ...named(2) }] } }];
  const control = { listNodes: async () => ({ nodes }) as never };
  const lookUp = createDistributionLookup({ engine, control, registryTimeoutMs: 1 });
  assert.equal((await lookUp({ reference: 'shop' }, LOCAL_CALL)).digest, 'sha256:new');
});
