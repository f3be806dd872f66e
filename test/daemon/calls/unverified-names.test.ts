import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findStandIn, type NameDependencies } from '../../../daemon/calls/unverified-names.ts';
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

  it('can only be that of a copy on a worker without managers', async () => {
    const stacksOf = () => Promise.reject(new Error('cut off'));
    assert.equal(await find({ stacksOf }), undefined);
    assert.ok(await find({ stacksOf, images: () => [{ ...IMAGE, copiedReferences: [reference] }] }));
  });
});
