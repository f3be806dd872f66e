import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { describe, it } from 'node:test';
import { restoreControl } from '../../../../manager/operations/volumes/restore-control.ts';
import { adoptCopyRule, replicateVolumeRule } from '../../../../manager/rules/mirrors/mirror-rules.ts';
import { replaceFolderRule } from '../../../../manager/rules/volumes/volume-data-rules.ts';
import { beginHold } from '../../../../manager/rules/volumes/volume-holds.ts';
import { systemClock, systemRandom } from '../../../../platform/system-clock.ts';
import { volumeMovesMethods } from '../../../../proto/services.ts';
import { piecesOf } from '../../../../proto/tunnel-frames.ts';
import { LOCAL_CALL } from '../../../samples/call.ts';
import { APART, NAME, openProtected } from './mirrored-swarm.ts';

const ALONE = { ...APART, connection: 'standalone' } as const;

/** The user has adopted the copy on b while a was down. The node a still has the volume mounted. */
async function openAdopted() {
  const swarm = await openProtected();
  const { setNode, tell, store, context, nodeOf, plan, held } = swarm;
  const abandoned = held('a');
  await setNode('a', {}, 'down');
  await tell('b', { ...APART, disk: 'consistent' }, { isTrusted: false });
  await store.update((view) => adoptCopyRule(view, context, NAME, nodeOf('b')));
  const showOnB = (identity: string) =>
    setNode('b', { volumeDetails: { identities: { [NAME]: identity }, onStorage: [] } });
  return {
    ...swarm,
    abandoned,
    async keepOneCopy() {
      const tellAlone = () => tell('b', ALONE);
      await showOnB(plan().id);
      await store.update(
        (view) => replicateVolumeRule(view, context, { name: NAME, copies: 1, sizeBytes: 0 }).changes,
      );
      await tellAlone();
      await tellAlone();
      await showOnB(plan().stageId);
      await tellAlone();
      assert.equal(swarm.volume().mirror, undefined);
    },
  };
}

describe('an abandoned copy', () => {
  const refusal = /volume shop_data of a leads into a copy that is no longer in use/;

  it('is still exported after the replication has ended', async () => {
    const { abandoned, held, orderFor, keepOneCopy } = await openAdopted();
    const adopted = held('b');
    await keepOneCopy();
    assert.deepEqual(
      [orderFor('a', abandoned)?.action, orderFor('b', adopted)?.action],
      ['export', 'discard'],
    );
  });

  it('is neither adopted nor restored into, and no service stops for that', async () => {
    const { setNode, store } = await openAdopted();
    await setNode('b', {}, 'down');
    await setNode('a', { volumes: [NAME, 'snapshot'] });
    const control = restoreControl({ store, leading: () => ({}) } as never);
    const adoption = { name: NAME, node: 'a', content: 'existing', stop: true } as const;
    const restore = { volume: NAME, snapshot: 'snapshot', into: '', stop: true };

    await assert.rejects(control.replaceVolume(adoption, LOCAL_CALL).next(), refusal);
    await assert.rejects(control.restoreSnapshot(restore, LOCAL_CALL).next(), refusal);
  });

  it('is not adopted after the replication, when only its node can tell what it is', async () => {
    const { abandoned, store, setNode, keepOneCopy, volume } = await openAdopted();
    await keepOneCopy();
    await setNode('a', {});
    const answer = { identity: abandoned.plan.id, former: '', isMirrorCopy: true };
    const open = async function* () {
      yield* piecesOf(volumeMovesMethods.identifyVolume.response.encode(answer));
    };
    const stopServices = async ({ id }: { id: string }) => {
      await store.update((view) => beginHold(view, NAME, id, '', 0));
      return async () => undefined;
    };
    const leading = () => ({ tunnels: { open, view: store.view }, volumes: { holds: { stopServices } } });
    const control = restoreControl({ store, leading, clock: systemClock, random: systemRandom } as never);
    const adoption = { name: NAME, node: 'a', content: 'existing', stop: true } as const;

    await assert.rejects(Readable.from(control.replaceVolume(adoption, LOCAL_CALL)).toArray(), refusal);
    assert.equal(volume().nodeId, 'b');
  });

  for (const hasEnded of [false, true]) {
    it(`does not become the data of its volume ${hasEnded ? 'after' : 'during'} the replication`, async () => {
      const { abandoned, store, keepOneCopy } = await openAdopted();
      if (hasEnded) await keepOneCopy();
      await store.update((view) => beginHold(view, NAME, 'hold', '', 0));
      const folder = { name: NAME, nodeId: 'a', identity: abandoned.plan.id, isMirrorCopy: true };
      const choice = { isSameData: false, replacesData: true, holdId: 'hold' };

      assert.throws(() => replaceFolderRule(store.view(), { ...folder, ...choice }), refusal);
    });
  }
});

/** The copy on b was made again on c while b was down. */
async function openReplaced() {
  const swarm = await openProtected();
  const { setNode, tell, decide, held, volume, plan } = swarm;
  const [before, replaced] = [volume(), held('b')];
  await setNode('b', {}, 'down');
  await tell('a', { ...APART, isFrozen: true });
  for (const isFrozen of [true, false]) await tell('a', { ...ALONE, isFrozen });
  await decide(11 * 60_000);
  for (const nodeId of ['a', 'c']) await tell(nodeId, ALONE);
  for (let round = 0; round < 3; round++) for (const nodeId of ['c', 'a']) await tell(nodeId);
  assert.deepEqual([plan().phase, plan().secondary?.nodeId], ['in-sync', 'c']);
  return { ...swarm, before, replaced };
}

describe('a copy that is in no plan', () => {
  it('is exported if a restored state has never known it', async () => {
    const { store, before, volume, held, setNode, tell, context, nodeOf, orderFor } = await openReplaced();
    const newest = held('c');
    const mirror = { ...(before.mirror ?? assert.fail()), reports: [], isUnconfirmed: true };
    await setNode('a', {}, 'down');
    await store.update(() => [{ kind: 'put', object: { ...before, version: volume().version, mirror } }]);
    await setNode('b', {});
    await tell('b', { ...ALONE, disk: 'consistent' }, { isTrusted: false });
    await store.update((view) => adoptCopyRule(view, context, NAME, nodeOf('b')));

    assert.equal(orderFor('c', newest)?.action, 'export');
  });

  for (const wayOut of ['adopt', 'reset']) {
    it(`is kept while its successors are out of reach, and exported after ${wayOut}`, async () => {
      const { store, replaced, setNode, tell, context, nodeOf, orderFor } = await openReplaced();
      assert.equal(orderFor('b', replaced)?.action, 'discard');
      await setNode('a', {}, 'down');
      await tell('c', { ...APART, disk: 'consistent' }, { isTrusted: false });
      assert.equal(orderFor('b', replaced)?.action, 'park');

      if (wayOut === 'adopt') await store.update((view) => adoptCopyRule(view, context, NAME, nodeOf('c')));
      else {
        const folder = {
          name: NAME,
          nodeId: 'm1',
          identity: 'empty',
          isSameData: false,
          replacesData: false,
        };
        await store.update((view) => beginHold(view, NAME, 'hold', '', 0));
        await store.update((view) => replaceFolderRule(view, { ...folder, holdId: 'hold' }));
      }
      assert.equal(orderFor('b', replaced)?.action, 'export');
    });
  }

  it('is exported when the nodes of its successors are removed', async () => {
    const { store, replaced, orderFor } = await openReplaced();
    await store.update(() => ['a', 'c'].map((id) => ({ kind: 'remove', objectKind: 'node', id })));
    assert.equal(orderFor('b', replaced)?.action, 'export');
  });

  it('is kept after the end of its mirror, if it has a later plan or the folder is out of reach', async () => {
    const { held, keepOneCopy, orderFor, setNode } = await openAdopted();
    const copy = held('b');
    await keepOneCopy();
    const later = { ...copy, plan: { ...copy.plan, generation: 2 * copy.plan.generation } };
    assert.equal(orderFor('b', later)?.action, 'export');
    await setNode('b', {}, 'down');
    assert.equal(orderFor('b', copy)?.action, 'park');
  });
});
