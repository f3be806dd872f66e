import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { restoreControl } from '../../../../manager/operations/volumes/restore-control.ts';
import { adoptCopyRule, replicateVolumeRule } from '../../../../manager/rules/mirrors/mirror-rules.ts';
import { replaceFolderRule } from '../../../../manager/rules/volumes/volume-data-rules.ts';
import { beginHold } from '../../../../manager/rules/volumes/volume-holds.ts';
import { LOCAL_CALL } from '../../../samples/call.ts';
import { APART, NAME, openProtected } from './mirrored-swarm.ts';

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
      const tellAlone = () => tell('b', { ...APART, connection: 'standalone' });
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
