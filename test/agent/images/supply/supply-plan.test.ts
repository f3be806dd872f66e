import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { SupplyRequest } from '../../../../agent/images/supply/core/supply-plan.ts';
import { nameToResolve, planSupply } from '../../../../agent/images/supply/core/supply-plan.ts';
import { DIGEST, ID, image, OTHER_ID } from '../../../samples/image.ts';

const request = (reference: string, changes: Partial<SupplyRequest> = {}): SupplyRequest => ({
  reference,
  policy: 'pinned',
  taskId: 't1',
  ...changes,
});

const WEB = image({ references: ['web:1'], localReferences: ['web:1'] });
const PULLED = image({ id: OTHER_ID, references: [], digests: [`registry.example/db@${DIGEST}`] });

const ROWS: readonly (readonly [string, SupplyRequest, readonly ReturnType<typeof image>[], unknown])[] = [
  [
    'uses the local image if its ID is pinned',
    request('web:1', { imageId: ID }),
    [WEB],
    [{ kind: 'here', imageId: ID }],
  ],
  [
    'requests a missing image with a pinned ID only from nodes',
    request('web:1', { imageId: ID }),
    [],
    [{ kind: 'nodes', digest: ID, name: 'web:1' }],
  ],
  [
    'does not move a name from another local image',
    request('web:1', { imageId: OTHER_ID }),
    [WEB],
    [{ kind: 'nodes', digest: OTHER_ID, name: '' }],
  ],
  ['accepts an ID as name', request(ID), [], [{ kind: 'nodes', digest: ID, name: '' }]],
  [
    'uses a local image with the pinned digest under any name',
    request(`registry.example/db:5@${DIGEST}`),
    [WEB, PULLED],
    [{ kind: 'here', imageId: OTHER_ID }],
  ],
  [
    'requests a pinned digest from nodes, then from its registry, even if the tag is local',
    request(`web:1@${DIGEST}`),
    [WEB],
    [
      { kind: 'nodes', digest: DIGEST, name: '' },
      { kind: 'registry', reference: `web:1@${DIGEST}`, server: 'docker.io' },
    ],
  ],
  [
    'gives an image with a pinned digest its name',
    request(`registry.example/db:5@${DIGEST}`, { policy: 'track' }),
    [],
    [
      { kind: 'nodes', digest: DIGEST, name: 'registry.example/db:5' },
      { kind: 'registry', reference: `registry.example/db:5@${DIGEST}`, server: 'registry.example' },
    ],
  ],
  [
    'gives no name for a digest without a tag',
    request(`db@${DIGEST}`),
    [],
    [
      { kind: 'nodes', digest: DIGEST, name: '' },
      { kind: 'registry', reference: `db@${DIGEST}`, server: 'docker.io' },
    ],
  ],
  ['uses a local tag', request('web:1'), [WEB], [{ kind: 'here', imageId: ID }]],
  [
    'requests a missing tag from nodes and its registry',
    request('web:2'),
    [WEB],
    [
      { kind: 'nodes', digest: '', name: 'web:2' },
      { kind: 'registry', reference: 'web:2', server: 'docker.io' },
    ],
  ],
  [
    'requests a local tag from the registry with the policy "always"',
    request('web:1', { policy: 'always' }),
    [WEB],
    [{ kind: 'registry', reference: 'web:1', server: 'docker.io' }],
  ],
];

describe('the sources of an image', () => {
  it('finds a private image by its digest only in its own repository', () => {
    const closed = { ...PULLED, privateRepositories: ['registry.example/db'] };
    const first = (...args: Parameters<typeof planSupply>) => planSupply(...args)[0]?.kind;
    assert.equal(first(request(`registry.example/db@${DIGEST}`), [closed]), 'here');
    assert.equal(first(request(`other.example/db@${DIGEST}`), [PULLED]), 'here');
    assert.equal(first(request(`other.example/db@${DIGEST}`), [closed]), 'nodes');
    assert.equal(first(request(`other.example/db:1@${DIGEST}`, { policy: 'track' }), [PULLED]), 'nodes');
    assert.equal(first(request('other.example/db:1'), [PULLED], DIGEST), 'nodes');
  });

  for (const [title, asked, images, steps] of ROWS) {
    it(title, () => assert.deepEqual(planSupply(asked, images), steps));
  }

  describe('a tag without a digest', () => {
    const localImage = image({ references: ['web:1'], localReferences: [], digests: [`web@${DIGEST}`] });

    it('is resolved by the registry, unless a user gave it to a local image', () => {
      assert.equal(nameToResolve(request('docker.io/library/web:1'), [localImage]), 'web:1');
      assert.equal(nameToResolve(request('web:1'), [WEB]), undefined);
      assert.equal(nameToResolve(request(`web:1@${DIGEST}`), [localImage]), undefined);
      assert.equal(nameToResolve(request('web:1', { imageId: ID }), [localImage]), undefined);
      assert.equal(nameToResolve(request('web:1', { policy: 'always' }), [localImage]), undefined);
    });

    it('is served by this node if its digest is unchanged or unknown', () => {
      for (const newest of [DIGEST, undefined])
        assert.deepEqual(planSupply(request('web:1'), [localImage], newest), [{ kind: 'here', imageId: ID }]);
    });

    it('is served by other sources if its digest changed, and by this node if they fail', () => {
      const newest = `sha256:${'7'.repeat(64)}`;
      assert.deepEqual(planSupply(request('web:1'), [localImage], newest), [
        { kind: 'nodes', digest: newest, name: 'web:1' },
        { kind: 'registry', reference: 'web:1', server: 'docker.io' },
        { kind: 'here', imageId: ID },
      ]);
    });
  });

  it('is refused if it is not a valid reference', () => {
    assert.throws(() => planSupply(request('No Such'), []), { code: 'INVALID_ARGUMENT' });
  });
});
