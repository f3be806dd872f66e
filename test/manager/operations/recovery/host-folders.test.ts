import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreObject } from '../../../../lib/domain/objects.ts';
import { volumeParts } from '../../../../manager/operations/recovery/core/coverage.ts';
import type { Plan } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { onlyCopies } from '../../../../manager/rules/volumes/volume-rules.ts';
import { viewOf } from '../../api/cluster-samples.ts';
import { app, bound, host, notes, OLD, ONE_NEW, plan, SPEC } from './old-swarm.ts';

const GLOBAL = { mode: { kind: 'global' } } as const;

function bind(source: string, device: string, readOnly = false) {
  const driver = { options: { type: 'none', o: 'bind', device } };
  return { kind: 'volume', source, target: device, readOnly, driver } as const;
}

function holder(name: string, onStorage: readonly string[], onOwnDisk = onStorage) {
  return host(name, onStorage, { description: { volumeDetails: { identities: {}, onStorage, onOwnDisk } } });
}

describe('a backup of volumes with o=bind', () => {
  const copied = (objects: readonly StoreObject[], volumes = {}) =>
    volumeParts(viewOf(...OLD, ...objects), { ...SPEC, volumes }).map(({ nodeId }) => nodeId);

  it('has the folders on the disks of the nodes, and no share', () => {
    const mounts = [bind('db', '/srv/db')];
    assert.deepEqual(copied([holder('a', ['db']), bound('db', 'a'), app('db', mounts)]), ['a']);
    assert.deepEqual(copied([holder('a', ['db']), holder('b', ['db'], []), app('db', mounts, GLOBAL)]), [
      'a',
    ]);
  });

  it('still needs the folder of a removed node', () => {
    assert.deepEqual(copied([bound('db', 'a'), app('db', [bind('db', '/srv/db')])]), ['a']);
  });

  it('has a folder that services only read if the user names it', () => {
    const objects = [holder('a', ['logs']), app('reader', [bind('logs', '/srv/logs', true)])];
    assert.deepEqual([copied(objects), copied(objects, { logs: 'run' })], [[], ['a']]);
  });
});

describe('the restore of volumes with o=bind', () => {
  const from = (device: string) => ({ source: { device, mountPoint: '/' } });
  const folders = ({ volumes }: Plan) => volumes.map(({ folder }) => folder?.options.device);
  function planSlots(device: string, first: string, second: string): Plan {
    const db = app('db', [bind('d{{.Task.Slot}}', device)], { mode: { kind: 'replicated', replicas: 2 } });
    const old = [...OLD, holder('a', ['d1']), holder('b', ['d2']), bound('d1', 'a'), bound('d2', 'b'), db];
    return plan(old, ONE_NEW, { copied: { d1: from(first), d2: from(second) } });
  }

  it('gives each slot its path', () => {
    assert.deepEqual(folders(planSlots('/srv/{{.Task.Slot}}', '/srv/1', '/srv/2')), ['/srv/1', '/srv/2']);
  });

  it('keeps the data of two old nodes apart', () => {
    const planned = planSlots('/srv/db', '/srv/db', '/srv/db');
    assert.deepEqual(folders(planned), ['/srv/db', undefined]);
    assert.match(notes(planned), /volume d2 .* ordinary volume/);
  });

  it('writes to no path that only a node has named', () => {
    assert.deepEqual(folders(planSlots('/srv/db', '/srv/other', '/srv/db')), [undefined, '/srv/db']);
  });

  it('fills an inner folder first, from its own copy', () => {
    const site = app('site', [bind('all', '/srv'), bind('db', '/srv/db')]);
    const copied = { all: from('/srv'), db: from('/srv/db') };
    const { volumes } = plan([...OLD, holder('a', ['all', 'db']), site], ONE_NEW, { copied });
    assert.deepEqual(
      volumes.map(({ folder }) => folder?.filledPaths),
      [[], ['/srv/db']],
    );
  });

  it('does not start without a folder that was not copied', () => {
    const old = [...OLD, holder('a', ['db']), app('db', [bind('db', '/srv/db')], GLOBAL)];
    assert.throws(() => plan(old, ONE_NEW, { failed: ['db on a'] }), /it was not copied/);
  });
});

describe('the folder that a global service binds', () => {
  it('is an only copy if it is written, and on no share', () => {
    const agent = app('agent', [bind('db', '/srv/db'), bind('logs', '/srv/logs', true)], GLOBAL);
    const view = viewOf(...OLD, holder('a', ['db', 'logs']), holder('b', ['db'], []), agent);
    assert.deepEqual([...onlyCopies(view)], [['a', new Set(['db'])]]);
  });
});
