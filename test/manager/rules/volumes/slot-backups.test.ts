import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { endBackupRun } from '../../../../manager/orchestrator/volume-backups.ts';
import { backUpVolumeRule, planBackup } from '../../../../manager/rules/volumes/backup-rules.ts';
import { stackBackupsRule } from '../../../../manager/rules/volumes/stack-backups.ts';
import { ownBackup } from '../../operations/recovery/old-swarm.ts';
import { members, slotSwarm } from '../../slot-swarm.ts';

type Swarm = ReturnType<typeof slotSwarm>;

const TEMPLATE = '{{.Service.Name}}-{{.Task.Slot}}';
const IN_SHOP = { labels: { [STACK_LABEL]: 'shop' } };
const backups = ({ plane }: Swarm) => [...plane.view.backups.values()];
const names = (swarm: Swarm) =>
  backups(swarm)
    .map(({ spec }) => spec.volume)
    .sort();

describe('x-backup for the volumes of slots', () => {
  const { spec } = ownBackup(TEMPLATE, { schedule: '* * * * *', during: 'stop' });
  function deploy(swarm: Swarm, specs = [spec]) {
    const { changes, result } = stackBackupsRule(swarm.plane.view, swarm.context(), 'shop', specs);
    swarm.plane.apply(changes);
    return result;
  }

  it('covers each replica, also later ones, and ends with the file', () => {
    const swarm = slotSwarm();
    swarm.create(members(2, IN_SHOP, TEMPLATE));
    swarm.create(members(4, { name: 'of-others' }, TEMPLATE));
    assert.deepEqual(deploy(swarm).warnings, []);
    assert.deepEqual(names(swarm), ['db-1', 'db-2']);
    swarm.change(members(3, IN_SHOP, TEMPLATE));
    assert.deepEqual(names(swarm), ['db-1', 'db-2', 'db-3']);
    swarm.change(members(0, IN_SHOP, TEMPLATE));
    assert.deepEqual(deploy(swarm).changedVolumes, []);
    deploy(swarm, []);
    assert.deepEqual(names(swarm), []);
  });

  for (const source of ['data', 'data-{{.Node.ID}}']) {
    it(`covers ${source} of a global service on each node, and stops one at a time`, () => {
      const swarm = slotSwarm();
      const specs = [{ ...spec, volume: source }];
      const global = members(0, { ...IN_SHOP, mode: { kind: 'global' } }, source);
      const placement = { ...global.task.placement, constraints: ['node.id==none'] };
      swarm.create({ ...global, task: { ...global.task, placement } });
      assert.deepEqual(deploy(swarm, specs).warnings, []);
      swarm.update('db', {
        ...global,
        task: { ...global.task, placement: { ...placement, constraints: ['node.id!=h1'] } },
      });
      swarm.agents.run(10_000);
      const nameOn = (id: string) => source.replace('{{.Node.ID}}', id);
      for (const task of swarm.running()) swarm.claim(task, { [nameOn(task.nodeId)]: task.id });
      swarm.agents.run(60_000);
      assert.deepEqual(
        names(swarm),
        ['h2', 'h3', 'h4'].map((id) => `${nameOn(id)}@${id}`),
      );
      assert.equal(backups(swarm).filter(({ run }) => run !== undefined).length, 1);
      assert.deepEqual(deploy(swarm, specs).changedVolumes, []);
      const during = () =>
        planBackup(swarm.plane.view, backups(swarm)[0] ?? assert.fail(), { id: 'run', startedAtMs: 0 }).order
          .during;
      assert.equal(during(), 'stop');
      swarm.setState('h4', 'down');
      assert.equal(during(), 'pause');
      deploy(swarm, []);
      assert.deepEqual(names(swarm), []);
    });
  }

  it('looks for damage again after the stack was removed', () => {
    const swarm = slotSwarm();
    swarm.create(members(1, IN_SHOP, TEMPLATE));
    deploy(swarm);
    const stored = () => backups(swarm)[0] ?? assert.fail();
    const readsAll = () =>
      planBackup(swarm.plane.view, stored(), { id: 'run', startedAtMs: 0 }).order.readsStorage;
    const last = { nodeId: 'h1', backupId: 'a', totalBytes: 1, fileCount: 1, startedAtMs: 0, endedAtMs: 1 };
    swarm.plane.apply([{ kind: 'put', object: { ...stored(), last } }]);
    assert.equal(readsAll(), undefined);
    deploy(swarm, []);
    deploy(swarm);
    assert.equal(readsAll(), true);
  });

  it('only pauses a replica while another one is away', () => {
    const swarm = slotSwarm();
    swarm.create(members(2, IN_SHOP, TEMPLATE));
    deploy(swarm);
    const during = () =>
      planBackup(swarm.plane.view, backups(swarm)[0] ?? assert.fail(), { id: 'run', startedAtMs: 0 }).order
        .during;
    assert.equal(during(), 'stop');
    swarm.setState('h2', 'down');
    assert.equal(during(), 'pause');
  });

  it('stops one replica at a time', () => {
    const swarm = slotSwarm();
    swarm.create(members(2, IN_SHOP, TEMPLATE));
    deploy(swarm);
    swarm.agents.run(60_000);
    for (const volume of ['db-1', 'db-2']) {
      const running = backups(swarm).filter(({ run }) => run !== undefined);
      assert.deepEqual(
        running.map((backup) => backup.spec.volume),
        [volume],
      );
      const result = {
        nodeId: 'h1',
        backupId: 'a',
        totalBytes: 1,
        fileCount: 1,
        startedAtMs: 0,
        endedAtMs: swarm.plane.nowMs(),
      };
      swarm.plane.apply(endBackupRun(swarm.plane.view, running[0]?.run?.id ?? '', result));
      swarm.agents.run(10_000);
    }
  });
});

describe('the backup of the volume of a node', () => {
  it('has its own repository, checks the identity, and follows a move', () => {
    const swarm = slotSwarm();
    swarm.create(members(2, {}, 'data'));
    for (const task of swarm.running()) swarm.claim(task, { data: `of-${task.nodeId}` });
    const request = { spec: ownBackup('data@h2').spec, environment: {}, now: false };
    const { changes, result } = backUpVolumeRule(swarm.plane.view, swarm.context(), request);
    swarm.plane.apply(changes);
    const { nodeId, order } = planBackup(swarm.plane.view, result.backup, { id: 'run', startedAtMs: 0 });
    assert.deepEqual(
      [nodeId, order.volume, order.identity, order.storage.volume],
      ['h2', 'data', 'of-h2', 'data@h2'],
    );
    swarm.finishMove('h4', 'data@h2');
    assert.deepEqual(names(swarm), ['data@h4']);
  });

  it('continues when its machine has joined again as another node', () => {
    const swarm = slotSwarm();
    swarm.create(members(2, {}, 'data'));
    for (const task of swarm.running()) swarm.claim(task, { data: `of-${task.nodeId}` });
    swarm.plane.apply([{ kind: 'put', object: ownBackup('data@h2') }]);
    swarm.report('h4', { data: 'of-h2' });
    swarm.plane.apply([{ kind: 'remove', objectKind: 'node', id: 'h2' }]);
    swarm.agents.run(5_000);
    assert.deepEqual([names(swarm), swarm.volume('data@h4')?.identity], [['data@h4'], 'of-h2']);
  });
});
