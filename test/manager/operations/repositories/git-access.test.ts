import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, it } from 'node:test';
import { gitAccess } from '../../../../manager/operations/repositories/core/git-access.ts';
import { tryGit } from '../../../../platform/git.ts';

const FILES = { knownHosts: '/data/known_hosts', key: "/run/it's/key" };
const KEY = '-----BEGIN OPENSSH PRIVATE KEY-----\nabc\n-----END OPENSSH PRIVATE KEY-----\n';

/** Requests credentials like git before a connection. */
function credentialsFor(url: string, secret: string, requested = url): string {
  const { flags, environment } = gitAccess(url, secret, FILES);
  const { protocol, host, username } = new URL(requested);
  const lines = [
    `protocol=${protocol.slice(0, -1)}`,
    `host=${host}`,
    ...(username === '' ? [] : [`username=${username}`]),
  ];
  try {
    return execFileSync('git', [...flags, 'credential', 'fill'], {
      input: `${lines.join('\n')}\n\n`,
      env: { PATH: process.env.PATH, HOME: '/nonexistent', GIT_CONFIG_NOSYSTEM: '1', ...environment },
      stdio: ['pipe', 'pipe', 'ignore'],
      encoding: 'utf8',
    });
  } catch {
    return 'none';
  }
}

describe('the access of git to a repository', () => {
  const cases: readonly (readonly [url: string, secret: string, user: string, password: string])[] = [
    ['https://example.com/shop.git', 'token1\n', 'git', 'token1'],
    ['https://example.com:8443/shop.git', 'ada:token1', 'ada', 'token1'],
    ['https://ada@example.com/shop.git', 'token1', 'ada', 'token1'],
    ['http://example.com/shop.git', 'to"k$en', 'git', 'to"k$en'],
  ];
  for (const [url, secret, user, password] of cases) {
    it(`uses the token for ${url}`, () => {
      const answer = credentialsFor(url, secret);
      assert.match(answer, new RegExp(`^username=${user}$`, 'm'));
      assert.ok(answer.split('\n').includes(`password=${password}`), answer);
    });
  }

  it('does not send the token to another server', () => {
    const answer = credentialsFor('https://example.com/shop.git', 'token1', 'https://other.example/shop.git');
    assert.doesNotMatch(answer, /token1/);
  });

  for (const scheme of ['http', 'https', 'ssh', 'git']) {
    it(`connects to the checked address, whatever the name means now: ${scheme}`, async (test) => {
      const reached = new Set<string>();
      let port = 0;
      for (const address of ['127.0.0.1', '127.0.0.2']) {
        const server = createServer((socket) => {
          reached.add(address);
          socket.destroy();
        });
        test.after(() => server.close());
        await once(server.listen(port, address), 'listening');
        ({ port } = server.address() as AddressInfo);
      }
      const url = `${scheme}://LocalHost:${port}/shop.git`;
      const limits = { emptyHome: '/nonexistent', address: '127.0.0.2' };
      const { flags, environment } = gitAccess(url, '', FILES, limits);
      await tryGit([...flags, 'ls-remote', url], { env: { PATH: process.env.PATH, ...environment } });
      assert.deepEqual([...reached], ['127.0.0.2']);
    });
  }

  it('uses a key only with SSH, and never prompts', () => {
    const { environment, flags } = gitAccess('git@example.com:shop.git', KEY, FILES);
    assert.match(environment.GIT_SSH_COMMAND ?? '', /'BatchMode=yes'.* -i '\/run\/it'\\''s\/key'$/);
    assert.equal(environment.GIT_TERMINAL_PROMPT, '0');
    assert.ok(flags.every((flag) => !flag.includes('credential')));
    assert.doesNotMatch(JSON.stringify(environment), /BEGIN/);
  });
});
