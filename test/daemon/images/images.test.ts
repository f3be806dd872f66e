import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { ChannelCredentials } from '@grpc/grpc-js';
import { type Connection, connect } from '../../../proto/rpc.ts';
import { imageMethods } from '../../../proto/services.ts';
import { sha256, tarOf } from '../../agent/images/store/tar-writer.ts';
import { boxOf, type LocalNode, startLocalNode } from '../local-node.ts';

const TAR = tarOf([{ name: 'file', data: 'content' }]);

describe('the images of a node', () => {
  let node: LocalNode;
  let connection: Connection<typeof imageMethods>;
  before(async () => {
    node = await startLocalNode();
    const address = `unix:${join(node.folder, 'run', 'skep.sock')}`;
    connection = connect(imageMethods, address, ChannelCredentials.createInsecure());
  });
  after(async () => {
    connection.close();
    await node.close();
  });

  async function importOne(reference: string): Promise<string> {
    async function* upload() {
      yield { header: { reference, changes: ['CMD ["x"]'], message: 'from a test' }, data: Buffer.alloc(0) };
      yield { data: TAR };
    }
    const { images } = await node.local().importImage(upload());
    return images[0]?.id ?? '';
  }

  it('can be tagged, saved and loaded, and have a history', async () => {
    const id = await importOne('first:1');
    await connection.call.tag({ source: 'first:1', target: 'second:2' });
    const { entries } = await connection.call.history({ reference: 'second:2' });
    assert.deepEqual(
      [entries[0]?.imageId, entries[0]?.comment, entries[0]?.sizeBytes],
      [id, 'from a test', 7],
    );
    const chunks: Uint8Array[] = [];
    for await (const { data } of connection.call.save({ references: ['first:1', 'second:2'], format: '' })) {
      chunks.push(data);
    }
    await node.local().removeImage({ reference: id, force: true });
    await assert.rejects(node.local().inspectImage({ reference: id }), { code: 'NOT_FOUND' });
    async function* upload() {
      yield { header: { reference: '', changes: [], message: '' }, data: Buffer.alloc(0) };
      yield* chunks.map((data) => ({ data }));
    }
    const { images } = await node.local().loadImages(upload());
    assert.deepEqual(
      images.map((image) => [image.id, image.references, image.layers, image.localReferences]),
      [[id, ['first:1', 'second:2'], [sha256(TAR)], ['first:1', 'second:2']]],
    );
  });

  it('cannot be saved in an unknown format', async () => {
    const save = async () => {
      for await (const _ of connection.call.save({ references: ['first:1'], format: 'zip' })) assert.fail();
    };
    await assert.rejects(save(), { code: 'INVALID_ARGUMENT', message: /"zip"/ });
  });

  it('are verified and counted', async () => {
    const problems: string[] = [];
    let last = { done: 0, total: -1 };
    for await (const { layer, done, total } of connection.call.verify({ references: [] })) {
      problems.push(layer.problem);
      last = { done, total };
    }
    assert.ok(problems.every((problem) => problem === ''));
    assert.equal(last.done, last.total);
    const usage = await connection.call.diskUsage({});
    assert.equal(usage.images, 2);
    assert.ok(usage.reclaimableBytes >= 7);
  });

  it('are pruned unless a container uses them', async () => {
    const { id } = await node.containers().create({ spec: boxOf('true') });
    const request = { untilMs: 0, labels: [], buildCache: true, images: true };
    assert.deepEqual((await connection.call.prune({ ...request, all: false })).deleted, []);
    const pruned = await connection.call.prune({ ...request, all: true });
    assert.deepEqual([pruned.untagged, pruned.reclaimedBytes], [['first:1', 'second:2'], 7]);
    assert.ok(pruned.deleted.includes(sha256(TAR)));
    assert.equal((await connection.call.diskUsage({})).imagesInUse, 1);
    await node.containers().remove({ reference: id, force: true, volumes: true });
  });
});
