import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import {
  createProviders,
  type ProviderAnswer,
  type ProviderRequest,
} from '../../../../manager/operations/addresses/run-provider.ts';
import { cloudflareStandIn, digitalOceanStandIn, hetznerStandIn, STAND_IN_TOKEN } from './stand-ins.ts';

const address = '203.0.113.9';
const nodes = [
  { id: 'a', hostname: 'a', addresses: ['10.0.0.1'], publicAddresses: ['192.0.2.1', '2001:db8:1::1'] },
  { id: 'b', hostname: 'b', addresses: ['10.0.0.2'], publicAddresses: [] },
  { id: 'c', hostname: 'c', addresses: ['10.0.0.3'], publicAddresses: ['192.0.2.3'] },
];
const servers = [
  { id: 9, name: 'stranger', ipv4: '192.0.2.9', privateIp: '10.0.0.2', network: 2 },
  { id: 1, name: 'one', ipv4: '192.0.2.1', ipv6: '2001:db8:1::1', privateIp: '10.0.0.1' },
  { id: 2, name: 'two', ipv4: '192.0.2.2', privateIp: '10.0.0.2' },
  { id: 3, name: 'three', ipv4: '192.0.2.3', region: 'far' },
];

async function start(t: TestContext, provider: string, handler: RequestListener, target = address) {
  const folder = await mkdtemp(join(tmpdir(), 'skep-providers-'));
  const server = createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(async () => {
    server.close().closeAllConnections();
    await rm(folder, { recursive: true });
  });
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const usual = { provider, address: target, credential: `${STAND_IN_TOKEN}\n`, nodes, wanted: [] };
  return {
    server,
    endpoint,
    install: (script: string) => writeFile(join(folder, provider), `#!/bin/sh\n${script}\n`, { mode: 0o755 }),
    run(changes: Partial<ProviderRequest> = {}, signal = new AbortController().signal) {
      const operation = changes.wanted === undefined ? 'status' : 'assign';
      return createProviders(folder)(
        { ...usual, operation, ...changes, options: { endpoint, ...changes.options } },
        signal,
      );
    },
  };
}

function summary(answer: ProviderAnswer) {
  assert.ok(answer.kind === 'state', JSON.stringify(answer));
  return [answer.assigned, answer.foreign, Object.keys(answer.unusable)];
}

function assertFailed(answer: ProviderAnswer, reason: RegExp, retryAfterMs?: number): void {
  assert.ok(answer.kind === 'failed', JSON.stringify(answer));
  assert.match(answer.reason, reason);
  assert.equal(answer.retryAfterMs, retryAfterMs);
}

for (const [provider, standIn, reserved6] of [
  ['hetzner', hetznerStandIn, '2001:db8:f::/64'],
  ['digitalocean', digitalOceanStandIn, '2001:db8:f::5'],
] as const) {
  describe(`the provider ${provider}`, () => {
    it('moves an address once, despite a lock, late answers and an equal private address', async (t) => {
      const { handler, state } = standIn({
        address,
        servers,
        holder: 9,
        locked: 1,
        delayMs: 10,
        actionMs: 500,
      });
      const { run } = await start(t, provider, handler);
      assert.deepEqual(summary(await run()), [[], ['stranger'], ['c']]);
      assert.equal(state.calls.length, provider === 'hetzner' ? 3 : 4);
      for (const round of ['first', 'repeated']) {
        assert.deepEqual(summary(await run({ wanted: ['b'] })), [['b'], [], ['c']]);
        assert.equal(state.holder, 2);
        assert.equal(state.calls.filter((call) => call.startsWith('POST')).length, 2, round);
      }
    });

    it('moves an IPv6 address that must be unassigned first', async (t) => {
      const { handler, state } = standIn({ address: reserved6, servers, holder: 9, needsUnassign: true });
      const { run } = await start(t, provider, handler, '2001:DB8:f:0::5');
      assert.deepEqual(summary(await run({ wanted: ['a'] })), [['a'], [], ['b', 'c']]);
      assert.equal(state.holder, 1);
    });

    it('reports failures and leaves the address where it is', async (t) => {
      const { handler, state } = standIn({ address, servers, holder: 1, rateLimited: 1, failedActions: 1 });
      const { run } = await start(t, provider, handler);
      assertFailed(await run(), /429/, 10_000);
      assertFailed(await run({ wanted: ['b'] }), /action 1 failed/);
      assertFailed(await run({ wanted: ['c'] }), /far, and the address in home/);
      assertFailed(await run({ credential: 'wrong' }), /401.*use a token with/);
      assertFailed(await run({ address: '203.0.113.8' }), /is not a \w+ IP/);
      assertFailed(await run({ address: 'example.com' }), /needs an IP address/);
      assertFailed(await run({ options: { ttl: '60' } }), /no option "ttl"/);
      assert.equal(state.holder, 1);
    });
  });
}

describe('a Droplet', () => {
  it('cannot stand by while it has another reserved IP', async (t) => {
    const taken = servers.map((server) =>
      server.id === 2 ? { ...server, otherIp: '203.0.113.77' } : server,
    );
    const { run } = await start(
      t,
      'digitalocean',
      digitalOceanStandIn({ address, servers: taken, holder: 1 }).handler,
    );
    assert.deepEqual(summary(await run()), [['a'], [], ['b', 'c']]);
  });
});

describe('the provider cloudflare', () => {
  const name = '*.app.example.com';
  const records = [
    { id: '1', type: 'TXT', name, content: 'text' },
    { id: '2', type: 'CNAME', name: 'www.example.com', content: 'example.com' },
    { id: '3', type: 'A', name: 'example.com', content: '192.0.2.3' },
    { id: '4', type: 'A', name, content: '192.0.2.1', proxied: true },
    { id: '5', type: 'A', name, content: '192.0.2.3', proxied: true },
  ];

  it('adds before it deletes, and keeps the proxy and other records', async (t) => {
    const sizes: number[] = [];
    const { handler, state } = cloudflareStandIn({
      zone: 'example.com',
      records,
      onAssigned: (all) => sizes.push(all.length),
    });
    const { run } = await start(t, 'cloudflare', handler, name);
    assert.deepEqual(summary(await run()), [['c'], ['192.0.2.1'], ['b']]);
    assert.deepEqual(summary(await run({ wanted: ['a'] })), [['a'], [], ['b']]);
    assert.deepEqual(sizes, [3, 2]);
    const added = { id: 'new1', type: 'AAAA', name, content: '2001:db8:1::1', proxied: true, ttl: 1 };
    assert.deepEqual(state.records, [...records.slice(0, 4), added]);
  });

  it('deletes the record of a lost node although another one cannot be added', async (t) => {
    const { handler, state } = cloudflareStandIn({ zone: 'example.com', records, failedActions: 1 });
    const { run } = await start(t, 'cloudflare', handler, name);
    assertFailed(await run({ wanted: ['a'] }), /500/);
    assert.deepEqual(state.records, records.slice(0, 4));
  });

  it('reports failures and deletes nothing', async (t) => {
    const { handler, state } = cloudflareStandIn({
      zone: 'example.com',
      records,
      rateLimited: 1,
      failedActions: 1,
    });
    const { run } = await start(t, 'cloudflare', handler, name);
    assertFailed(await run(), /429/, 10_000);
    const fresh = { id: 'd', hostname: 'd', addresses: [], publicAddresses: ['192.0.2.4'] };
    assertFailed(await run({ nodes: [fresh], wanted: ['d'] }), /500/);
    assertFailed(await run({ wanted: ['b'] }), /no chosen node has a public address/);
    assertFailed(await run({ address: 'www.example.com' }), /is a CNAME/);
    assertFailed(await run({ address }), /needs a DNS name/);
    assertFailed(await run({ options: { ttl: '30' } }), /ttl must be/);
    assert.deepEqual(state.records, records);
  });
});

describe("a user's provider", () => {
  it('replaces a shipped one, must print a state, and cannot show the credential', async (t) => {
    const { run, install } = await start(t, 'hetzner', () => undefined);
    await install(`[ "$*" = status ] && ! env | grep -q ${STAND_IN_TOKEN} && echo '{"assigned":["a"]}'`);
    assert.deepEqual(summary(await run()), [['a'], [], []]);
    await install('true');
    assertFailed(await run(), /must be a JSON object/);
    await install(`echo '{"assigned":["x"]}'`);
    assertFailed(await run(), /not the ID of a node/);
    await install(`cat >&2; echo '{"retryAfterMs":5}'; exit 1`);
    assertFailed(await run(), /"credential":"\*\*\*\\n"/, 5);
    assertFailed(await run({ provider: 'absent' }), /does not exist/);
    assertFailed(await run({ provider: '../absent' }), /invalid provider/);
  });

  it('ends with its children when it is cancelled', { timeout: 60_000 }, async (t) => {
    const { run, install, server, endpoint } = await start(t, 'slow', () => undefined);
    await install(`'${process.execPath}' -e 'http.get("${endpoint}")' & wait`);
    const controller = new AbortController();
    const answer = run({ wanted: ['a'] }, controller.signal);
    const [, response] = await once(server, 'request');
    controller.abort();
    await once(response, 'close');
    assertFailed(await answer, /cancelled/);
  });
});
