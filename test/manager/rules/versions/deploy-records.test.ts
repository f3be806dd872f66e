import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Repository } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { boundedBuild, MAX_BUILD_LOG_LENGTH } from '../../../../lib/services/build-record.ts';
import { shownStackRepository } from '../../../../manager/rules/stacks/stack-list.ts';
import { openApi, UPGRADED_CLUSTER } from '../../api/api-store.ts';

describe('the record of a deploy', () => {
  it('has the commit, and only the end of a long build log', async () => {
    const { api } = await openApi(...UPGRADED_CLUSTER);
    const build = { durationMs: 5, log: `${'a step\n'.repeat(10_000)}done\n`, isCut: false };
    const spec = blankServiceSpec('web', { kind: 'replicated', replicas: 0 }, 'web:1');
    await api.createService(spec, {}, { commit: 'abcdef1', build });
    const [revision] = (await api.listRevisions({ reference: 'web' })).revisions;
    assert.deepEqual([revision?.commit, revision?.build?.isCut], ['abcdef1', true]);
    assert.match(revision?.build?.log ?? '', /^(a step\n){500,571}done\n$/);
  });

  it('cuts one long line between characters', () => {
    const { log } = boundedBuild({ durationMs: 0, log: `${'😀'.repeat(5_000)}\n`, isCut: false });
    assert.equal(log, `${'😀'.repeat(MAX_BUILD_LOG_LENGTH / 2 - 1)}\n`);
  });

  it('names a repository without its login and its webhook', () => {
    const url = 'https://ada:token@git.test/shop';
    const repository = {
      id: 'webhook',
      spec: { url },
      status: { message: `cannot reach ${url}` },
    } as Repository;
    const shown = shownStackRepository(repository);
    assert.deepEqual(
      [shown.url, shown.message],
      ['https://git.test/shop', 'cannot reach https://git.test/shop'],
    );
    assert.doesNotMatch(JSON.stringify(shown), /webhook/);
  });
});
