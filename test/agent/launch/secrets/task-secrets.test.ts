import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import {
  type ContentOf,
  createContentOf,
  createTaskSecrets,
  mountMemory,
} from '../../../../agent/launch/secrets/task-secrets.ts';
import type { FileReference, Task } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { sampleTask } from '../../swarm/worker/sample-task.ts';

const skip = process.getuid?.() === 0 ? false : 'mounts need root';

function reference(id: string, changes: Partial<FileReference> = {}): FileReference {
  return { id, name: id, target: id, uid: '0', gid: '0', mode: 0o444, ...changes };
}

function taskWith(secrets: readonly FileReference[], configs: readonly FileReference[] = []): Task {
  const task = sampleTask();
  const container = { ...task.spec.container, secrets: { items: secrets }, configs: { items: configs } };
  return { ...task, spec: { ...task.spec, container } };
}

function secretsIn(test: TestContext, contentOf: ContentOf) {
  // The folder can be removed only after its files are unmounted.
  test.after(() => secrets.close());
  const folder = join(makeFolder(test), 'secrets');
  const secrets = createTaskSecrets({ folder, hostname: 'n1', contentOf, log: () => undefined });
  return { folder, secrets };
}

describe('the secrets and configs of a task', { skip }, () => {
  const contentOf: ContentOf = async (_taskId, id) =>
    id === 'site'
      ? { data: Buffer.from('on {{.Node.Hostname}}'), templateDriver: 'golang' }
      : { data: Buffer.from(`value of ${id}`) };

  it('are in memory without swap while the container starts, with their owner and mode', async (test) => {
    const { folder, secrets } = secretsIn(test, contentOf);
    const task = taskWith(
      [reference('pass', { uid: '7', gid: '8', mode: 0o400 }), reference('key', { target: '/etc/key' })],
      [reference('site')],
    );
    const mounted = await secrets.lend(task, async (files) => {
      const mounts = await readFile('/proc/mounts', 'utf8');
      assert.match(mounts.split('\n').find((line) => line.includes(folder)) ?? '', /noswap| ramfs /);
      const { uid, gid, mode } = await stat(files[0]?.source ?? '');
      assert.deepEqual([uid, gid, mode & 0o7777], [7, 8, 0o400]);
      const texts = files.map(async ({ source, target }) => [target, await readFile(source, 'utf8')]);
      assert.ok(files.every(({ readOnly }) => readOnly));
      return Promise.all(texts);
    });
    assert.deepEqual(mounted, [
      ['/run/secrets/pass', 'value of pass'],
      ['/etc/key', 'value of key'],
      ['/site', 'on n1'],
    ]);
    assert.deepEqual(await readdir(folder), [], 'no files remain after the last start');
    await secrets.close();
    assert.ok(!existsSync(folder), 'the mount is removed on close');
  });

  it('are removed after a failed start, but not while another task starts', async (test) => {
    const { folder, secrets } = secretsIn(test, contentOf);
    const fail = () => Promise.reject(new Error('no container'));
    await secrets.lend(taskWith([reference('pass')]), async ([held]) => {
      const other = { ...taskWith([reference('pass')]), id: 'other' };
      await assert.rejects(secrets.lend(other, fail), /no container/);
      assert.equal(await readFile(held?.source ?? '', 'utf8'), 'value of pass');
      await secrets.close();
      assert.equal(await readFile(held?.source ?? '', 'utf8'), 'value of pass');
    });
    assert.ok(!existsSync(folder));
  });

  it('are requested once for parallel starts, and again for later ones', async (test) => {
    const requests: string[] = [];
    const { secrets } = secretsIn(test, (taskId, id) => {
      requests.push(id);
      return contentOf(taskId, id);
    });
    const startTen = async () => {
      const tasks = Array.from({ length: 10 }, (_, place) => ({
        ...taskWith([reference('pass')], [reference('site')]),
        id: `task-${place}`,
      }));
      let count = 0;
      let endAll: () => void;
      const haveAll = new Promise<void>((resolve) => {
        endAll = resolve;
      });
      const start = (task: Task) =>
        secrets.lend(task, async (files) => {
          const texts = await Promise.all(files.map(({ source }) => readFile(source, 'utf8')));
          assert.deepEqual(texts, ['value of pass', 'on n1']);
          count += 1;
          if (count === tasks.length) endAll();
          await haveAll;
        });
      await Promise.all(tasks.map(start));
    };
    await startTen();
    assert.deepEqual(requests, ['pass', 'site']);
    await startTen();
    assert.deepEqual(requests, ['pass', 'site', 'pass', 'site']);
  });

  it('have separate files for containers with mapped users, because of other owners', async (test) => {
    const { secrets } = secretsIn(test, contentOf);
    const plain = taskWith([reference('pass')]);
    const container = { ...plain.spec.container, usernsMode: 'private' };
    const mapped = { ...plain, spec: { ...plain.spec, container } };
    await secrets.lend(plain, ([own]) =>
      secrets.lend(mapped, async ([other]) => assert.notEqual(own?.source, other?.source)),
    );
  });

  it('are available for a task if they are refused to another one', async (test) => {
    const { secrets } = secretsIn(test, async (taskId, id) => {
      if (taskId === 'over') throw new SkepError('PERMISSION_DENIED', 'the task has ended');
      return contentOf(taskId, id);
    });
    const lend = (id: string) =>
      secrets.lend({ ...taskWith([reference('pass')]), id }, async ([file]) =>
        readFile(file?.source ?? '', 'utf8'),
      );
    const [over, other] = await Promise.allSettled([lend('over'), lend('other')]);
    assert.equal(over.status, 'rejected');
    assert.deepEqual(other, { status: 'fulfilled', value: 'value of pass' });
  });

  it('are removed if a killed daemon left them', async (test) => {
    const { folder, secrets } = secretsIn(test, contentOf);
    await mountMemory(folder);
    await secrets.clear();
    assert.ok(!existsSync(folder));
    await secrets.clear();
  });
});

describe('a task without secrets', () => {
  it('mounts no folder and sends no request', async (test) => {
    const { folder, secrets } = secretsIn(test, () => assert.fail('it asked'));
    assert.deepEqual(await secrets.lend(sampleTask(), async (files) => files), []);
    assert.ok(!existsSync(folder));
  });
});

describe('a request for secrets that fails', () => {
  const ask = (code: 'PERMISSION_DENIED' | 'NOT_FOUND' | 'DEADLINE_EXCEEDED' | null) => {
    const taskFile = () => Promise.reject(new SkepError(code ?? 'INTERNAL', 'no'));
    const calls = { taskFile } as unknown as NonNullable<
      ReturnType<Parameters<typeof createContentOf>[0]['current']>
    >['calls'];
    return createContentOf({ current: () => (code === null ? null : { calls, sessionId: 's' }) })('t', 'f');
  };

  it('can be repeated, unless the leader refuses it', async () => {
    await assert.rejects(ask(null), { code: 'UNAVAILABLE' });
    await assert.rejects(ask('NOT_FOUND'), { code: 'UNAVAILABLE' });
    await assert.rejects(ask('DEADLINE_EXCEEDED'), { code: 'UNAVAILABLE' });
    await assert.rejects(ask('PERMISSION_DENIED'), { code: 'PERMISSION_DENIED' });
  });
});
