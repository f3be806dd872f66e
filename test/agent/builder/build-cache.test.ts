import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { duringSuite } from '../../harness/during-suite.ts';
import { skipReason } from '../containers/executor/test-node.ts';
import { type Built, startBuildNode } from './build-node.ts';

const NO_HEADER = { reference: '', changes: [], message: '' };

/** Returns the instructions of the steps that ran instead of coming from the cache. */
function executed({ steps }: Built): readonly string[] {
  return steps.flatMap((step) => {
    const found = /^done \[[^\]]*\] (.*)$/.exec(step);
    return found?.[1] === undefined || found[1].startsWith('FROM') ? [] : [found[1]];
  });
}

const DOCKERFILE = `FROM box AS maker
ARG WORD=first
COPY tool /tool
RUN echo $WORD > /word && cat /tool /word
FROM box
COPY --from=maker /word /
COPY docs /docs
`;
const FILES = { tool: 'hammer\n', 'docs/a': 'a', 'docs/b': 'b', other: 'x' };

describe('the build cache', { skip: skipReason }, () => {
  const node = duringSuite(startBuildNode);

  it('returns the same image without running a step again', async () => {
    const first = await node.build(DOCKERFILE, FILES);
    assert.equal(executed(first).length, 4);
    const again = await node.build(DOCKERFILE, FILES);
    assert.deepEqual([executed(again), again.output, again.imageId], [[], '', first.imageId]);
    const unrelated = await node.build(DOCKERFILE, { ...FILES, other: 'y' });
    assert.deepEqual(executed(unrelated), []);
  });

  it('requests a context with a known key only when a step needs its files', async () => {
    const header = { contextKey: 'files-1' };
    const isAsked = ({ messages }: Built) => messages.some(({ contextWanted }) => contextWanted === true);
    assert.equal(isAsked(await node.build(DOCKERFILE, FILES, header)), true);
    const again = await node.build(DOCKERFILE, FILES, header);
    assert.deepEqual([isAsked(again), executed(again)], [false, []]);
    const further = await node.build(`${DOCKERFILE}COPY other /other\n`, FILES, header);
    assert.deepEqual([isAsked(further), executed(further)], [true, ['COPY other /other']]);
    await assert.rejects(
      node.build(`${DOCKERFILE}COPY other /more\n`, { ...FILES, other: 'changed meanwhile' }, header),
      /files of the context changed during the build/,
    );
  });

  it('runs steps again after a change of their files, modes, arguments or instructions', async () => {
    await node.build(DOCKERFILE, FILES);
    const otherTool = await node.build(DOCKERFILE, { ...FILES, tool: 'saw\n' });
    // RUN creates the same file as before, so its copy still comes from the cache.
    assert.deepEqual(executed(otherTool), ['COPY tool /tool', 'RUN echo $WORD > /word && cat /tool /word']);
    const otherMode = await node.build(DOCKERFILE, { ...FILES, 'docs/a': { text: 'a', mode: 0o600 } });
    assert.deepEqual(executed(otherMode), ['COPY docs /docs']);
    const otherWord = await node.build(DOCKERFILE, FILES, { buildArgs: { WORD: 'last' } });
    assert.deepEqual(executed(otherWord), [
      'RUN echo $WORD > /word && cat /tool /word',
      'COPY --from=maker /word /',
      'COPY docs /docs',
    ]);
    const otherConfig = await node.build(`${DOCKERFILE}ENV A=b\n`, FILES);
    assert.deepEqual(executed(otherConfig), []);
    const none = await node.build(DOCKERFILE, FILES, { noCache: true });
    assert.equal(executed(none).length, 4);
  });

  it('does not reuse a step that ran on different files', async () => {
    const first = 'FROM box\nRUN cat /proc/sys/kernel/random/uuid > /x\n';
    const both = `${first}RUN cat /x > /y\n`;
    await node.build(both);
    await node.build(first, {}, { noCache: true });
    const built = await node.build(both);
    assert.deepEqual(executed(built), ['RUN cat /x > /y']);
    const layers = (await node.layers(built.imageId)).slice(1);
    const [one, other] = [readFileSync(join(layers[0] ?? '', 'x')), readFileSync(join(layers[1] ?? '', 'y'))];
    assert.ok(one.equals(other));
  });

  it('survives a crash of the daemon, and frees its space when it is pruned', async () => {
    const first = await node.build(DOCKERFILE, FILES);
    await node.build('FROM box\nRUN true\n');
    await node.node.crash();
    await node.node.restart();
    assert.deepEqual(executed(await node.build(DOCKERFILE, FILES)), []);
    await node.node.local().removeImage({ reference: first.imageId, force: true });
    assert.deepEqual(executed(await node.build(DOCKERFILE, FILES)), [], 'the layers come from the cache');
    const request = { all: true, untilMs: 0, labels: [], buildCache: true, images: false };
    const { buildCacheEntries } = await node.images().diskUsage({});
    assert.ok(buildCacheEntries > 0);
    const { reclaimedBytes } = await node.images().prune(request);
    assert.ok(reclaimedBytes > 0);
    assert.equal((await node.images().diskUsage({})).buildCacheEntries, 0);
    const { images } = await node.node.local().listImages({});
    assert.ok(images.some(({ references }) => references.includes('box:latest')));
    assert.equal(executed(await node.build(DOCKERFILE, FILES)).length, 4);
  });

  it('creates the same image from the same files on every node with SOURCE_DATE_EPOCH', async () => {
    const dockerfile =
      'FROM box\nWORKDIR /w\nCOPY docs /docs\nRUN mkdir /made && for i in 3 1 2; do echo $i > /made/$i; done\nENV A=b\n';
    const other = await startBuildNode();
    try {
      const settings = { sourceDateEpoch: 1_100_000_000, noCache: true };
      const first = await node.build(dockerfile, FILES, settings);
      assert.equal((await node.build(dockerfile, FILES, settings)).imageId, first.imageId);
      // Each node imports `box` from a different tar.
      const archive: Uint8Array[] = [];
      for await (const { data } of node.images().save({ references: ['box'], format: '' }))
        archive.push(data);
      async function* upload() {
        yield { header: NO_HEADER, data: new Uint8Array(0) };
        for (const data of archive) yield { data };
      }
      await other.node.local().loadImages(upload());
      assert.equal((await other.build(dockerfile, FILES, settings)).imageId, first.imageId);
    } finally {
      await other.close();
    }
  });
});
