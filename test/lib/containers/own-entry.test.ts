import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { filterRows } from '../../../cli/format/list.ts';
import { parseSeccompProfile } from '../../../lib/containers/seccomp-profile.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import { readEnvironment } from '../../../lib/specification/environment.ts';
import { parseNetwork } from '../../../lib/specification/service-fields.ts';
import { matchesLabel } from '../../../lib/text/labels.ts';

/** The names of properties that every object inherits. */
const INHERITED = ['constructor', 'toString', 'hasOwnProperty', '__proto__', 'valueOf'];

describe('the input of a user', () => {
  for (const name of INHERITED) {
    it(`is not found in inherited properties: ${name}`, () => {
      assert.equal(ownEntry({}, name), undefined);
      assert.equal(ownEntry(Object.fromEntries([[name, 'mine']]), name), 'mine');
      assert.equal(matchesLabel({}, name), false);
      assert.throws(() => filterRows([], [`${name}=x`], {}), /invalid filter/);
      assert.deepEqual(readEnvironment([], [name], { environment: {}, files: {} }), []);
      assert.throws(() => parseNetwork(`name=net,${name}=x`), /invalid network "name=net/);
      assert.throws(
        () => parseSeccompProfile(JSON.stringify({ defaultAction: name })),
        new RegExp(`has the unknown action "${name}"`),
      );
    });
  }
});
