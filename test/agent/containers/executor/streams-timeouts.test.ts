import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { decodeStreamMessage } from '../../../../agent/containers/executor/core/stream-frames.ts';
import { openKeeperSocket } from '../../../../agent/containers/executor/keeper-client.ts';
import { splitFrames } from '../../../../agent/containers/executor/protocol.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { execFrame } from './stream-fuzz.ts';
import { plainExec, readAll } from './stream-reader.ts';
import { compilerSkipReason, startNodeWithKeeper } from './test-node.ts';

/** A keeper with the same timeouts, but shorter for the test. */
const TIMEOUT_MS = 1_200;
const HOLD_MS = 300;

describe('the timeouts of streams', { skip: compilerSkipReason }, () => {
  const node = duringSuite(() =>
    startNodeWithKeeper(
      `-DSTREAM_TIMEOUT_MS=${TIMEOUT_MS} -DMAX_HOLD_MS=${HOLD_MS}`,
      /STREAM_TIMEOUT_MS|MAX_HOLD_MS/,
    ),
  );

  it('disconnect a client that does not read, while other clients and the log continue', async () => {
    const lines = 10_000;
    const argv = ['sh', '-c', `read x; yes ${'z'.repeat(999)} | head -n ${lines}; exit 6`];
    await node.executor.start(node.request('loud', argv, { openStdin: true }));
    const stalled = await node.executor.attach('loud', { stdin: false, output: true });
    const good = await node.executor.attach('loud', { stdin: true, output: true });
    await good.write(Buffer.from('go\n'));
    const reading = readAll(good);
    // The client that does not read was disconnected, because more data has passed than can wait for it.
    while (statSync(join(node.folder, 'logs/loud.json')).size < 3_000_000) await sleep(10);
    await assert.rejects(readAll(stalled), (error) => {
      assert.ok(error instanceof SkepError);
      assert.equal(error.code, 'DEADLINE_EXCEEDED');
      assert.match(error.message, /took no output/);
      return true;
    });
    assert.equal(await stalled.ended, null);
    const all = await reading;
    assert.equal(all.stdout.length, lines * 1000);
    assert.equal(all.exitCode, 6);
    assert.equal(node.records('loud').length, lines);
  });

  it('disconnect a client that does not read the rest after the exit', async () => {
    const stream = await node.executor.execStream('steady', ['true'], plainExec).catch(() => null);
    assert.equal(stream, null);
    await node.executor.start(node.request('steady', ['sleep', '1000']));
    const argv = ['sh', '-c', `yes ${'z'.repeat(999)} | head -n 1900; exit 5`];
    const unread = await node.executor.execStream('steady', argv, plainExec);
    // The program has exited, but the keeper closes the connection although a megabyte is unread.
    await sleep(TIMEOUT_MS * 2.5);
    // The client receives the reason if the exit code could not be sent.
    const read = await readAll(unread).catch((error: unknown) => {
      assert.ok(error instanceof SkepError && error.code === 'DEADLINE_EXCEEDED', String(error));
      return { stdout: '', exitCode: null };
    });
    assert.ok(read.stdout.length < 1_900_000);
    assert.equal(read.exitCode, null);
  });

  it('release held output to the log if no client attaches', async () => {
    const argv = ['sh', '-c', 'echo begun; exit 3'];
    await node.executor.start(node.request('alone', argv, { holdOutput: true }));
    assert.equal((await node.ended('alone')).exit?.exitCode, 3);
    assert.equal(node.output('alone'), 'begun\n');
    const running = ['sh', '-c', 'echo begun; sleep 1000'];
    await node.executor.start(node.request('running', running, { holdOutput: true }));
    const input = await node.executor.attach('running', { stdin: true, output: false });
    while (node.records('running').length === 0) await sleep(10);
    const late = await node.executor.attach('running', { stdin: false, output: true });
    await node.executor.kill('running');
    assert.deepEqual(await readAll(late), { stdout: '', stderr: '', exitCode: 137 });
    assert.equal(await input.ended, 137);
  });

  it('do not disconnect a slow reader', async () => {
    const argv = ['sh', '-c', `yes ${'z'.repeat(999)} | head -n 4000`];
    const socket = await openKeeperSocket(node.socketPath);
    const chunks: Uint8Array[] = [];
    const closed = new Promise((resolve) => socket.once('close', resolve));
    let pauses = 0;
    socket.on('data', (chunk: Uint8Array) => {
      chunks.push(chunk);
      // The kernel requests more data only every third time.
      if (pauses++ >= 15) return;
      socket.pause();
      setTimeout(() => socket.resume(), TIMEOUT_MS * 0.1);
    });
    socket.write(execFrame('steady', false, argv));
    await closed;
    const messages = splitFrames(Buffer.concat(chunks)).messages.map(decodeStreamMessage);
    assert.deepEqual(messages.at(-1), { kind: 'ended', exitCode: 0 });
    const bytes = messages.reduce((sum, part) => sum + (part.kind === 'output' ? part.data.length : 0), 0);
    assert.equal(bytes, 4_000_000);
  });
});
