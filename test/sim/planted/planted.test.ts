import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { before, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { PLANTED_BUGS } from './bugs.ts';
import type { Search } from './search.ts';

describe('the simulation finds a cluster that', () => {
  const searches = new Map<string, Search>();

  before(async () => {
    const file = fileURLToPath(new URL('./search.js', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, ['--max-semi-space-size=64', file]);
    for (const line of stdout.trim().split('\n')) {
      const search = JSON.parse(line) as Search;
      searches.set(search.name, search);
    }
  });

  for (const { name } of PLANTED_BUGS) {
    it(name, (t) => {
      const search = searches.get(name);
      assert.ok(search !== undefined && search.seed > 0, search?.message);
      t.diagnostic(search.message);
    });
  }
});
