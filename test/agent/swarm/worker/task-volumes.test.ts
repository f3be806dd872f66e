import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { volumesOf } from '../../../../agent/swarm/worker/core/task-record.ts';
import { imageVolumeTargets } from '../../../../lib/containers/anonymous-volumes.ts';
import type { Mount } from '../../../../lib/domain/container-spec.ts';
import { sampleTask } from './sample-task.ts';

function taskWith(...mounts: Mount[]) {
  const { spec } = sampleTask();
  return sampleTask({ spec: { ...spec, container: { ...spec.container, mounts } } });
}

const NONE = { volumes: [] };

describe('the volumes of a task', () => {
  it('are those of its mounts, with a generated name if they have none', () => {
    const task = taskWith(
      { kind: 'bind', source: '/a', target: '/b', readOnly: false },
      { kind: 'volume', source: '', target: '/own', readOnly: false },
      { kind: 'volume', source: 'db-{{.Task.Slot}}', target: '/db', readOnly: false, noCopy: true },
    );
    assert.deepEqual(volumesOf(task, 'h1', NONE), [
      { name: 'task1-1', target: '/own', copiesImage: true, anonymous: true },
      { name: 'db-3', target: '/db', copiesImage: false, anonymous: false },
    ]);
  });

  it('are not filled from the image if only a subpath is mounted', () => {
    const task = taskWith({ kind: 'volume', source: 'db', target: '/db', readOnly: false, subpath: 'a' });
    assert.deepEqual(volumesOf(task, 'h1', NONE), [
      { name: 'db', target: '/db', copiesImage: false, anonymous: false },
    ]);
  });

  it('are refused if their name has an unknown template', () => {
    const task = taskWith({ kind: 'volume', source: '{{.Nothing}}', target: '/db', readOnly: false });
    assert.throws(
      () => volumesOf(task, 'h1', NONE),
      /invalid template \{\{\.Nothing\}\} in "\{\{\.Nothing\}\}": unknown field/,
    );
  });

  it('include those of the image, unless another mount has the same target', () => {
    const task = taskWith(
      { kind: 'volume', source: 'db', target: '/var/lib/db/', readOnly: false },
      { kind: 'tmpfs', target: '/run', readOnly: false },
    );
    const image = { volumes: ['/data', '/run/', '/var//lib/db', '/logs/../data', '/'] };
    assert.deepEqual(imageVolumeTargets(task.spec.container.mounts, image), ['/data']);
    assert.deepEqual(volumesOf(task, 'h1', image), [
      { name: 'db', target: '/var/lib/db/', copiesImage: true, anonymous: false },
      { name: 'task1-image-0', target: '/data', copiesImage: true, anonymous: true },
    ]);
  });
});
