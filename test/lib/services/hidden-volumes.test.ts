import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ContainerSpec, Mount } from '../../../lib/domain/container-spec.ts';
import { imageVolumeWarnings } from '../../../lib/services/hidden-volumes.ts';
import { node, nodeImage, serviceSpec, taskSpec } from '../../manager/api/cluster-samples.ts';

const DIGEST = `sha256:${'d'.repeat(64)}`;
const IMAGE = { ...nodeImage('sha256:1', 'db:latest'), digests: [`db@${DIGEST}`], volumes: ['/data/db/'] };
const NODES = ['h1', 'h2'].map((id) => node(id, { description: { images: [IMAGE] } }));

const volume = (source: string, target: string): Mount => ({
  kind: 'volume',
  source,
  target,
  readOnly: false,
});

function warningsOf(changes: Partial<ContainerSpec>): readonly string[] {
  const { imageId: _, ...unpinned } = taskSpec().container;
  const container = { ...unpinned, image: 'db', ...changes };
  return imageVolumeWarnings(NODES, serviceSpec({ task: taskSpec({ container }) }));
}

describe('the warning about a VOLUME', () => {
  const rows: readonly (readonly [string, Partial<ContainerSpec>, number])[] = [
    ['an image that is pinned by its ID', { image: 'other', imageId: 'sha256:1' }, 1],
    ['an image that is pinned by its digest', { image: `db:2@${DIGEST}` }, 1],
    ['another image of the same name', { imageId: 'sha256:2' }, 0],
    ['a volume at the path itself', { mounts: [volume('nest', '/data/'), volume('db', '/data/db')] }, 0],
    [
      'an anonymous volume that the user asked for',
      { mounts: [volume('nest', '/data'), volume('', '/data/db')] },
      0,
    ],
    ['a volume whose target only starts alike', { mounts: [volume('nest', '/data/d')] }, 1],
    ['a path below an anonymous volume', { mounts: [volume('', '/data')] }, 1],
    ['a path below a read-only volume', { mounts: [{ ...volume('nest', '/data'), readOnly: true }] }, 1],
  ];
  for (const [subject, changes, count] of rows) {
    it(`${count === 0 ? 'accepts' : 'warns for'} ${subject}`, () =>
      assert.equal(warningsOf(changes).length, count));
  }
});

describe('imageVolumeWarnings', () => {
  const rows: readonly (readonly [string, readonly Mount[], RegExp])[] = [
    ['no mount', [], /^the image has VOLUME \/data\/db, and its files are deleted with each task/],
    ['a mount beside it', [volume('db', '/db')], /^the image has VOLUME \/data\/db, and its files are/],
    ['a mount below it', [volume('db', '/data/db/old')], /its files outside of \/data\/db\/old are deleted/],
    ['a mount above it', [volume('db', '/data')], /^$/],
    ['a volume without a name', [volume('', '/data/db')], /^$/],
  ];
  for (const [what, mounts, expected] of rows) {
    it(`judges a VOLUME with ${what}`, () => {
      const task = taskSpec({ container: { ...taskSpec().container, imageId: 'sha256:1', mounts } });
      assert.match(imageVolumeWarnings(NODES, serviceSpec({ task })).join('\n'), expected);
    });
  }
});
