import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Alert, Change } from '../../../../lib/domain/objects.ts';
import { MAX_PAST_ALERTS } from '../../../../manager/operations/alerts/past-alerts.ts';
import type { Caller } from '../../../../proto/messages.ts';
import { ADMINISTRATOR, callBy } from '../../../samples/call.ts';
import { DEPLOYER, openTwoStacks } from '../../access/two-stacks.ts';

function alertOf(stack: string, ending: Pick<Alert, 'endedAtMs'> = { endedAtMs: 2 }, cause = ''): Change {
  const texts = { key: stack, stack, object: `stack/${stack}`, summary: '', cause, help: '' };
  const problem = { ...texts, kind: 'deploy-failed', severity: 'warning', sinceMs: 1 } as const;
  const stored = { id: stack, version: 0, createdAtMs: 1, updatedAtMs: 1 };
  return { kind: 'put', object: { kind: 'alert', ...stored, problem, edition: 1, delivered: {}, ...ending } };
}

describe('past alerts', () => {
  it('do not tell a deployer what else was affected', async () => {
    const { store, control } = await openTwoStacks();
    const cause = 'no heartbeat; it affects service blog_one';
    await store.update(() => [alertOf('shop', undefined, cause)]);
    const causeFor = async (caller: Caller) =>
      (await control.listPastAlerts({}, callBy(caller))).alerts[0]?.problem.cause;
    assert.deepEqual([await causeFor(ADMINISTRATOR), await causeFor(DEPLOYER)], [cause, 'no heartbeat']);
  });

  it('outlast their records, up to a limit, for those who may see their stack', async () => {
    const { store, control } = await openTwoStacks();
    const stacksFor = async (caller: Caller) =>
      (await control.listPastAlerts({}, callBy(caller))).alerts.map(({ problem }) => problem.stack);
    await store.update(() => [alertOf('shop'), alertOf('blog'), alertOf('wiki', {})]);
    await store.update(() => [{ kind: 'remove', objectKind: 'alert', id: 'shop' }]);
    assert.deepEqual(await stacksFor(ADMINISTRATOR), ['blog', 'shop']);
    assert.deepEqual(await stacksFor(DEPLOYER), ['shop']);
    await store.update(() => Array.from({ length: MAX_PAST_ALERTS }, (_, at) => alertOf(`s${at}`)));
    assert.deepEqual(await stacksFor(DEPLOYER), []);
  });
});
