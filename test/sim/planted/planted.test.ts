import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { before, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { PLANTED_BUGS } from './bugs.ts';
import type { Search } from './search.ts';

/** The trial `planted-bugs` looks for all, and the tests for one in so many. */
const STRIDE = process.env.SKEP_ALL_BUGS === '1' ? 1 : 8;
const NAMES = PLANTED_BUGS.filter((_, index) => index % STRIDE === 0).map(({ name }) => name);

describe('the simulation finds a cluster that', () => {
  const searches = new Map<string, Search>();

  before(async () => {
    const file = fileURLToPath(new URL('./search.js', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, [
      '--max-semi-space-size=64',
      file,
      ...NAMES,
    ]);
    for (const line of stdout.trim().split('\n')) {
      const search = JSON.parse(line) as Search;
      searches.set(search.name, search);
    }
  });

  for (const name of NAMES) {
    it(name, (t) => {
      const search = searches.get(name);
      assert.ok(search !== undefined && search.seed > 0, search?.message);
      t.diagnostic(search.message);
    });
  }
});
