import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { duringSuite } from '../../../../harness/during-suite.ts';
import { eventually } from '../../../../harness/eventually.ts';
import { sh, startTestNode } from '../test-node.ts';
import { addAttacker, attackSkipReason, changesOf, execOptions, startAttack } from './hostile-image.ts';

describe('a container that exhausts its resources', { skip: attackSkipReason }, () => {
  const node = duringSuite(startTestNode, addAttacker);

  it('can be removed with thousands of nested folders', async () => {
    const nest = 'cd /tmp; i=0; while [ $i -lt 1500 ]; do mkdir d; cd d; i=$((i+1)); done; echo $i';
    const run = await node.run('deep', nest);
    assert.equal(run.output, '1500\n');
    await node.executor.remove('deep');
    assert.equal(existsSync(join(node.stateFolder, 'deep')), false);
    assert.equal(existsSync(join(node.layer, 'tmp/d')), false);
  });

  it('cannot block health checks by tracing their processes', async () => {
    await startAttack(node, 'holder', ['attacker', 'hold-joined']);
    const check = (): Promise<unknown> =>
      node.executor.exec('holder', ['sleep', '0.3'], { ...execOptions, timeoutMs: 2_000 });
    const answers: unknown[] = [];
    for (let round = 0; round < 50 && !existsSync(join(changesOf(node, 'holder'), 'seen')); round++) {
      answers.push(await check());
    }
    assert.ok(existsSync(join(changesOf(node, 'holder'), 'seen')), 'a health check was traced');
    const last = answers.at(-1);
    assert.deepEqual(last, { exitCode: 137, timedOut: true, output: '' });
    await node.end('holder');
  });

  it('fills only its part of the log disk, and does not stop the keeper or other containers', async () => {
    const disk = join(node.folder, 'disk');
    mkdirSync(disk);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=256k', 'tmpfs', disk]);
    try {
      await startAttack(node, 'neighbour', sh('while [ ! -e /go ]; do sleep 0.01; done; echo written'));
      const logPath = join(disk, 'flood.json');
      await startAttack(node, 'flood', sh('yes floods & yes floods >&2'), { logPath });
      const isFull = (): boolean => {
        const size = statSync(logPath).size;
        return (
          size > 200_000 &&
          execFileSync('stat', ['-f', '-c', '%a', disk], { encoding: 'utf8' }).trim() === '0'
        );
      };
      await eventually('the full disk', isFull);
      const joined = await node.executor.exec('flood', ['echo', 'answers'], execOptions);
      assert.equal(joined.output, 'answers\n');
      await node.executor.exec('neighbour', ['touch', '/go'], execOptions);
      assert.equal((await node.ended('neighbour')).exit?.exitCode, 0);
      assert.equal(node.output('neighbour'), 'written\n');
      // Another container on the full disk can start and exit, and loses only its log.
      const quiet = node.request('quiet', sh('echo lost; exit 3'), {
        logPath: join(disk, 'quiet.json'),
      });
      await node.executor.start(quiet);
      assert.equal((await node.ended('quiet')).exit?.exitCode, 3);
      await node.end('flood');
      const text = readFileSync(logPath, 'utf8');
      assert.ok(text.endsWith('\n'), 'no partial record');
      for (const line of text.trim().split('\n')) assert.equal(JSON.parse(line).log, 'floods\n');
    } finally {
      execFileSync('umount', [disk]);
    }
    assert.deepEqual(readdirSync(disk), []);
  });
});
