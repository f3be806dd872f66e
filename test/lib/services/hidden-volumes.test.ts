import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ContainerSpec, Mount } from '../../../lib/domain/container-spec.ts';
import { hiddenVolumeWarnings, imageVolumeWarnings } from '../../../lib/services/hidden-volumes.ts';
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

function warningsOf(changes: Partial<ContainerSpec>, volumeName?: string): readonly string[] {
  const { imageId: _, ...unpinned } = taskSpec().container;
  const container = { ...unpinned, image: 'db', mounts: [volume('nest', '/data')], ...changes };
  return hiddenVolumeWarnings(NODES, taskSpec({ container }), volumeName);
}

describe('hiddenVolumeWarnings', () => {
  it('names the path, the volume and the mount that keeps the files', () => {
    assert.match(
      warningsOf({}).join('\n'),
      /^the files in \/data\/db are not in volume nest,.*: source=nest_db,target=\/data\/db$/,
    );
  });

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
    ['a volume whose target only starts alike', { mounts: [volume('nest', '/data/d')] }, 0],
    ['a path below an anonymous volume', { mounts: [volume('', '/data')] }, 0],
  ];
  for (const [subject, changes, count] of rows) {
    it(`${count === 0 ? 'accepts' : 'warns for'} ${subject}`, () =>
      assert.equal(warningsOf(changes).length, count));
  }

  it('can be limited to one volume', () => {
    const mounts = [volume('nest', '/data'), volume('logs', '/logs')];
    assert.deepEqual([warningsOf({ mounts }, 'nest').length, warningsOf({ mounts }, 'logs').length], [1, 0]);
  });
});

describe('imageVolumeWarnings', () => {
  const rows: readonly (readonly [string, readonly Mount[], RegExp])[] = [
    ['no mount', [], /^the image has VOLUME \/data\/db, and its files are deleted with each task/],
    ['a mount beside it', [volume('db', '/db')], /^the image has VOLUME \/data\/db, and its files are/],
    ['a mount below it', [volume('db', '/data/db/old')], /its files outside of \/data\/db\/old are deleted/],
    ['a mount above it', [volume('db', '/data')], /^the files in \/data\/db are not in volume db.*$/],
    ['a volume without a name', [volume('', '/data/db')], /^$/],
  ];
  for (const [what, mounts, expected] of rows) {
    it(`judges a VOLUME with ${what}`, () => {
      const task = taskSpec({ container: { ...taskSpec().container, imageId: 'sha256:1', mounts } });
      assert.match(imageVolumeWarnings(NODES, serviceSpec({ task })).join('\n'), expected);
    });
  }
});
