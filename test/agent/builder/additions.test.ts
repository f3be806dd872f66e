import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { OUTSIDE_ADDRESS, until } from '../../daemon/local-node.ts';
import { skipReason } from '../containers/executor/test-node.ts';
import { type BuildNode, startBuildNode } from './build-node.ts';

const FILES = `http://${OUTSIDE_ADDRESS}:8000`;
const REPOSITORY = `git://${OUTSIDE_ADDRESS}/tool.git`;
const CHANGED_MS = 1_500_000_000_000;

/** Returns the file names in a folder as hexadecimal bytes. */
function rawNames(folder: string): readonly string[] {
  return readdirSync(Buffer.from(folder), { encoding: 'buffer' }).map((name) => name.toString('hex'));
}

describe('ADD of a remote file or repository', { skip: skipReason }, () => {
  let node: BuildNode;
  let served: string;
  const servers: string[] = [];

  /** Starts a server outside of the network namespace of the node. */
  const serve = (command: string) => {
    servers.push(node.node.outside(`cd ${served} && { ${command} >/dev/null 2>&1 & echo $!; }`).trim());
  };

  before(async () => {
    node = await startBuildNode();
    served = join(node.node.folder, 'served');
    const source = join(node.node.folder, 'source');
    mkdirSync(join(source, 'sub'), { recursive: true });
    mkdirSync(join(served, 'tool.git'), { recursive: true });
    writeFileSync(join(served, 'tool.txt'), 'a tool');
    writeFileSync(join(source, 'top'), '1');
    writeFileSync(join(source, 'sub/run.sh'), 'echo run', { mode: 0o755 });
    const git = (...words: string[]) =>
      execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@b.example', ...words], { cwd: source });
    git('init', '-q', '-b', 'main');
    git('add', '.');
    git('commit', '-q', '-m', 'one');
    git('tag', 'v1');
    writeFileSync(join(source, 'top'), '2');
    git('commit', '-q', '-a', '-m', 'two');
    git('clone', '-q', '--bare', source, join(served, 'tool.git'));
    execFileSync('tar', ['-C', source, '-cJf', join(served, 'sub.txz'), 'sub']);
    execFileSync('touch', ['-d', `@${CHANGED_MS / 1_000}`, join(served, 'tool.txt')]);
    serve('python3 -m http.server 8000');
    serve('git daemon --export-all --base-path=. --reuseaddr');
    await until('the servers', () => {
      try {
        return node.node.outside(`curl -s ${FILES}/tool.txt && git ls-remote ${REPOSITORY}`) !== '';
      } catch {
        return false;
      }
    });
  });
  after(async () => {
    // git daemon is a child of git.
    for (const pid of servers) execFileSync('sh', ['-c', `pkill -P ${pid}; kill ${pid}; true`]);
    await node.close();
  });

  it('keeps the time of a file, makes it readable only by its owner, and unpacks it only with --unpack', async () => {
    const built = await node.build(
      `FROM box\nADD ${FILES}/tool.txt /a/\nADD --chmod=755 --chown=7:8 ${FILES}/tool.txt /b\nADD --unpack=true ${FILES}/sub.txz /c/\n`,
    );
    const [, first = '', second = '', third = ''] = await node.layers(built.imageId);
    const { mode, mtimeMs } = statSync(join(first, 'a/tool.txt'));
    assert.deepEqual([mode & 0o7777, mtimeMs], [0o600, CHANGED_MS]);
    assert.equal(readFileSync(join(second, 'b'), 'utf8'), 'a tool');
    assert.deepEqual(
      [statSync(join(second, 'b')).mode & 0o7777, statSync(join(second, 'b')).uid],
      [0o755, 7],
    );
    assert.deepEqual(readdirSync(join(third, 'c/sub')), ['run.sh']);
  });

  it('removes the password of an address from the history of the image', async () => {
    const address = FILES.replace('://', '://me:hidden@');
    const built = await node.build(`FROM box\nADD ${address}/tool.txt /x\n`);
    const { entries } = await node.images().history({ reference: built.imageId });
    const [newest] = entries;
    assert.equal(newest?.createdBy, `ADD ${FILES}/tool.txt /x`);
  });

  it('checks --checksum, and uses the cache for the same checksum', async () => {
    const digest = createHash('sha256').update('a tool').digest('hex');
    const add = (sum: string) => node.build(`FROM box\nADD --checksum=sha256:${sum} ${FILES}/tool.txt /x\n`);
    await assert.rejects(add('0'.repeat(64)), new RegExp(`sha256:${digest}, expected sha256:000`));
    await add(digest);
    assert.ok((await add(digest)).steps.some((step) => step.startsWith('cached')));
    await assert.rejects(node.build(`FROM box\nADD ${FILES}/none /x\n`), /http.*does not exist/);
  });

  it('copies a repository or a folder of it at a branch or tag', async () => {
    const built = await node.build(
      `FROM scratch\nADD ${REPOSITORY} /head/\nADD ${REPOSITORY}#v1:sub /sub\nADD --keep-git-dir ${REPOSITORY}#v1 /all\n`,
    );
    const [head = '', sub = '', all = ''] = await node.layers(built.imageId);
    assert.equal(readFileSync(join(head, 'head/top'), 'utf8'), '2');
    assert.deepEqual(readdirSync(join(head, 'head')).sort(), ['sub', 'top']);
    assert.deepEqual(readdirSync(join(sub, 'sub')), ['run.sh']);
    assert.equal(statSync(join(sub, 'sub/run.sh')).mode & 0o7777, 0o755);
    assert.equal(readFileSync(join(all, 'all/top'), 'utf8'), '1');
    assert.ok(readdirSync(join(all, 'all')).includes('.git'));
    await assert.rejects(node.build(`FROM box\nADD ${REPOSITORY}#v9 /x\n`), /has no branch or tag v9/);
  });

  it('preserves file names that are not UTF-8, from the context and from a stage', async () => {
    const folder = join(node.node.folder, 'names');
    const odd = Buffer.concat([Buffer.from(`${folder}/deep/k`), Buffer.of(0xe4), Buffer.from('se')]);
    mkdirSync(join(folder, 'deep'), { recursive: true });
    writeFileSync(odd, 'old');
    const tar = execFileSync('tar', ['-C', folder, '-cf', '-', '.']);
    const built = await node.build(
      'FROM box AS one\nADD names.tar /n/\nCOPY names.tar /\nFROM box\nCOPY --from=one /n/deep /d/\nCOPY --from=one /n/deep/k* /e/\nCOPY --parents --from=one /n/deep/k* /f/\n',
      { 'names.tar': tar },
    );
    const [, whole = '', one = '', parents = ''] = await node.layers(built.imageId);
    for (const place of [join(whole, 'd'), join(one, 'e'), join(parents, 'f/n/deep')]) {
      assert.deepEqual(rawNames(place), ['6be47365']);
    }
    const fromContext = await node.build('FROM box\nCOPY deep /d/\n', tar);
    assert.deepEqual(rawNames(join((await node.layers(fromContext.imageId))[1] ?? '', 'd')), ['6be47365']);
  });
});
