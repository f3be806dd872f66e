import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import {
  type KeeperLink,
  openKeeperLink,
  type UpgradeTiming,
} from '../../../../agent/containers/executor/keeper-link.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { eventually } from '../../../harness/eventually.ts';
import { readAll, writeText } from './stream-reader.ts';
import { buildOf, startUpgradeableNode } from './takeover-node.ts';
import { keeperBinaryPath, skipReason } from './test-node.ts';

interface WatchedLink {
  readonly link: KeeperLink;
  readonly lines: string[];
}

const opened: KeeperLink[] = [];
// Closes the connections of failed tests, which would keep the process running.
afterEach(() => {
  for (const link of opened.splice(0)) link.close();
});

/** Opens the connection of a daemon with the keeper program `binaryPath`. */
async function openLink(
  socketPath: string,
  stateFolder: string,
  binaryPath: string,
  timing: UpgradeTiming = { retryMs: 20, forceAfterMs: 60_000 },
): Promise<WatchedLink> {
  const lines: string[] = [];
  const link = await openKeeperLink(
    { binaryPath, socketPath, stateFolder },
    { onExit: () => {}, onConnected: async () => {} },
    (level, message, fields) => lines.push(`${level} ${message} ${fields?.reason ?? ''}`),
    timing,
  );
  opened.push(link);
  return { link, lines };
}

const UPGRADED = /^info A new version of the keeper took over/;

describe('an agent with another version of the keeper', { skip: skipReason }, () => {
  const u = duringSuite(startUpgradeableNode);

  const connect = (timing?: UpgradeTiming): Promise<WatchedLink> =>
    openLink(u.node.socketPath, u.node.stateFolder, u.programPath, timing);

  it('replaces the keeper without losing requests', async () => {
    const started = await u.node.executor.start(u.node.request('kept', ['sleep', '1000']));
    const before = await u.greet();
    await u.install(keeperBinaryPath, 'brought');
    const { link, lines } = await connect();
    let responses = 0;
    while (!lines.some((line) => UPGRADED.test(line))) {
      const replies = await Promise.all([link.request('list', []), link.request('hello', [])]);
      for (const reply of replies) assert.ok('fields' in reply);
      responses += replies.length;
    }
    assert.ok(responses > 0);
    assert.equal(link.instance(), before.instance);
    assert.equal((await u.greet()).build, buildOf(u.programPath));
    assert.deepEqual(lines.length, 1, lines.join('\n'));
    const kept = (await u.node.executor.list()).find((state) => state.id === 'kept');
    assert.deepEqual(kept, started);
  });

  it('does not replace a keeper of the same build', async () => {
    const before = await u.greet();
    const { link, lines } = await connect();
    for (let turn = 0; turn < 20; turn++) await link.request('list', []);
    assert.deepEqual(await u.greet(), before);
    assert.deepEqual(lines, []);
  });

  it('waits while the keeper is busy, and logs that once', async () => {
    const { executor } = u.node;
    await executor.start(u.node.request('watched', ['cat'], { openStdin: true, stdinOnce: true }));
    const stream = await executor.attach('watched', { stdin: true, output: true });
    const { build } = await u.greet();
    await u.install(keeperBinaryPath, 'patient');
    const { link, lines } = await connect();
    await eventually('the message about the busy keeper', () => lines.length > 0);
    for (let turn = 0; turn < 50; turn++) await link.request('list', []);
    assert.equal((await u.greet()).build, build);
    await writeText(stream, 'undisturbed\n');
    stream.endInput();
    assert.deepEqual(await readAll(stream), { stdout: 'undisturbed\n', stderr: '', exitCode: 0 });
    await eventually('the takeover', () => lines.some((line) => UPGRADED.test(line)));
    assert.equal(lines.length, 2, lines.join('\n'));
    assert.match(lines[0] ?? '', /^info The keeper is busy; .* 1 streams/);
    assert.equal((await u.greet()).build, buildOf(u.programPath));
  });

  it('closes streams that delay the upgrade for too long', async () => {
    const { executor } = u.node;
    await executor.start(u.node.request('endless', ['cat'], { openStdin: true }));
    const stream = await executor.attach('endless', { stdin: true, output: true });
    const ended = assert.rejects(readAll(stream), (error) => {
      assert.ok(error instanceof SkepError);
      assert.equal(error.code, 'UNAVAILABLE');
      assert.match(error.message, /the keeper was replaced by a new version/);
      return true;
    });
    await u.install(keeperBinaryPath, 'impatient');
    const { lines } = await connect({ retryMs: 10, forceAfterMs: 100 });
    await eventually('the takeover', () => lines.some((line) => UPGRADED.test(line)));
    await ended;
    const state = (await executor.list()).find((one) => one.id === 'endless');
    assert.equal(state?.exit, null);
  });

  it('continues with the old keeper if its own program is unusable, and logs that once', async () => {
    const before = await u.greet();
    const { link, lines } = await openLink(u.node.socketPath, u.node.stateFolder, '/bin/true');
    await eventually('the warning', () => lines.length > 0);
    assert.match(lines[0] ?? '', /^warn The keeper program does not report its build/);
    assert.ok('fields' in (await link.request('list', [])));
    assert.deepEqual(await u.greet(), before);
    assert.equal(lines.length, 1);
  });
});
