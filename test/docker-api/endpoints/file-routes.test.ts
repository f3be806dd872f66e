import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileChange } from '../../../docker-api/endpoints/file-routes.ts';
import { SkepError } from '../../../lib/errors.ts';

const PRESENT = { name: 'pass', labels: { tier: 'lead', old: '1' } };
const NOTHING = Buffer.alloc(0);

describe("updating a secret with Docker's API", () => {
  it('replaces all labels', () => {
    const spec = { name: 'pass', labels: { tier: 'tin' } };
    assert.deepEqual(fileChange('secret', PRESENT, { spec, data: NOTHING }), {
      addLabels: { tier: 'tin' },
      removeLabels: ['old'],
    });
  });

  it('replaces the content if it is not empty', () => {
    const data = Buffer.from('shark');
    assert.deepEqual(fileChange('secret', PRESENT, { spec: PRESENT, data }).data, data);
  });

  it('refuses another name or template driver', () => {
    for (const spec of [
      { ...PRESENT, name: 'word' },
      { ...PRESENT, templateDriver: 'golang' },
    ]) {
      assert.throws(
        () => fileChange('secret', PRESENT, { spec, data: NOTHING }),
        (error: SkepError) =>
          error instanceof SkepError && /^secret "pass": only updates/.test(error.message),
      );
    }
  });
});
