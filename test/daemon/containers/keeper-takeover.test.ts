import assert from 'node:assert/strict';
import { appendFileSync, copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { connectKeeper } from '../../../agent/containers/executor/keeper-client.ts';
import { greet, type KeeperGreeting } from '../../../agent/containers/executor/keeper-process.ts';
import { FIELDS, stringField } from '../../../agent/containers/executor/protocol.ts';
import { buildOf } from '../../agent/containers/executor/takeover-node.ts';
import { keeperBinaryPath, skipReason } from '../../agent/containers/executor/test-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { boxOf, startLocalNode, until } from '../local-node.ts';

describe('a daemon with another version of the keeper', { skip: skipReason }, () => {
  const node = duringSuite(startLocalNode);

  const connectToKeeper = () =>
    connectKeeper(join(node.folder, 'run', 'keeper.sock'), { onExit: () => {}, onLost: () => {} });
  async function greeting(): Promise<KeeperGreeting> {
    const client = await connectToKeeper();
    try {
      return await greet(client);
    } finally {
      client.close();
    }
  }

  it('replaces the running keeper, keeps containers running, and gets all exit codes', async () => {
    const calls = node.containers();
    const { id: running } = await calls.create({ spec: boxOf('sleep 1000', { name: 'running' }) });
    const { id: ending } = await calls.create({ spec: boxOf('sleep 0.2; exit 6', { name: 'ending' }) });
    for (const reference of [running, ending]) await calls.start({ reference });
    const pid = (await calls.inspect({ reference: running, size: false })).pid;
    await node.crash();
    const program = join(node.folder, 'other-keeper');
    copyFileSync(keeperBinaryPath, program);
    appendFileSync(program, 'another build');
    const client = await connectToKeeper();
    await assert.rejects(client.request('takeOver', [stringField(FIELDS.program, program)], 10_000));
    const other = await greeting();
    assert.equal(other.build, buildOf(program));
    await node.restart();
    await until('the takeover', async () => (await greeting()).build === buildOf(keeperBinaryPath));
    assert.equal((await greeting()).instance, other.instance);
    assert.equal((await greeting()).pid, other.pid);
    const again = node.containers();
    const found = await again.inspect({ reference: running, size: false });
    assert.deepEqual([found.pid, found.state], [pid, 'running']);
    await until(
      'its end',
      async () => (await again.inspect({ reference: ending, size: false })).state === 'exited',
    );
    assert.equal((await again.inspect({ reference: ending, size: false })).exitCode, 6);
    for (const reference of [running, ending]) await again.remove({ reference, force: true, volumes: false });
  });
});
