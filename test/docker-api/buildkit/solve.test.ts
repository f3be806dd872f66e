import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { startLocalNode } from '../../daemon/local-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { ask } from '../docker-client.ts';
import { type Offer, solveOn } from './buildkit-client.ts';

const skip = process.getuid?.() === 0 ? false : 'needs root';

describe("builds through BuildKit's calls", { skip }, () => {
  const node = duringSuite(startLocalNode);
  const build = (dockerfile: string, { folders, ...more }: Partial<Offer> = {}) =>
    solveOn(node.dockerSocket, { ...more, folders: { dockerfile: { Dockerfile: dockerfile }, ...folders } });

  it('request only the files that steps name', async () => {
    const dockerfile = 'FROM box\nCOPY list /\nCOPY code /\nRUN cat /list /code';
    const first = await build(dockerfile, { folders: { context: { list: 'a', code: 'b', other: 'c' } } });
    assert.deepEqual([first.output, first.sentFiles], ['ab', ['Dockerfile', 'list', 'code']]);
    assert.equal((await ask(node.dockerSocket, 'GET', `/images/${first.imageId}/json`)).status, 200);
    const second = await build(dockerfile, { folders: { context: { list: 'a', code: 'new' } } });
    assert.deepEqual([second.output, second.sentFiles], ['anew', ['Dockerfile', 'list', 'code']]);
    assert.deepEqual(second.cachedSteps, ['[2/4] COPY list /']);
  });

  it('tell files apart that have the same name, size and time', async () => {
    const offer = (text: string) => ({ folders: { context: { disguised: text } } });
    const dockerfile = 'FROM box\nCOPY disguised /\nRUN cat /disguised';
    await build(dockerfile, offer('old'));
    assert.equal((await build(dockerfile, offer('new'))).output, 'new');
  });

  it('ask for secrets and named contexts', async () => {
    const mounts = '--mount=type=secret,id=key --mount=type=secret,id=none --mount=from=more,target=/more';
    const { output } = await build(`FROM box\nRUN ${mounts} cat /run/secrets/* /more/*`, {
      folders: { more: { file: 'wax' } },
      secrets: { key: 'honey' },
      options: { 'context:more': 'local:more' },
    });
    assert.equal(output, 'honeywax');
    await assert.rejects(
      build('FROM box\nRUN --mount=type=secret,id=a,required true'),
      /secret a is missing/,
    );
  });

  it('skip the cache only for the named stages', async () => {
    const dockerfile = 'FROM box AS one\nRUN echo 1\nFROM one AS two\nRUN echo 2';
    await build(dockerfile);
    assert.equal((await build(dockerfile, { options: { 'no-cache': 'TWO' } })).output, '2\n');
  });

  it('fail if a file is not as it was listed', async () => {
    for (const sent of ['', 'too long']) {
      await assert.rejects(
        build('FROM box\nCOPY file /', { folders: { context: { file: { sizeBytes: 4, sent } } } }),
        /Dockerfile:2:1: COPY file \/: the client cannot read "file", or it changed/,
      );
    }
  });

  it('refuse a path that leaves the folder', async () => {
    await assert.rejects(
      build('FROM box\nCOPY . /', { folders: { context: { '../x': 'x' } } }),
      /invalid path/,
    );
  });

  it('give many builds of one folder at the same time the same image', async () => {
    const dockerfile = 'FROM box\nCOPY v /\nRUN head -c 8 /dev/urandom >/random';
    const builds = Array.from({ length: 12 }, () =>
      build(dockerfile, { folders: { context: { v: 'twin' } } }),
    );
    assert.equal(new Set((await Promise.all(builds)).map(({ imageId }) => imageId)).size, 1);
  });
});
