import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { after, before, beforeEach, describe, it, type TestContext } from 'node:test';
import { parseReference } from '../../lib/images/image-reference.ts';
import type { RegistryClient, RegistrySettings } from '../../registry/registry-client.ts';
import { type Fault, type FaultProxy, type SeenRequest, startFaultProxy } from './fault-proxy.ts';
import { reasonToSkip, startRegistry, type TestRegistry } from './programs.ts';
import { clientFor, createQuickClock, forever, loginFor, type QuickClock } from './quick-client.ts';
import { fill, makeImage, type SampleImage, type SampleLayer } from './sample-image.ts';

describe('the client of a faulty registry', { skip: reasonToSkip() }, () => {
  let registry: TestRegistry;
  let proxy: FaultProxy;
  let storage: FaultProxy;
  let image: SampleImage;
  let layer: SampleLayer;

  before(async () => {
    registry = await startRegistry();
    proxy = await startFaultProxy(registry.host);
    storage = await startFaultProxy(registry.host);
    image = makeImage([100_000]);
    await fill(`${registry.host}/web:1`, [image]);
    const [first] = image.layers;
    assert.ok(first);
    layer = first;
  });
  beforeEach(() => {
    for (const one of [proxy, storage]) one.reset();
  });
  after(async () => {
    await proxy?.close();
    await storage?.close();
    await registry?.close();
  });

  function createClient(
    test: TestContext,
    settings: Partial<RegistrySettings> = {},
  ): { readonly client: RegistryClient; readonly clock: QuickClock } {
    const clock = createQuickClock();
    const client = clientFor(test, settings, clock);
    return { client, clock };
  }

  const reference = () => parseReference(`${proxy.host}/web:1`);
  const manifest = (client: RegistryClient) =>
    client.manifest(reference(), { login: loginFor(proxy.host), signal: forever() });

  async function blob(client: RegistryClient, fromByte = 0) {
    const descriptor = { mediaType: '', digest: layer.digest, sizeBytes: layer.bytes.length };
    const request = { login: loginFor(proxy.host), fromByte, signal: forever() };
    const { firstByte, content } = await client.blob(reference(), descriptor, request);
    return { firstByte, bytes: await buffer(content) };
  }

  /** Returns the fault for the first requests. */
  function firstRequests(times: number, fault: Fault): (request: SeenRequest) => Fault {
    let left = times;
    return () => (left-- > 0 ? fault : { kind: 'none' });
  }

  for (const status of [429, 503]) {
    it(`waits for the duration in Retry-After after status ${status}`, async (test) => {
      const { client, clock } = createClient(test);
      proxy.decide = firstRequests(2, { kind: 'answer', status, headers: { 'retry-after': '7' } });
      assert.equal((await manifest(client)).digest, image.digest);
      assert.deepEqual(clock.delaysMs, [7000, 7000]);
    });
  }

  it('accepts a date in Retry-After', async (test) => {
    const { client, clock } = createClient(test);
    const date = new Date(Date.now() + 20_000).toUTCString();
    proxy.decide = firstRequests(1, { kind: 'answer', status: 503, headers: { 'retry-after': date } });
    await manifest(client);
    const [delayMs = 0] = clock.delaysMs;
    assert.ok(delayMs > 15_000 && delayMs <= 20_000, String(delayMs));
  });

  it('does not wait for an hour, but reports the duration in Retry-After', async (test) => {
    const { client, clock } = createClient(test);
    proxy.decide = () => ({
      kind: 'answer',
      status: 429,
      headers: { 'retry-after': '3600' },
      body: '{"errors":[{"code":"TOOMANYREQUESTS","message":"too many pulls"}]}',
    });
    await assert.rejects(manifest(client), {
      code: 'RESOURCE_EXHAUSTED',
      message: /says "too many pulls" \(429\)/,
      help: /3600 s/,
    });
    assert.deepEqual(clock.delaysMs, []);
  });

  it('returns an error after status 503 of five requests', async (test) => {
    const { client } = createClient(test);
    proxy.decide = () => ({ kind: 'answer', status: 503 });
    await assert.rejects(manifest(client), { code: 'UNAVAILABLE' });
    assert.equal(proxy.seen.length, 5);
  });

  it('refuses a manifest with a wrong digest', async (test) => {
    const { client } = createClient(test);
    proxy.decide = () => ({ kind: 'corrupt', atByte: 3 });
    await assert.rejects(manifest(client), {
      code: 'DATA_LOSS',
      message: new RegExp(`instead of ${image.digest}`),
    });
  });

  it('refuses a manifest that is too large', async (test) => {
    const { client } = createClient(test);
    proxy.decide = () => ({ kind: 'answer', status: 200, body: 'x'.repeat(5 << 20) });
    await assert.rejects(manifest(client), { code: 'RESOURCE_EXHAUSTED' });
  });

  it('follows a redirect to another host without credentials', async (test) => {
    const { client } = createClient(test);
    const challenge = { 'www-authenticate': 'Basic realm="test"' };
    proxy.decide = ({ url, headers }) => {
      if (headers.authorization === undefined) return { kind: 'answer', status: 401, headers: challenge };
      return { kind: 'answer', status: 307, headers: { location: `http://${storage.host}${url}` } };
    };
    assert.deepEqual((await blob(client)).bytes, layer.bytes);
    assert.notEqual(proxy.seen.at(-1)?.headers.authorization, undefined);
    assert.equal(storage.seen.length, 1);
    assert.equal(storage.seen[0]?.headers.authorization, undefined);
  });

  it('sends no credentials after a redirect to another host and back', async (test) => {
    const { client } = createClient(test);
    const challenge = { 'www-authenticate': 'Basic realm="test"' };
    proxy.decide = ({ url, headers }) => {
      if (url.endsWith('?back')) return { kind: 'answer', status: 200, body: 'x' };
      if (headers.authorization === undefined) return { kind: 'answer', status: 401, headers: challenge };
      return { kind: 'answer', status: 302, headers: { location: `http://${storage.host}/away` } };
    };
    storage.decide = () => ({
      kind: 'answer',
      status: 302,
      headers: { location: `http://${proxy.host}/v2/web/blobs/x?back` },
    });
    await blob(client);
    assert.equal(proxy.seen.at(-1)?.url, '/v2/web/blobs/x?back');
    assert.equal(proxy.seen.at(-1)?.headers.authorization, undefined);
  });

  it('does not log in to the target of a redirect', async (test) => {
    const { client } = createClient(test);
    proxy.decide = () => ({ kind: 'answer', status: 307, headers: { location: `http://${storage.host}/x` } });
    storage.decide = () => ({
      kind: 'answer',
      status: 401,
      headers: { 'www-authenticate': 'Basic realm="y"' },
    });
    await assert.rejects(blob(client), { code: 'UNAUTHENTICATED' });
    for (const { headers } of [...storage.seen, ...proxy.seen])
      assert.equal(headers.authorization, undefined);
    assert.equal(proxy.seen.length, 1);
  });

  it('stops after five redirects', async (test) => {
    const { client } = createClient(test);
    proxy.decide = ({ url }) => ({ kind: 'answer', status: 302, headers: { location: `${url}` } });
    await assert.rejects(blob(client), { code: 'UNAVAILABLE', message: /more than 5 times/ });
    assert.equal(proxy.seen.length, 6);
  });

  it('does not follow a redirect to an unencrypted connection', async (test) => {
    const { client } = createClient(test);
    const location = 'http://storage.example/blob';
    proxy.decide = () => ({ kind: 'answer', status: 307, headers: { location } });
    await assert.rejects(blob(client), { code: 'FAILED_PRECONDITION', message: /storage\.example/ });
  });

  it('gets a part of a blob, or all of it if the registry does not support ranges', async (test) => {
    const { client } = createClient(test);
    assert.deepEqual(await blob(client, 5000), { firstByte: 5000, bytes: layer.bytes.subarray(5000) });
    proxy.decide = () => ({ kind: 'answer', status: 200, body: 'whole' });
    assert.equal((await blob(client, 5000)).firstByte, 0);
  });

  it('gets the complete blob if the range starts after its end', async (test) => {
    const { client } = createClient(test);
    assert.deepEqual(await blob(client, 1 << 30), { firstByte: 0, bytes: layer.bytes });
  });

  it('returns an error after three refused connections', async (test) => {
    const { client, clock } = createClient(test);
    const stopped = await startFaultProxy(registry.host);
    await stopped.close();
    await assert.rejects(
      client.manifest(parseReference(`${stopped.host}/web:1`), { login: null, signal: forever() }),
      { code: 'UNAVAILABLE', message: `registry ${stopped.host} refused the connection` },
    );
    assert.equal(clock.delaysMs.length, 2);
  });

  it('stops immediately if the request is cancelled', async (test) => {
    const { client } = createClient(test);
    const cancellation = new AbortController();
    proxy.decide = () => {
      cancellation.abort();
      return { kind: 'stall', afterBytes: 1 };
    };
    const call = { login: null, signal: cancellation.signal };
    await assert.rejects(client.manifest(reference(), call), { code: 'CANCELLED' });
  });

  it('lists all pages of tags', async (test) => {
    const { client } = createClient(test);
    await fill(`${registry.host}/web:2`, [image]);
    proxy.decide = ({ url }) =>
      url.includes('last=')
        ? { kind: 'none' }
        : {
            kind: 'answer',
            status: 200,
            // Registries behind a proxy can return their internal address.
            headers: { link: '<http://inner:5000/v2/web/tags/list?last=1&n=1>; rel="next"' },
            body: '{"name":"web","tags":["1"]}',
          };
    assert.deepEqual(await client.tags(reference(), { login: null, signal: forever() }), ['1', '2']);
  });

  /** Lists the tags of a registry that sends `pages` pages of `pageSize` tags, whatever size is requested. */
  function listPages(test: TestContext, pages: number, pageSize: number): Promise<readonly string[]> {
    let page = 0;
    proxy.decide = () => {
      page++;
      const tags = Array.from({ length: pageSize }, (_, index) => `${page}.${index}`);
      const headers = page < pages ? { link: `</v2/web/tags/list?last=${page}>; rel="next"` } : {};
      return { kind: 'answer', status: 200, headers, body: JSON.stringify({ tags }) };
    };
    return createClient(test).client.tags(reference(), { login: null, signal: forever() });
  }

  it('lists 10,000 tags in small pages', async (test) => {
    assert.equal((await listPages(test, 100, 100)).length, 10_000);
  });

  it('refuses more than 10,000 tags', async (test) => {
    await assert.rejects(listPages(test, 11, 1000), /more than 10000 tags/);
  });

  it('stops reading an endless list of empty pages', async (test) => {
    await assert.rejects(listPages(test, Number.POSITIVE_INFINITY, 0), /more than 500 pages of tags/);
  });

  it('gets the digest of a tag without downloading the manifest', async (test) => {
    const { client } = createClient(test);
    assert.equal(await client.resolve(reference(), { login: null, signal: forever() }), image.digest);
    assert.deepEqual(
      proxy.seen.map(({ method }) => method),
      ['HEAD'],
    );
  });

  it('lists the tags of a mirror if docker.io is not reachable', async (test) => {
    const { HTTPS_PROXY: before } = process.env;
    test.after(() => {
      if (before === undefined) delete process.env.HTTPS_PROXY;
      else process.env.HTTPS_PROXY = before;
    });
    // No program listens on this port, so no request leaves the machine.
    process.env.HTTPS_PROXY = 'http://127.0.0.1:1';
    const { client } = createClient(test, { mirrors: [`http://${proxy.host}`] });
    await fill(`${registry.host}/library/hello:1`, [image]);
    const call = { login: null, signal: AbortSignal.timeout(20_000) };
    assert.deepEqual(await client.tags(parseReference('hello'), call), ['1']);
  });

  it('sends requests to the mirrors of docker.io one after another, without credentials', async (test) => {
    const { client } = createClient(test, { mirrors: [`http://${storage.host}`, `http://${proxy.host}`] });
    await fill(`${registry.host}/library/hello:1`, [image]);
    const headers = { 'www-authenticate': 'Basic realm="mirror"' };
    storage.decide = () => ({ kind: 'answer', status: 401, headers });
    const call = { login: loginFor('docker.io'), signal: AbortSignal.timeout(5000) };
    assert.equal((await client.manifest(parseReference('hello:1'), call)).digest, image.digest);
    assert.equal((await client.manifest(parseReference('hello:1'), call)).digest, image.digest);
    assert.equal(storage.seen.length, 1, 'a mirror is not used for a while after a failure');
    assert.equal(proxy.seen.length, 2);
    for (const { headers } of [...storage.seen, ...proxy.seen])
      assert.equal(headers.authorization, undefined);
  });
});
