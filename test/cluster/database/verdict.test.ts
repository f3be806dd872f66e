import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { restoreProblems } from './verdict.ts';

/** Row 1 is in the backup, 2 and 3 were written between backup and restore, and 4 after the restore. */
function problemsOf(isReportedDone: boolean, present: string, former?: string): string {
  return restoreProblems({
    acknowledged: [...'1234'],
    backup: { required: ['1'], endedAtMs: 1 },
    isReportedDone,
    present: new Set(present),
    former: former === undefined ? undefined : new Set(former),
  }).join('; ');
}

describe('the verdict on a restore', () => {
  it('accepts all rows after a failure, and those of the backup if the rest is kept', () => {
    assert.equal(problemsOf(false, '1234'), '');
    assert.equal(problemsOf(true, '14', '123'), '');
    assert.equal(problemsOf(false, '14', '123'), '');
  });

  it('refuses lost rows, an empty database, a mixture, and a success without an effect', () => {
    assert.match(problemsOf(false, '14'), /no former content exists, lacks 2 of 4/);
    assert.match(problemsOf(true, '14', '12'), /the former content lacks 1/);
    assert.match(problemsOf(true, '4', '123'), /the restored database lacks 1/);
    assert.match(problemsOf(true, '124', '123'), /has 1 rows of the former content/);
    assert.match(problemsOf(true, '1234'), /changed nothing/);
  });
});
