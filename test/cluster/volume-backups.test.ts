import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { projectRoot } from '../../platform/project.ts';
import { execInHost, killDaemon, releaseDaemon } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  eventually,
  requireSkep,
  skep,
  skip,
  type TestCluster,
  tasksOf,
  withServiceOn,
} from './test-cluster.ts';

/** A folder on the disk of the test host, unlike the root folder. */
const KEPT = '/var/lib/skep/kept';

/** Continuously writes the same number to three files, one after the other. */
const WRITER =
  'i=0; while :; do i=$((i+1)); for f in a b c; do echo $i > /data/$f.new; mv /data/$f.new /data/$f; done; done';

/** Returns the commands of a chapter of the manual. */
function commandsOf(heading: string): readonly string[] {
  const page = readFileSync(join(projectRoot(), 'docs/operate/backups.md'), 'utf8');
  const chapter = page.split(/^## /m).find((text) => text.startsWith(`${heading}\n`));
  assert.ok(chapter !== undefined, heading);
  const found = [...chapter.matchAll(/^ {4}(skep .*)$/gm)].map(([, command = '']) => command);
  return found.filter((command) => !/key\.txt|sftp:/.test(command));
}

describe('backups of volumes', { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('backups', { managers: 1, workers: 1, replaceAfter: '0s' });
    for (const host of cluster.hosts) await onHost(host, `mkdir -p ${KEPT}`);
  });
  after(() => cluster?.close());

  const manage = (...words: string[]) => requireSkep(cluster, 'h1', ...words);

  async function onHost(host: string, script: string): Promise<string> {
    const result = await execInHost(cluster.name, host, ['sh', '-c', script], { timeoutMs: 60_000 });
    assert.equal(result.exitCode, 0, `${script}: ${result.stdout}${result.stderr}`);
    return result.stdout;
  }

  const withWriter = (use: () => Promise<void>) => {
    const place = ['--constraint', 'node.hostname==h2', '--mount', 'source=data,target=/data'];
    return withServiceOn(cluster, 'db', [...place, 'hello-web:1', 'sh', '-c', WRITER], use);
  };

  /** Returns the numbers in the files of a volume on h2. */
  async function numbersIn(volume: string): Promise<readonly number[]> {
    const folder = `/var/lib/skep/volumes/${volume}/data`;
    return (await onHost('h2', `cd ${folder} && cat a b c`)).trim().split('\n').map(Number);
  }

  function assertConsistent(numbers: readonly number[]): void {
    const [a = 0, b = 0, c = 0] = numbers;
    assert.ok(a >= b && b >= c && c >= a - 1 && c > 0, `the files are consistent: ${numbers.join(' ')}`);
  }

  it('work as described in the manual', async () => {
    await withWriter(async () => {
      const chapters = ['Snapshots', 'A backup every night', 'Restore'].flatMap(commandsOf);
      assert.equal(chapters.length, 9);
      for (const command of chapters) await onHost('h1', command.replace('/backups', KEPT));
      await awaitUp(cluster, 'db', 1);
      for (const volume of ['data2', 'data_before-upgrade']) assertConsistent(await numbersIn(volume));
      const [backup = ''] = (await manage('volume', 'backup', 'ls', '-q', 'data')).split('\n');
      await manage('volume', 'backup', 'rm', 'data', backup);
      assert.equal(await manage('volume', 'backup', 'ls', '-q', 'data'), '');
      await manage('volume', 'backup', 'rm', 'data');
      assert.equal(await manage('volume', 'backup', 'ls', '-q'), '');
    });
  });

  it('are consistent with --stop, which never runs two tasks at the same time', async () => {
    await withWriter(async () => {
      const running = async () =>
        (await tasksOf(cluster, 'db')).filter(({ status }) => status.state === 'RUNNING').length;
      await awaitUp(cluster, 'db', 1);
      const making = manage('volume', 'backup', 'data', '--to', KEPT, '--stop');
      let isOver = false;
      const done = making.finally(() => {
        isOver = true;
      });
      while (!isOver) assert.ok((await running()) <= 1);
      await done;
      await awaitUp(cluster, 'db', 1);
      await manage('volume', 'backup', 'restore', 'data', '--to', 'stopped');
      assertConsistent(await numbersIn('stopped'));
    });
  });

  it('contain the output of a --before command, and are not created if it fails', async () => {
    await withWriter(async () => {
      const dump = 'echo "all rows" > /data/dump.sql';
      await manage('volume', 'backup', 'data', '--to', KEPT, '--live', '--before', dump);
      await onHost('h2', 'rm /var/lib/skep/volumes/data/data/dump.sql');
      await manage('volume', 'backup', 'restore', 'data', '--to', 'dumped');
      assert.equal(await onHost('h2', 'cat /var/lib/skep/volumes/dumped/data/dump.sql'), 'all rows\n');
      const before = await manage('volume', 'backup', 'ls', '-q', 'data');
      const failed = await skep(
        cluster,
        'h1',
        'volume',
        'backup',
        'data',
        '--before',
        'echo no rows >&2; exit 3',
      );
      assert.equal(failed.exitCode, 1);
      assert.match(failed.stderr, /exit code 3: no rows/);
      assert.equal(await manage('volume', 'backup', 'ls', '-q', 'data'), before);
      await manage('volume', 'backup', 'rm', 'data');
    });
  });

  it('run the command in the chosen service, and kill it after its time limit, a cancel or a removal', async () => {
    const backUp = (...words: string[]) => skep(cluster, 'h1', 'volume', 'backup', 'data', ...words);
    const status = () => manage('volume', 'backup', 'ls', '--format', '{{.Last}}');
    // One process loses its parent, and one leaves the session.
    const hang = '(sleep 7777 &); setsid sleep 7777 & sleep 7777';
    const awaitSleepers = (count: number) =>
      eventually(`${count} processes of the command`, async () => {
        const found = Number(await onHost('h2', "pgrep -cfx 'sleep 7777' || true"));
        return found === count ? '' : `there are ${found}`;
      });
    const second = ['--mount', 'source=data,target=/data', '--env', 'WHO=app', 'hello-web:1'];
    await withWriter(() =>
      withServiceOn(cluster, 'app', second, async () => {
        const settings = ['--to', KEPT, '--before', 'test "$WHO" = app'];
        assert.match(
          (await backUp(...settings)).stderr,
          /any of the services that mount volume data: app, db/,
        );
        await manage('volume', 'backup', 'data', ...settings, '--before-service', 'app');
        assert.match(
          (await backUp('--before', hang, '--before-timeout', '1s')).stderr,
          /did not end within 1s/,
        );
        await awaitSleepers(0);
        for (const ending of ['cancel', 'rm']) {
          await manage('volume', 'backup', 'data', '--before-timeout', '', '--detach');
          await awaitSleepers(3);
          await eventually('the command is shown', async () => {
            const text = await status();
            return /^running the command since .*the last good one/.test(text) ? '' : text;
          });
          await manage('volume', 'backup', ending, 'data');
          await awaitSleepers(0);
          assert.match(await status(), ending === 'rm' ? /^$/ : /the last good one.*cancelled/);
        }
      }),
    );
  });

  it('fail when the storage has vanished or the volume is suddenly empty, until the user accepts it', async () => {
    const backUp = (...words: string[]) => skep(cluster, 'h1', 'volume', 'backup', ...words);
    await manage('volume', 'create', 'notes', '--node', 'h2');
    const file = '/var/lib/skep/volumes/notes/data/note';
    await onHost('h2', `echo text > ${file}`);
    await manage('volume', 'backup', 'notes', '--to', KEPT);
    await onHost('h2', `rm -r ${KEPT}/notes`);
    assert.match((await backUp('notes')).stderr, /have vanished.*--new-storage/);
    await manage('volume', 'backup', 'notes', '--new-storage');
    await onHost('h2', `rm ${file}`);
    assert.match((await backUp('notes')).stderr, /has no files.*--allow-empty/);
    const id = (await manage('volume', 'backup', 'notes', '--allow-empty')).slice(0, 8);
    assert.match((await backUp('verify', 'notes', id)).stderr, /is empty/);
    await manage('volume', 'backup', 'rm', 'notes');
  });

  it('do not leave a container paused when the daemon is killed, and continue after its restart', async () => {
    await withWriter(async () => {
      // Enough data to kill the daemon during the copy.
      await onHost('h2', 'head -c 400000000 /dev/urandom > /var/lib/skep/volumes/data/data/big');
      await manage('volume', 'backup', 'data', '--to', KEPT, '--before', '', '--pause', '--detach');
      const paused = 'ls /run/skep/paused 2>/dev/null | grep -q .';
      await eventually('the container is paused', async () => {
        const { exitCode } = await execInHost(cluster.name, 'h2', ['sh', '-c', paused], {
          timeoutMs: 10_000,
        });
        return exitCode === 0 ? '' : 'it is not';
      });
      await killDaemon(cluster.name, 'h2', { hold: true });
      // Longer than the leader repeats a call.
      await sleep(4_000);
      await releaseDaemon(cluster.name, 'h2');
      await eventually('the backup is made', async () => {
        const row = await manage('volume', 'backup', 'ls', '--format', '{{.Last}}');
        return /^\d+ \w+ ago|^Less than/i.test(row) ? '' : row;
      });
      const first = await numbersIn('data');
      await eventually('the service writes again', async () =>
        (await numbersIn('data')).join() === first.join() ? 'nothing new' : '',
      );
    });
  });
});
