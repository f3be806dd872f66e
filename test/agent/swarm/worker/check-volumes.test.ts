import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { checkVolumes, type VolumeCheckContext } from '../../../../agent/swarm/worker/check-volumes.ts';
import { newRecord } from '../../../../agent/swarm/worker/core/task-record.ts';
import type { Task, TaskState } from '../../../../lib/domain/objects.ts';
import { systemClock } from '../../../../platform/system-clock.ts';
import { sampleTask } from './sample-task.ts';

function writerOf(source: string, fields: Partial<Task> = {}) {
  const { spec } = sampleTask();
  const mounts = [{ kind: 'bind', source, target: '/data', readOnly: false }] as const;
  const task = sampleTask({ spec: { ...spec, container: { ...spec.container, mounts } }, ...fields });
  return newRecord(task, { state: 'STARTING', timestampMs: 0, message: '' }, false, 15);
}

async function waitsFor(
  otherPath: string,
  other: Partial<Task>,
  path = otherPath,
  hasAssignments = true,
  state: TaskState = 'STARTING',
) {
  const old = writerOf(otherPath, { id: 'old', serviceId: 'other', ...other });
  old.container = { id: 'old', pid: 2, startedAtMs: 0, exit: null };
  const context: VolumeCheckContext = {
    volumes: { stoppingUsers: () => [] },
    claims: { claim: () => assert.fail('a path needs no claim') },
    facts: { hostname: 'h1' },
    clock: systemClock,
    records: new Map([['old', old]]),
    hasAssignments,
  };
  const record = writerOf(path);
  record.status = { ...record.status, state };
  await checkVolumes(context, record);
  return record.volumeWait !== null;
}

describe('a task that writes to a path of its node', () => {
  const REMOVED = { desiredState: 'REMOVE' } as const;

  it('waits for a removed task of another service in, above or below that path', async () => {
    for (const path of ['/srv/shop', '/srv/shop/db', '/srv'])
      assert.equal(await waitsFor('/srv/shop/', REMOVED, path), true, path);
  });

  it('does not wait for other paths, sockets, its own service, or one that stays', async () => {
    assert.equal(await waitsFor('/srv/shop', REMOVED, '/srv/shop2'), false);
    assert.equal(await waitsFor('/var/run/docker.sock', REMOVED), false);
    assert.equal(await waitsFor('/srv/shop', { ...REMOVED, serviceId: sampleTask().serviceId }), false);
    assert.equal(await waitsFor('/srv/shop', { desiredState: 'SHUTDOWN' }), false);
  });

  it('needs the managers after a restart of the daemon only if another service writes there', async () => {
    assert.equal(await waitsFor('/srv/shop', {}, '/srv/shop', false), true);
    assert.equal(await waitsFor('/srv/shop', {}, '/srv/blog', false), false);
    assert.equal(await waitsFor('/srv/shop', {}, '/srv/shop', false, 'RUNNING'), false);
  });
});
