import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import {
  createImageReporting,
  NAMING_TIMEOUT_MS,
  REPORT_TIMEOUT_MS,
  reportImagesAfter,
  requireReported,
} from '../../../daemon/calls/report-images.ts';
import { imageMethods } from '../../../proto/services.ts';
import { fastClock } from '../../agent/swarm/session/fast-clock.ts';
import { nodeImage } from '../../manager/api/cluster-samples.ts';

const TAG = { source: 'web:1', target: 'web:2' };

function setUp() {
  const reports: (() => void)[] = [];
  const timers = new Map<() => void, number>();
  const clock = {
    nowMs: () => 0,
    schedule(delayMs: number, callback: () => void) {
      timers.set(callback, delayMs);
      return () => timers.delete(callback);
    },
  };
  const handlers = reportImagesAfter(
    createImageReporting({
      images: () => [],
      mayBeDeployed: () => true,
      report: () => new Promise((resolve) => reports.push(() => resolve(true))),
      clock,
    }),
    { tag: imageMethods.tag, history: imageMethods.history, pull: imageMethods.pull },
    {
      tag: async () => ({}),
      history: async () => ({ entries: [] }),
      async *pull() {
        yield { progress: [] };
      },
    },
    ['tag', 'pull'],
  );
  return { handlers, reports, timers };
}

const isPending = async (promise: Promise<unknown>) =>
  (await Promise.race([promise, turn('pending')])) === 'pending';

describe('a call that changes the name of an image', () => {
  it('ends when the managers know the name', async () => {
    const { handlers, reports, timers } = setUp();
    const tagged = handlers.tag(TAG, {});
    assert.ok(await isPending(tagged));
    reports[0]?.();
    assert.deepEqual(await tagged, {});
    assert.equal(timers.size, 0);
  });

  it('sends its progress at once, and ends its stream after the report', async () => {
    const { handlers, reports } = setUp();
    const messages = handlers.pull({ reference: 'web:1', allTags: false }, {})[Symbol.asyncIterator]();
    assert.deepEqual((await messages.next()).value, { progress: [] });
    const end = messages.next();
    assert.ok(await isPending(end));
    reports[0]?.();
    assert.equal((await end).done, true);
  });

  it('ends although the managers do not answer', async () => {
    const { handlers, timers } = setUp();
    const tagged = handlers.tag(TAG, {});
    assert.ok(await isPending(tagged));
    assert.deepEqual([...timers.values()], [REPORT_TIMEOUT_MS]);
    for (const expire of timers.keys()) expire();
    assert.deepEqual(await tagged, {});
  });

  it('does not delay other calls', async () => {
    const { handlers, reports } = setUp();
    assert.deepEqual(await handlers.history({ reference: 'web:1' }, {}), { entries: [] });
    assert.equal(reports.length, 0);
  });
});

describe('a name that is given while the managers are away', () => {
  function namerUntil(backAtMs: number) {
    const clock = fastClock();
    const imageOf = (id: string, name: string) => ({
      id,
      references: [name],
      localReferences: [name],
      localNamedAtMs: [clock.nowMs()],
    });
    let image = imageOf('old', 'web:1');
    const reporting = createImageReporting({
      images: () => [image],
      mayBeDeployed: (name) => name === 'shop:1',
      report: async () => clock.nowMs() >= backAtMs,
      clock,
    });
    return (id: string, name: string) => {
      const untilReported = reporting();
      image = imageOf(id, name);
      return untilReported();
    };
  }

  it('fails if a service has it, because other managers would deploy the old image', async () => {
    await assert.rejects(namerUntil(Number.POSITIVE_INFINITY)('new', 'shop:1'), /shop:1 .* older image/);
    await namerUntil(NAMING_TIMEOUT_MS / 2)('new', 'shop:1');
  });

  it('succeeds, whether it is new or has moved', async () => {
    const name = namerUntil(Number.POSITIVE_INFINITY);
    for (const reference of ['web:1', 'web:2']) await name('new', reference);
  });
});

describe('a deploy through a node that cannot report its images', () => {
  const named = (id: string) => ({ ...nodeImage(id, 'web:latest'), id });
  function deploy(storedIds: readonly string[], image: string, backAtMs = Number.POSITIVE_INFINITY) {
    const clock = fastClock();
    const report = async () => clock.nowMs() >= backAtMs;
    return requireReported({ images: () => [named('new')], report, clock }, storedIds.map(named), [image]);
  }

  it('waits for the report of a new or moved name, and fails without it', async () => {
    for (const storedIds of [[], ['old']]) {
      await assert.rejects(deploy(storedIds, 'web'), /cannot deploy web:latest/);
      await deploy(storedIds, 'web', NAMING_TIMEOUT_MS / 2);
    }
  });

  it('goes on with names that the managers know, and with other images', async () => {
    await deploy(['new'], 'web');
    await deploy([], 'nginx');
  });
});
