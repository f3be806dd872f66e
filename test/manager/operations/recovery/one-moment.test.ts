import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { createMoments, repeatWhileShrinking } from '../../../../agent/volumes/backup/moments.ts';
import type { MomentStep } from '../../../../lib/backups/moment-limits.ts';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { volumeParts } from '../../../../manager/operations/recovery/core/coverage.ts';
import { planMoments } from '../../../../manager/operations/recovery/core/moments.ts';
import { copyAtOneMoment, type Member } from '../../../../manager/operations/recovery/one-moment.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { members, slotSwarm } from '../../slot-swarm.ts';
import { SPEC } from './old-swarm.ts';

/** Copies three volumes, whose containers take different times to pause. */
async function copyThree(isLost: (volume: string, step: MomentStep) => boolean, copyMs = 0) {
  const { clock, advance } = steppedClock();
  const events: string[] = [];
  const all = ['a', 'b', 'c'].map((volume, index): Member<void> => {
    const whilePaused = async <Result>(_: string, work: () => Promise<Result>) => {
      await pause(clock, index * 2_000);
      events.push('pause');
      return work().finally(() => events.push('resume'));
    };
    const moments = createMoments({ whilePaused }, clock);
    const limit = new AbortController();
    const copy = { momentId: 'one', volume };
    return {
      nodeId: `h${index % 2}`,
      copy: (signal, onAwaiting) =>
        moments.whilePaused(
          {
            ...copy,
            signal: AbortSignal.any([signal, limit.signal]),
            cancel: (reason) => limit.abort(reason),
            reportProgress: ({ awaitedStep }) => awaitedStep && onAwaiting(awaitedStep),
          },
          async () => {
            if (copyMs > 0) await pause(clock, copyMs, limit.signal).then(() => events.push('end'));
          },
        ),
      allow: async (step) => isLost(volume, step) || moments.allow({ ...copy, step }),
    };
  });
  const outcomes = copyAtOneMoment({ clock, signal: new AbortController().signal }, all);
  for (let seconds = 0; seconds < 30 + copyMs / 1_000; seconds++) {
    await setImmediate();
    advance(1_000);
  }
  return [events.join(' '), (await outcomes).map(({ status }) => status === 'fulfilled')];
}

describe('copies of one moment', () => {
  const TOGETHER = 'pause pause pause resume resume resume';

  it('pause all members before any resumes', async () => {
    assert.deepEqual(await copyThree(() => false), [TOGETHER, [true, true, true]]);
  });

  it('go on without a node that does not pause', async () => {
    assert.deepEqual(await copyThree((volume) => volume === 'b'), [
      'pause pause resume resume',
      [true, false, true],
    ]);
  });

  it('resume and fail if the storage stalls', async () => {
    assert.deepEqual(await copyThree(() => false, 600_000), [
      'pause pause pause end resume end resume end resume',
      [false, false, false],
    ]);
  });

  it('follow live passes, as long as these are long and get shorter', async () => {
    for (const minutes of [[0], [60, 10, 0], [60, 20, 19]]) {
      const { clock, advance } = steppedClock();
      await repeatWhileShrinking(clock, async () => advance((minutes.shift() ?? assert.fail()) * 60_000));
      assert.deepEqual(minutes, []);
    }
  });

  it('resume and fail if the leader falls silent', async () => {
    assert.deepEqual(await copyThree((_, step) => step === 'resume'), [TOGETHER, [false, false, false]]);
  });
});

describe('the volumes that are copied together', () => {
  function planOf(spec: ServiceSpec, volumes = {}, oldNode = '') {
    const swarm = slotSwarm();
    swarm.create(spec);
    for (const task of swarm.running())
      swarm.claim(task, { [task.slot ? `data-${task.slot}` : 'data']: task.id });
    if (oldNode !== '') swarm.describe(oldNode, { logFormat: 8 });
    const { view } = swarm.plane;
    const { groups, singles, warnings } = planMoments(view, volumeParts(view, { ...SPEC, volumes }));
    return `${groups.map(({ length }) => length)}+${singles.length} ${warnings}`.trim();
  }

  it('are those of all slots or nodes of a service', () => {
    assert.equal(planOf(members(3)), '3+0');
    assert.equal(planOf(members(0, { mode: { kind: 'global' } }, 'data')), '4+0');
  });

  it('lack those with other settings, and those of earlier nodes', () => {
    assert.equal(planOf(members(3), { 'data-1': 'run' }), '2+1');
    assert.match(planOf(members(3), { 'data-1': 'stop' }), /^2\+1 .*--stop/);
    assert.match(planOf(members(3), {}, 'h2'), /^2\+1 .*h2 is upgraded/);
  });
});
