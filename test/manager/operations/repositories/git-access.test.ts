import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { gitAccess } from '../../../../manager/operations/repositories/core/git-access.ts';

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

  it('uses a key only with SSH, and never prompts', () => {
    const { environment, flags } = gitAccess('git@example.com:shop.git', KEY, FILES);
    assert.match(environment.GIT_SSH_COMMAND ?? '', /'BatchMode=yes'.* -i '\/run\/it'\\''s\/key'$/);
    assert.equal(environment.GIT_TERMINAL_PROMPT, '0');
    assert.ok(flags.every((flag) => !flag.includes('credential')));
    assert.doesNotMatch(JSON.stringify(environment), /BEGIN/);
  });
});
