import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { after, before, beforeEach, describe, it } from 'node:test';
import type { RegistryLogin } from '../../lib/domain/image.ts';
import { parseReference } from '../../lib/images/image-reference.ts';
import { type FaultProxy, startFaultProxy } from './fault-proxy.ts';
import { PASSWORD, reasonToSkip, startRegistry, type TestRegistry, USERNAME } from './programs.ts';
import { clientFor, createQuickClock, forever, loginFor, type quickClient } from './quick-client.ts';
import { fill, makeImage, type SampleImage } from './sample-image.ts';
import { REFRESH_TOKEN, startTokenServer, type TokenServer } from './token-server.ts';

const CREDENTIALS = `${USERNAME}:${PASSWORD}`;

/** Sorts the actions of a scope, which registries return in any order. */
function sortActions(scope: string): string {
  const start = scope.lastIndexOf(':') + 1;
  return scope.slice(0, start) + scope.slice(start).split(',').sort().join(',');
}

describe('a registry with password authentication', { skip: reasonToSkip() }, () => {
  let registry: TestRegistry;
  let image: SampleImage;
  before(async () => {
    registry = await startRegistry('password');
    image = makeImage([1000]);
    await fill(`${registry.host}/web:1`, [image], CREDENTIALS);
  });
  after(() => registry?.close());

  it('returns an image with valid credentials', async (test) => {
    const client = clientFor(test);
    const call = { login: loginFor(registry.host), signal: forever() };
    const { digest } = await client.manifest(parseReference(`${registry.host}/web:1`), call);
    assert.equal(digest, image.digest);
  });

  it('refuses requests without credentials, with a hint about `skep login`', async (test) => {
    const client = clientFor(test);
    await assert.rejects(
      client.manifest(parseReference(`${registry.host}/web:1`), { login: null, signal: forever() }),
      { code: 'UNAUTHENTICATED', help: new RegExp(`"skep login ${registry.host}"`) },
    );
  });

  it('accepts a login with the correct password only', async (test) => {
    const client = clientFor(test);
    await client.checkLogin(loginFor(registry.host), forever());
    await assert.rejects(client.checkLogin(loginFor(registry.host, 'wrong'), forever()), {
      code: 'UNAUTHENTICATED',
      message: /cannot log in to .* as bob/,
    });
  });
});

describe('a registry with token authentication', { skip: reasonToSkip() }, () => {
  let tokens: TokenServer;
  let registry: TestRegistry;
  let proxy: FaultProxy;
  let image: SampleImage;
  const identity = (): RegistryLogin => ({
    server: proxy.host,
    username: '',
    password: '',
    identityToken: REFRESH_TOKEN,
  });

  before(async () => {
    tokens = await startTokenServer();
    registry = await startRegistry(tokens.auth);
    proxy = await startFaultProxy(registry.host);
    image = makeImage([400_000]);
    await fill(`${registry.host}/public/web:1`, [image], CREDENTIALS);
    await fill(`${registry.host}/team/web:1`, [image], CREDENTIALS);
  });
  beforeEach(() => {
    tokens.requests.length = 0;
    tokens.lifetimeSeconds = 300;
    proxy.seen.length = 0;
    proxy.decide = () => ({ kind: 'none' });
  });
  after(async () => {
    await proxy?.close();
    await registry?.close();
    await tokens?.close();
  });

  const pull = (client: ReturnType<typeof quickClient>, path: string, login: RegistryLogin | null) =>
    client.manifest(parseReference(`${proxy.host}/${path}`), { login, signal: forever() });

  it('returns public images with an anonymous token', async (test) => {
    const client = clientFor(test);
    assert.equal((await pull(client, 'public/web:1', null)).digest, image.digest);
    assert.deepEqual(tokens.requests, [
      { method: 'GET', scopes: ['repository:public/web:pull'], isKnown: false },
    ]);
  });

  it('gets the same token for parallel and later requests, until it expires', async (test) => {
    const clock = createQuickClock();
    const client = clientFor(test, {}, clock);
    const login = loginFor(proxy.host);
    await Promise.all([1, 2, 3, 4].map(() => pull(client, 'team/web:1', login)));
    await pull(client, 'team/web:1', login);
    assert.equal(tokens.requests.length, 1);
    clock.aheadMs = 299_000;
    await pull(client, 'team/web:1', login);
    assert.equal(tokens.requests.length, 2);
  });

  it('does not get the token of another login', async (test) => {
    const client = clientFor(test);
    await pull(client, 'team/web:1', loginFor(proxy.host));
    await assert.rejects(pull(client, 'team/web:1', null), { code: 'UNAUTHENTICATED' });
    await assert.rejects(pull(client, 'team/web:1', loginFor(proxy.host, 'wrong')), {
      code: 'UNAUTHENTICATED',
      message: /says "incorrect username or password"/,
    });
  });

  it('accepts an identity token instead of a password', async (test) => {
    const client = clientFor(test);
    assert.equal((await pull(client, 'team/web:1', identity())).digest, image.digest);
    assert.deepEqual(tokens.requests, [
      { method: 'POST', scopes: ['repository:team/web:pull'], isKnown: true },
    ]);
    await client.checkLogin(identity(), forever());
    await assert.rejects(client.checkLogin({ ...identity(), identityToken: 'other' }, forever()), {
      code: 'UNAUTHENTICATED',
    });
  });

  it('gets a new token after it refuses the previous one', async (test) => {
    const client = clientFor(test);
    const login = loginFor(proxy.host);
    await pull(client, 'team/web:1', login);
    let refused = false;
    const challenge = `Bearer realm="${tokens.auth.realm}",service="test-registry",scope="repository:team/web:pull"`;
    proxy.decide = ({ url }) => {
      if (refused || !url.includes('/blobs/')) return { kind: 'none' };
      refused = true;
      return { kind: 'answer', status: 401, headers: { 'www-authenticate': challenge } };
    };
    const [layer] = image.layers;
    assert.ok(layer);
    const blob = { mediaType: '', digest: layer.digest, sizeBytes: layer.bytes.length };
    const request = { login, fromByte: 0, signal: forever() };
    const { content } = await client.blob(parseReference(`${proxy.host}/team/web:1`), blob, request);
    assert.deepEqual(await buffer(content), layer.bytes);
    assert.equal(tokens.requests.length, 2);
  });

  it('gets a limited number of requests if it refuses every token', async (test) => {
    const client = clientFor(test);
    proxy.decide = () => ({
      kind: 'answer',
      status: 401,
      headers: { 'www-authenticate': `Bearer realm="${tokens.auth.realm}",service="test-registry"` },
    });
    await assert.rejects(pull(client, 'team/web:1', loginFor(proxy.host)), { code: 'UNAUTHENTICATED' });
    assert.ok(proxy.seen.length <= 3);
  });

  it('gets tokens with write access for pushes, and with read access to the source of a mounted blob', async (test) => {
    const client = clientFor(test);
    const [layer] = image.layers;
    assert.ok(layer);
    const reference = parseReference(`${proxy.host}/team/other:1`);
    const call = { login: loginFor(proxy.host), signal: forever() };
    assert.equal(await client.mountBlob(reference, layer.digest, { ...call, from: 'team/web' }), true);
    assert.deepEqual(
      new Set(tokens.requests.at(-1)?.scopes.map(sortActions)),
      new Set(['repository:team/other:pull,push', 'repository:team/web:pull']),
    );
    assert.equal(await client.hasBlob(reference, layer.digest, call), true);
  });

  it('gets no credentials through a token server without encryption', async (test) => {
    const client = clientFor(test);
    proxy.decide = () => ({
      kind: 'answer',
      status: 401,
      headers: { 'www-authenticate': 'Bearer realm="http://tokens.example/token"' },
    });
    await assert.rejects(pull(client, 'team/web:1', loginFor(proxy.host)), {
      code: 'FAILED_PRECONDITION',
      message: /unencrypted connection to .*tokens\.example/,
    });
  });
});
