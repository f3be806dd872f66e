import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { withDaemon } from '../../daemon-double.ts';

const FOUND = [
  { name: 'web', description: `${'A server of pages. '.repeat(4)}\nAnd more.`, stars: 900, isOfficial: true },
  { name: 'bob/web', description: '', stars: 2, isOfficial: false },
];

/** Runs the command line, and returns its output and the calls to the daemon. */
async function search(line: string) {
  const calls: unknown[] = [];
  const images = {
    search: async (request: object) => {
      calls.push(request);
      return { repositories: FOUND };
    },
  };
  let outcome = { exitCode: -1, stdout: '', stderr: '' };
  await withDaemon({ images }, async ({ run }) => {
    outcome = await run(['search', ...line.split(' ')]);
  });
  return { ...outcome, calls };
}

describe('skep search', () => {
  it("prints Docker's columns, with truncated descriptions", async () => {
    const { stdout, calls } = await search('web');
    assert.deepEqual(calls, [{ domain: 'docker.io', term: 'web', limit: 25 }]);
    assert.deepEqual(stdout.trimEnd().split(/ *\n/), [
      'NAME      DESCRIPTION                                     STARS     OFFICIAL',
      'web       A server of pages. A server of pages. A serv…   900       [OK]',
      'bob/web                                                   2',
    ]);
    assert.match((await search('--no-trunc web')).stdout, /A server of pages\. And more\./);
  });

  it('supports filters and templates', async () => {
    const format = ['--format', '{{.Name}}'].join(' ');
    assert.equal((await search(`--filter stars=3 ${format} web`)).stdout, 'web\n');
    assert.equal((await search(`-f is-official=false ${format} web`)).stdout, 'bob/web\n');
  });

  it('searches the registry before the term', async () => {
    const line = '--limit 3 registry.example:5000/team/web';
    assert.deepEqual((await search(line)).calls, [
      { domain: 'registry.example:5000', term: 'team/web', limit: 3 },
    ]);
    assert.deepEqual((await search('bob/web')).calls, [{ domain: 'docker.io', term: 'bob/web', limit: 25 }]);
  });

  it('refuses invalid limits and filters', async () => {
    for (const line of ['--limit 0 web', '--limit 101 web', '-f size=3 web'])
      assert.equal((await search(line)).exitCode, 2, line);
  });
});
