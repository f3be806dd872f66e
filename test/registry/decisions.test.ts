import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { checkRegistrySettings, endpointsOf, isInsecure, trustOf } from '../../registry/core/endpoints.ts';
import { keepsMethod, keepTls, nextPage, redirectTarget } from '../../registry/core/redirect.ts';
import { errorOfAnswer, messageOf } from '../../registry/core/registry-errors.ts';
import { afterFailure, afterStatus, pauseMs, retryAfterMs } from '../../registry/core/retry-plan.ts';
import { parseChallenges, parseToken, planTokenRequest } from '../../registry/core/token-plan.ts';
import { loginFor, NO_SETTINGS } from './quick-client.ts';

describe('the address of a registry', () => {
  it('uses verified TLS, except for this machine and insecure registries', () => {
    assert.deepEqual(endpointsOf('registry.example:5000', NO_SETTINGS, 'read'), [
      { base: 'https://registry.example:5000', trust: 'checked', isMirror: false },
    ]);
    const settings = { ...NO_SETTINGS, insecure: ['registry.example:5000', '10.0.0.0/8', 'plain.example'] };
    const insecure = ['127.0.0.1:5000', '127.9.9.9', 'localhost:80', '[::1]:5000', '10.9.8.7:1'];
    for (const host of [...insecure, 'registry.example:5000', 'plain.example:7', 'PLAIN.example']) {
      assert.ok(isInsecure(host, settings), host);
      assert.deepEqual(
        endpointsOf(host, settings, 'read').map(({ trust }) => trust),
        ['unchecked', 'plain'],
      );
    }
    const secure = ['registry.example', '11.0.0.1', 'localhost.example', '127.0.0.1.example'];
    for (const host of secure) assert.ok(!isInsecure(host, settings), host);
  });

  it('can be a mirror of docker.io, but not for a push', () => {
    const settings = { ...NO_SETTINGS, mirrors: ['https://mirror.example/cache/'] };
    const bases = (domain: string, purpose: 'read' | 'write') =>
      endpointsOf(domain, settings, purpose).map(({ base }) => base);
    assert.deepEqual(bases('docker.io', 'read'), [
      'https://mirror.example/cache',
      'https://registry-1.docker.io',
    ]);
    assert.deepEqual(bases('docker.io', 'write'), ['https://registry-1.docker.io']);
    assert.deepEqual(bases('other.example', 'read'), ['https://other.example']);
  });

  it('can only use plain HTTP if the registry is insecure', () => {
    assert.throws(() => trustOf(new URL('http://a.example/'), NO_SETTINGS), { code: 'FAILED_PRECONDITION' });
    assert.equal(trustOf(new URL('https://a.example/'), NO_SETTINGS), 'checked');
    assert.throws(() => checkRegistrySettings({ ...NO_SETTINGS, mirrors: ['http://a.example'] }));
  });

  it('is validated in the settings', () => {
    const bad = [
      { insecure: ['https://a'] },
      { insecure: ['a b'] },
      { mirrors: ['mirror'] },
      { mirrors: ['https://u@h'] },
    ];
    for (const settings of bad) {
      assert.throws(() => checkRegistrySettings({ ...NO_SETTINGS, ...settings }), {
        code: 'INVALID_ARGUMENT',
      });
    }
    checkRegistrySettings({
      ...NO_SETTINGS,
      insecure: ['a:1', '[::1]:5', '10.0.0.0/8'],
      mirrors: ['https://a/b'],
    });
  });
});

describe('an insecure registry', () => {
  it('can have an IPv6 address, written in different forms', () => {
    const settings = { ...NO_SETTINGS, insecure: ['[fd00:0::5]:5000', 'fd01::/16', 'fd02::7', '[fd02::8]'] };
    checkRegistrySettings(settings);
    for (const host of [
      '[fd00::5]:5000',
      '[fd01:2::3]:80',
      '[fd02:0:0::7]:1',
      '[FD02::8]',
      '[0:0::1]:5000',
    ]) {
      assert.ok(isInsecure(host, settings), host);
    }
    for (const host of ['[fd00::5]:5001', '[fd00::5]', '[fd02::9]:1', 'fd02.example']) {
      assert.ok(!isInsecure(host, settings), host);
    }
    for (const entry of ['[fd00::5', 'fd00::5]', '[fd00::5]5000', '[fd00::g]:1', '[]', 'fd00::/129']) {
      assert.throws(
        () => checkRegistrySettings({ ...NO_SETTINGS, insecure: [entry] }),
        { code: 'INVALID_ARGUMENT' },
        entry,
      );
    }
    assert.equal(endpointsOf('[fd03::1]:5000', settings, 'read')[0]?.base, 'https://[fd03::1]:5000');
  });

  it('can have an explicit default port', () => {
    const settings = { ...NO_SETTINGS, insecure: ['a.example:443', 'b.example:80'] };
    assert.equal(trustOf(new URL('https://a.example/v2/'), settings), 'unchecked');
    assert.equal(trustOf(new URL('http://b.example/v2/'), settings), 'plain');
  });
});

describe('the link to the next page of tags', () => {
  const from = new URL('https://registry.example/v2/web/tags/list?n=2');
  const next = '/v2/web/tags/list?last=b&n=2';
  it('always leads to the same registry', () => {
    const links = [
      `<${next}>; rel="next"`,
      `<${next}>;rel=next`,
      `<https://registry.example${next}>; rel="next"`,
      `<http://registry.example${next}>; rel="next"`,
      `<http://inner:5000${next}>; title="more"; REL="next"`,
      `</v2/web/tags/list?n=2>; rel="first", <${next}>; rel="next"`,
      '<?last=b&n=2>; rel="next"',
      '<list?last=b&n=2>; rel="next"',
    ];
    for (const link of links) assert.equal(nextPage(link, from), next, link);
  });

  it('is ignored if it is empty, has another relation, or leads to the same page', () => {
    const links = [
      undefined,
      '',
      `<${next}>`,
      `<${next}>; rel="prev"`,
      '<http://[>; rel="next"',
      `<${from}>; rel=next`,
    ];
    for (const link of links) assert.equal(nextPage(link, from), null, String(link));
  });
});

describe('a redirect', () => {
  const from = new URL('https://registry.example/v2/a');
  it('can have an absolute or relative address', () => {
    assert.equal(redirectTarget(from, '/b?c=d').href, 'https://registry.example/b?c=d');
    assert.equal(redirectTarget(from, 'https://cdn.example/x').host, 'cdn.example');
  });
  it('keeps TLS on the same host, even if the registry returns an http address', () => {
    for (const location of ['http://registry.example/b', 'http://registry.example:80/b']) {
      assert.equal(redirectTarget(from, location).href, 'https://registry.example/b');
    }
    const withTls = (text: string) => keepTls(from, new URL(text)).href;
    assert.equal(withTls('http://registry.example/token?a=b'), 'https://registry.example/token?a=b');
    for (const text of ['http://tokens.example/', 'http://registry.example:81/'])
      assert.equal(withTls(text), text);
    const other = new URL('https://registry.example:5000/v2/a');
    assert.equal(redirectTarget(other, 'http://registry.example:5000/b').port, '5000');
  });
  it('is followed by GET requests, but by other requests only with status 307 and 308', () => {
    const followed = (method: string) =>
      [301, 302, 303, 307, 308, 200].filter((status) => keepsMethod(status, method));
    assert.deepEqual(followed('GET'), [301, 302, 303, 307, 308]);
    for (const method of ['POST', 'PUT', 'PATCH']) assert.deepEqual(followed(method), [307, 308]);
  });
  it('is refused with an unencrypted, missing or unsupported address, or with a password', () => {
    const bad = [
      'http://cdn.example/',
      'http://registry.example:8080/',
      undefined,
      'ftp://cdn.example/',
      'https://a:b@cdn.example/',
    ];
    for (const location of bad) {
      assert.throws(() => redirectTarget(from, location), { code: 'UNAVAILABLE' }, String(location));
    }
    assert.throws(() => redirectTarget(new URL('http://localhost/'), 'file:///etc/passwd'), {
      code: 'UNAVAILABLE',
    });
  });
});

describe('a retry', () => {
  it('waits for the duration or date in Retry-After', () => {
    const nowMs = Date.parse('2026-01-01T00:00:00Z');
    assert.equal(retryAfterMs('30', nowMs, Date.parse), 30_000);
    assert.equal(retryAfterMs('Thu, 01 Jan 2026 00:00:10 GMT', nowMs, Date.parse), 10_000);
    assert.equal(retryAfterMs('Wed, 31 Dec 2025 00:00:00 GMT', nowMs, Date.parse), 0);
    for (const text of ['soon', '-5', '1.5', undefined])
      assert.equal(retryAfterMs(text, nowMs, Date.parse), null, text);
  });

  it('follows temporary errors, up to five times, if the registry does not request more than a minute', () => {
    const answer = { retryAfterMs: null, attempt: 1, fraction: 0 };
    for (const status of [429, 500, 502, 503, 504]) assert.equal(afterStatus(status, answer).kind, 'retry');
    for (const status of [400, 401, 403, 404, 405, 501])
      assert.equal(afterStatus(status, answer).kind, 'giveUp');
    assert.equal(afterStatus(503, { ...answer, attempt: 5 }).kind, 'giveUp');
    assert.equal(afterStatus(503, { ...answer, retryAfterMs: 60_001 }).kind, 'giveUp');
    assert.deepEqual(afterStatus(503, { ...answer, retryAfterMs: 60_000 }), {
      kind: 'retry',
      delayMs: 60_000,
    });
  });

  it('has an increasing delay with a limit', () => {
    assert.deepEqual(
      [1, 2, 3, 9].map((attempt) => pauseMs(attempt, 0)),
      [250, 500, 1000, 5000],
    );
    assert.deepEqual(
      [1, 9].map((attempt) => pauseMs(attempt, 1)),
      [500, 10_000],
    );
  });

  it('does not follow errors of host names and certificates', () => {
    for (const code of [
      'ENOTFOUND',
      'ETIMEOUT',
      'DEPTH_ZERO_SELF_SIGNED_CERT',
      'CERT_HAS_EXPIRED',
      'ERR_TLS_CERT_ALTNAME_INVALID',
    ])
      assert.equal(afterFailure(code, { attempt: 1, fraction: 0 }).kind, 'giveUp', code);
    for (const code of ['ECONNRESET', 'UND_ERR_SOCKET', 'EAI_AGAIN', 'UND_ERR_HEADERS_TIMEOUT'])
      assert.equal(afterFailure(code, { attempt: 1, fraction: 0 }).kind, 'retry', code);
  });
});

describe('a token', () => {
  const [challenge] = parseChallenges(
    'Bearer realm="https://auth.example/token?a=b",service=s,scope="x:y:pull z:w:pull"',
  );
  const want = { scopes: ['repository:a:pull'], extraScopes: ['repository:b:pull'], login: null };

  it('is requested with the scopes of the registry and additional scopes', () => {
    assert.ok(challenge);
    const { url, method, headers } = planTokenRequest(challenge, want);
    const { searchParams } = new URL(url);
    assert.deepEqual(searchParams.getAll('scope'), ['x:y:pull', 'z:w:pull', 'repository:b:pull']);
    assert.equal(searchParams.get('a'), 'b');
    assert.equal(method, 'GET');
    assert.deepEqual(headers, {});
  });

  it('is requested with the password in a header, encoded as UTF-8', () => {
    assert.ok(challenge);
    const { url, headers } = planTokenRequest(challenge, { ...want, login: loginFor('a', 'pä') });
    assert.equal(headers.authorization, `Basic ${Buffer.from('bob:pä').toString('base64')}`);
    assert.ok(!url.includes('p%C3%A4'));
  });

  it('is used for 80% of its lifetime, which is a minute by default', () => {
    const read = (document: unknown) => parseToken(Buffer.from(JSON.stringify(document)), 'auth.example');
    assert.deepEqual(read({ token: 'abc', expires_in: 300 }), { value: 'abc', usableMs: 240_000 });
    assert.deepEqual(read({ access_token: 'abc' }), { value: 'abc', usableMs: 48_000 });
    assert.throws(() => read({}), { code: 'UNAUTHENTICATED' });
    assert.throws(() => read({ token: 'a\r\nb: c' }), { code: 'UNAUTHENTICATED' });
  });
});

describe('an error message of a registry', () => {
  it('is reduced to one line of printable characters', () => {
    const body = Buffer.from(
      '{"errors":[{"code":"DENIED","message":"no\\n\\u001b[31m access","detail":"x"}]}',
    );
    assert.equal(messageOf(body), 'no [31m access: x');
    assert.equal(messageOf(Buffer.from('<html>')), '');
    assert.equal(messageOf(Buffer.from('{"errors":[null,7]}')), '');
    assert.ok(messageOf(Buffer.from(JSON.stringify({ message: 'x'.repeat(5000) }))).length < 300);
  });

  it('becomes an error with a code and a solution', () => {
    const context = { what: 'give web:1', registry: 'r.example', hasLogin: false };
    const of = (status: number) =>
      errorOfAnswer({ status, body: new Uint8Array(), retryAfterMs: null }, context);
    assert.deepEqual(
      [401, 403, 404, 413, 429, 500, 400].map((status) => of(status).code),
      [
        'UNAUTHENTICATED',
        'PERMISSION_DENIED',
        'NOT_FOUND',
        'RESOURCE_EXHAUSTED',
        'RESOURCE_EXHAUSTED',
        'UNAVAILABLE',
        'FAILED_PRECONDITION',
      ],
    );
    assert.match(of(401).help, /skep login r\.example/);
  });
});
