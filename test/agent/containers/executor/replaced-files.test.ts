import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { release } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type {
  ContainerBind,
  ContainerRequest,
  IdMap,
} from '../../../../agent/containers/executor/executor.ts';
import { renewSocketMounts } from '../../../../agent/containers/executor/socket-mounts.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { eventually } from '../../../harness/eventually.ts';
import { keeperBinaryPath, sh, skipReason, startTestNode } from './test-node.ts';

const execOptions = { env: ['PATH=/bin'], workdir: '/', user: '', timeoutMs: 60_000 };
const TARGET = '/run/secrets/key';
const ROUNDS = 20;
/** Before Linux 6.5, each new mount covers the previous one until the container ends. */
const MOUNTS = release().localeCompare('6.5', 'en', { numeric: true }) < 0 ? ROUNDS + 1 : 1;
/** The text is longer than the buffer of a read. */
const textOf = (round: number): string => `${String.fromCharCode(97 + (round % 26)).repeat(100_000)}\n`;
const idMap: IdMap = {
  users: [{ inside: 0, outside: 100_000, count: 65_536 }],
  groups: [{ inside: 0, outside: 200_000, count: 65_536 }],
};

describe('replacing a file in a running container', { skip: skipReason }, () => {
  const node = duringSuite(startTestNode);

  function fileWith(name: string, content: string): ContainerBind {
    const source = join(node.folder, name);
    writeFileSync(source, content);
    return { source, target: TARGET, readOnly: true, propagation: 'rprivate', isManaged: true };
  }

  /** Returns a new file each time, because changes to the current file would be visible. */
  const newFile = (round: number): ContainerBind => fileWith(`key-${round}`, textOf(round));

  const start = (id: string, argv: readonly string[], extra: Partial<ContainerRequest> = {}) =>
    node.executor.start(node.request(id, argv, { binds: [fileWith(`key-of-${id}`, textOf(0))], ...extra }));
  const ask = async (id: string, command: string) =>
    (await node.executor.exec(id, sh(command), execOptions)).output;

  it('is atomic, and leaves no mounts behind', async () => {
    // This loop prints something if it reads mixed or no content.
    const readLoop = `while :; do tr -d '\\n' < ${TARGET} | fold -w 1000 | sort -u | wc -l | grep -vx 1; done`;
    await start('whole', sh(readLoop), { readOnlyRoot: true });
    for (let round = 1; round <= ROUNDS; round++) {
      await node.executor.replaceFiles('whole', [newFile(round)]);
      assert.equal(await ask('whole', `head -c 3 ${TARGET}`), textOf(round).slice(0, 3));
    }
    assert.equal(node.output('whole'), '');
    assert.equal(await ask('whole', `grep -c ' ${TARGET} ' /proc/self/mountinfo`), `${MOUNTS}\n`);
    assert.match(await ask('whole', `echo x > ${TARGET}`), /Read-only file system/);
    await node.end('whole');
  });

  it('renews the mounts of a deleted socket and of no other path, also with mapped users', async () => {
    const binds = ['a socket', 'other'].map((name) => ({
      ...fileWith(name, 'old '),
      target: `/${name}`,
      isManaged: false,
    }));
    await start('renewed', ['sleep', '1000'], { idMap, binds });
    for (const { source } of binds) {
      rmSync(source);
      writeFileSync(source, 'new ');
    }
    const paths = [join(node.folder, 'a socket')];
    await renewSocketMounts({ executor: node.executor, keeperBinaryPath }, paths, (...entry) =>
      assert.fail(JSON.stringify(entry)),
    );
    assert.equal(await ask('renewed', 'cat "/a socket" /other'), 'new old ');
    await node.end('renewed');
  });

  it('sets the owner, also with mapped users', async () => {
    await start('mapped', ['sleep', '1000'], { idMap });
    await node.executor.replaceFiles('mapped', [newFile(3)]);
    assert.equal(await ask('mapped', `stat -c %u:%g ${TARGET}; head -c 1 ${TARGET}`), '0:0\nd');
    await node.end('mapped');
  });

  it('fails if the container is not running', async () => {
    await assert.rejects(node.executor.replaceFiles('nobody', [newFile(1)]), { code: 'NOT_FOUND' });
    await start('short', ['true']);
    await eventually('its end', async () =>
      (await node.executor.list()).some(({ id, exit }) => id === 'short' && exit !== null),
    );
    await assert.rejects(node.executor.replaceFiles('short', [newFile(1)]), { code: 'NOT_FOUND' });
    await node.end('short');
  });
});
