import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, describe, it } from 'node:test';

import { createRegistryClient } from '../../registry/create-registry-client.ts';
import { PASSWORD, reasonToSkip, startRegistry, type TestRegistry, USERNAME } from './programs.ts';
import { clientFor, countingRandom, createQuickClock, forever, NO_SETTINGS } from './quick-client.ts';
import { fill, makeImage } from './sample-image.ts';

describe('a search in the default registry', () => {
  const asked: string[] = [];
  let server: Server;
  before(async () => {
    server = createServer((request, response) => {
      asked.push(request.url ?? '');
      const official = { name: 'web', description: 'A web\nserver', star_count: 7, is_official: true };
      response.setHeader('content-type', 'application/json');
      response.end(JSON.stringify({ results: [official, { name: 'bob/web' }, { name: 'more' }] }));
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  });
  after(() => server.close());

  it('returns names, descriptions and stars', async (test) => {
    const client = createRegistryClient(NO_SETTINGS, {
      clock: createQuickClock(),
      random: countingRandom,
      log: () => {},
      hubSearchBase: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    });
    test.after(() => client.close());
    const search = { domain: 'docker.io', term: 'a web&x', limit: 2 };
    assert.deepEqual(await client.search(search, { login: null, signal: forever() }), [
      { name: 'web', description: 'A web\nserver', stars: 7, isOfficial: true },
      { name: 'bob/web', description: '', stars: 0, isOfficial: false },
    ]);
    assert.deepEqual(asked, ['/v1/search?q=a+web%26x&n=2']);
  });
});

describe('a search in another registry', { skip: reasonToSkip() }, () => {
  let registry: TestRegistry;
  before(async () => {
    registry = await startRegistry();
    for (const name of ['team/web', 'team/db', 'webmail'])
      await fill(`${registry.host}/${name}:1`, [makeImage([10])]);
  });
  after(() => registry?.close());

  it('returns matching names from its catalogue', async (test) => {
    const client = clientFor(test, {}, createQuickClock());
    const login = { server: registry.host, username: USERNAME, password: PASSWORD, identityToken: '' };
    const found = async (term: string, limit = 10) => {
      const search = { domain: registry.host, term, limit };
      return (await client.search(search, { login, signal: forever() })).map(({ name }) => name);
    };
    assert.deepEqual(await found('web'), [`${registry.host}/team/web`, `${registry.host}/webmail`]);
    assert.deepEqual(await found('', 1), [`${registry.host}/team/db`]);
    assert.deepEqual(await found('nothing'), []);
  });
});
