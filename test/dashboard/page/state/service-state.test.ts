import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Concern } from '../../../../dashboard/page/state/attention.ts';
import { withoutListed } from '../../../../dashboard/page/state/problem-view.ts';
import {
  imagesOf,
  modeText,
  stackStandings,
  standingOf,
} from '../../../../dashboard/page/state/service-state.ts';
import type { ProblemRow, ServiceRow } from '../../../../dashboard/protocol.ts';
import type { Problem } from '../../../../lib/domain/objects.ts';
import type { StackRepository } from '../../../../proto/messages.ts';
import { serviceRow } from '../../../samples/dashboard-rows.ts';

const SYNCED: StackRepository = {
  ...{ url: 'git.test:shop', branch: '', commit: 'a'.repeat(40), state: 'synced', sinceMs: 1, message: '' },
  ...{ suspended: false, selfHeal: false, failedCommit: '' },
};

const problemRow = (kind: Problem['kind'], object: string): ProblemRow => ({
  problem: {
    kind,
    object,
    key: object,
    severity: 'warning',
    stack: 'shop',
    summary: '',
    cause: '',
    help: '',
    sinceMs: 1,
  },
});

function stateOf(
  repository: Partial<StackRepository>,
  web: Partial<ServiceRow> = {},
  problems: readonly ProblemRow[] = [],
): string {
  const stack = { name: 'shop', services: 1, networks: 0, removing: false, waitsFor: '' };
  return stackStandings(
    { ...stack, repository: { ...SYNCED, ...repository } },
    [serviceRow('web', web)],
    problems,
  )
    .map(({ text }) => text)
    .join('; ');
}

describe('the state in lists', () => {
  it('calls a stack deployed only if nothing else is true of it', () => {
    assert.equal(stateOf({}), 'deployed');
    assert.equal(stateOf({ suspended: true }), 'suspended');
    assert.equal(stateOf({ state: 'out-of-sync' }), 'differs from git');
    assert.equal(stateOf({}, { running: 0 }), '1 service with too few tasks');
    assert.equal(stateOf({}, { running: 0, desired: 1, completed: 1 }), stateOf({}, {}));
    assert.equal(stateOf({}, {}, [problemRow('route-not-served', 'service/web')]), '1 problem');
    assert.equal(
      stateOf({ state: 'failed', failedCommit: 'b'.repeat(40) }, { setback: 'withdrawn' }),
      'commit bbbbbbb failed; web: update withdrawn',
    );
  });

  it('has the image that runs, not that of a paused update', () => {
    const paused = { image: 'app:2', outdated: 1, outdatedVersions: [{ version: 1, image: 'app:1' }] };
    assert.deepEqual(imagesOf(serviceRow('web', paused)), { inUse: ['app:1'], notRunning: 'app:2' });
    assert.deepEqual(imagesOf(serviceRow('web', { ...paused, running: 2 })).inUse, ['app:1', 'app:2']);
  });

  it('tells a sleeping service from a stopped one', () => {
    const stopped = serviceRow('web', { running: 0, desired: 0 });
    const asleep = { ...stopped, autoscale: { minReplicas: 0, maxReplicas: 4 } };
    assert.equal(standingOf(stopped), undefined);
    assert.deepEqual(
      [modeText(asleep), standingOf(asleep)?.text],
      ['autoscaled, 0 to 4', 'asleep until the next request'],
    );
  });

  it('keeps a hint unless a problem says the same', () => {
    const hint = (about: string): Concern => ({
      key: about,
      topic: 'tasks',
      tone: 'waiting',
      about,
      href: '',
      sentence: '',
      count: 1,
    });
    const problems = [problemRow('no-tasks', 'service/web'), problemRow('update-withdrawn', 'service/api')];
    assert.deepEqual(withoutListed([hint('web'), hint('api')], problems), [hint('api')]);
  });
});
