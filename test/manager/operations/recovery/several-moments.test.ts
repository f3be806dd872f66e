import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KEEP_ALL } from '../../../../lib/backups/retention.ts';
import { swarmBackupsAmong } from '../../../../lib/backups/snapshots.ts';
import { SkepError } from '../../../../lib/errors.ts';
import type { Attempt } from '../../../../manager/operations/recovery/backup-attempt.ts';
import { copyVolumes } from '../../../../manager/operations/recovery/copy-volumes.ts';
import { expiredBackups } from '../../../../manager/operations/recovery/core/contents.ts';
import { volumeParts } from '../../../../manager/operations/recovery/core/coverage.ts';
import { planMoments } from '../../../../manager/operations/recovery/core/moments.ts';
import type { TunnelFrame } from '../../../../proto/messages.ts';
import { volumeCopiesMethods } from '../../../../proto/services.ts';
import { END_FRAME, piecesOf } from '../../../../proto/tunnel-frames.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { counter, viewOf } from '../../api/cluster-samples.ts';
import { app, bound, host, notes, OLD, ONE_NEW, plan, SPEC } from './old-swarm.ts';

const NODE = host('a', ['data', 'log']);
const OBJECTS = [...OLD, NODE, bound('data', 'a'), bound('log', 'a'), app('db', ['data', 'log'])];
const DONE = { copiedBytes: 1, totalBytes: 1, done: true, backupId: 'b', fileCount: 1, former: '' };
const SEVERAL = /volumes of service db are of different moments/;

/** Backs up a node that is too slow for a common pause. Returns what happened, and what a restore says. */
async function backUp(volumes = {}, objects = OBJECTS) {
  const manager = {
    ...NODE,
    spec: { ...NODE.spec, role: 'manager' },
    manager: { leader: true },
  } as typeof NODE;
  const view = viewOf(...objects.map((object) => (object === NODE ? manager : object)));
  const { makeBackup } = volumeCopiesMethods;
  const events: string[] = [];
  async function* open(requests: AsyncIterable<TunnelFrame>): AsyncGenerator<TunnelFrame> {
    const frames: TunnelFrame[] = [];
    for await (const frame of requests) frames.push(frame);
    if (frames[0]?.target?.method === makeBackup.path) {
      const { volume, momentId } = makeBackup.request.decode(
        Buffer.concat(frames.flatMap(({ message }) => message ?? [])),
      );
      if (momentId !== undefined) throw new SkepError('FAILED_PRECONDITION', 'the pause is over');
      events.push(volume);
    }
    yield* piecesOf(makeBackup.response.encode(DONE));
    yield END_FRAME;
  }
  const attempt: Attempt = {
    ...{ id: 'run', run: { id: 'run', startedAtMs: 0 }, clusterId: 'old', newId: counter('id') },
    ...{
      missing: [],
      warnings: [],
      stamps: [],
      verification: undefined,
      watchedPaths: new Set(),
    },
    ...{ clock: steppedClock().clock, signal: new AbortController().signal },
    ...{ log: () => undefined, report: () => undefined },
    storage: { volume: 'swarm', to: SPEC.to, key: 'key', environment: {} },
    store: { view: () => view, watch: () => () => undefined } as never,
    tunnels: { view: () => view, open },
    async stopServices() {
      events.push('stop');
      return async () => void events.push('start');
    },
  };
  const parts = volumeParts(view, { ...SPEC, volumes });
  const saved = await copyVolumes(attempt, parts, planMoments(view, parts));
  assert.deepEqual([saved.length, attempt.missing], [2, []]);
  const copied = Object.fromEntries(saved.map((part) => [part.name, part]));
  return { events: events.join(' '), said: notes(plan(objects, ONE_NEW, { copied })) };
}

describe('volumes without a common pause', () => {
  it('are all in the backup, whose restore says that they differ', async () => {
    assert.match((await backUp()).said, SEVERAL);
  });

  it('are copied during one stop of their task', async () => {
    for (const log of ['stop', 'pause']) {
      const { events, said } = await backUp({ data: 'stop', log });
      assert.equal(events, 'stop log data start');
      assert.doesNotMatch(said, SEVERAL);
    }
  });

  it('stop no further service', async () => {
    const { events, said } = await backUp({ data: 'stop' }, [...OBJECTS, app('other', ['log'])]);
    assert.equal(events, 'stop data start log');
    assert.match(said, SEVERAL);
  });

  it('are each planned once if a service has more than 100', () => {
    const names = (node: string, length: number) => Array.from({ length }, (_, index) => `${node}${index}`);
    const [few, many] = [names('a', 2), names('b', 101)];
    const view = viewOf(
      ...[...OLD, host('a', few), host('b', many), app('db', [...few, ...many])],
      ...[...few.map((name) => bound(name, 'a')), ...many.map((name) => bound(name, 'b'))],
    );
    const { groups, singles, warnings } = planMoments(view, volumeParts(view, SPEC));
    assert.deepEqual([groups.map(({ length }) => length), singles.length], [[2], 101]);
    assert.match(warnings.join(), /at most 100/);
  });

  it('do not push out the last backup of one moment', () => {
    const all = swarmBackupsAmong(
      ['one', 'one', 'several', 'several'].map((moments, index) => ({
        id: `b${index}`,
        createdAtMs: index,
        tags: ['skep-swarm', 'cluster=old', `moments=${moments}`],
      })),
    );
    const expired = expiredBackups(all, ['old'], { ...SPEC, keep: { ...KEEP_ALL, last: 1 } }, 'b3');
    assert.deepEqual(
      expired.map(({ id }) => id),
      ['b2', 'b0'],
    );
  });
});
