import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, it } from 'node:test';
import { createTaskFiles } from '../../../../agent/swarm/worker/worker-context.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { sampleTask, statusOf } from './sample-task.ts';

const STORED = {
  task: sampleTask(),
  status: statusOf('RUNNING'),
  startedBy: 'keeper',
  imageId: 'sha256:1',
};

describe('the stored tasks of an agent', () => {
  let folder: string;
  beforeEach(() => {
    folder = join(makeFolder(), 'tasks');
  });

  it('have one JSON file each, which all released versions can read', async () => {
    const files = createTaskFiles(folder, () => undefined);
    await mkdir(folder);
    await writeFile(join(folder, 'task1.json'), JSON.stringify(STORED));
    assert.deepEqual(await files.loadAll(), [STORED]);
    await files.save({ ...STORED, startedBy: '' });
    assert.deepEqual(await readdir(folder), ['task1.json']);
    const written = JSON.parse(await readFile(join(folder, 'task1.json'), 'utf8'));
    assert.deepEqual(written, { ...STORED, startedBy: '' });
    await files.remove('task1');
    assert.deepEqual(await readdir(folder), []);
  });

  it('are skipped and kept if they are damaged, and incomplete files are ignored', async () => {
    const warnings: string[] = [];
    const files = createTaskFiles(folder, (_level, message) => void warnings.push(message));
    await mkdir(folder);
    await writeFile(join(folder, 'task1.json'), JSON.stringify(STORED));
    await writeFile(join(folder, 'task1.json.new'), '{"task":');
    await writeFile(join(folder, 'task2.json'), '{"task":');
    assert.deepEqual(await files.loadAll(), [STORED]);
    assert.deepEqual(warnings, ['A stored task cannot be read and is set aside.']);
    assert.ok((await readdir(folder)).includes('task2.json.unreadable'));
  });
});
