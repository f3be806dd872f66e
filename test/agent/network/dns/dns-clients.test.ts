import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { createNameServerHost, type NameServerHost, skipReason } from './name-server-host.ts';
import { ip6Of, networkState, withMoreOfDb } from './network-state.ts';

const SHOP = '10.1.0.21';
const VAULT = '10.4.0.11';
const SEARCH = ['example.org'];
/** libc sends queries from the same address as the name server, because both use the loopback interface. */
const LIBC = '169.254.1.1';
const MANY = 200;

const NETWORK_STATE = networkState({ shop: SHOP, stranger: '10.3.0.21' });

/** The same state, with `shop` at the address of libc. */
const AS_LIBC = networkState({ shop: LIBC, stranger: '10.3.0.21' });

const EXTERNAL_RECORDS = [
  '--host-record=www.example.org,192.0.2.80,2001:db8::80',
  '--host-record=web.example.org,192.0.2.81',
  '--host-record=plain.example.org,192.0.2.82',
  '--ptr-record=80.2.0.192.in-addr.arpa,www.example.org',
  ...Array.from(
    { length: 40 },
    (_, place) => `--txt-record=large.example.org,${String(place).padStart(100, 'x')}`,
  ),
  '--local=/example.org/',
  '--local=//',
];

describe('programs that send DNS queries to a node', { skip: skipReason() }, () => {
  let host: NameServerHost;
  before(async () => {
    host = await createNameServerHost(NETWORK_STATE, [SHOP, VAULT], EXTERNAL_RECORDS);
  });
  after(async () => {
    await host?.remove();
  });
  const short = async (client: string, ...args: readonly string[]) =>
    (await host.dig(client, '+short', ...args)).split('\n').filter(Boolean).sort();

  it('find services, tasks, aliases and containers, with IPv4, IPv6 and TCP', async () => {
    await host.setNetworkState(NETWORK_STATE);
    assert.deepEqual(await short(SHOP, 'web'), ['10.1.0.2']);
    assert.deepEqual(await short(SHOP, '+tcp', 'web.front', 'AAAA'), [ip6Of('10.1.0.2')]);
    assert.deepEqual(await short(SHOP, 'tasks.web'), ['10.1.0.11', '10.1.0.12']);
    assert.deepEqual(await short(SHOP, 'web.3.w3', 'AAAA'), [ip6Of('10.1.0.13')]);
    assert.deepEqual(await short(SHOP, 'www'), ['10.1.0.2']);
    assert.deepEqual(await short(VAULT, 'c0ffee012345'), ['10.4.0.12']);
    assert.deepEqual(await short(SHOP, '-x', '10.1.0.11'), ['web.1.w1.front.']);
    assert.deepEqual(await short(SHOP, '-x', ip6Of('10.1.0.2')), ['web.front.']);
  });

  it('find external names over IPv6 if the first resolver is down', async () => {
    assert.deepEqual(await short(SHOP, 'www.example.org'), ['192.0.2.80']);
    assert.deepEqual(await short(SHOP, 'www.example.org', 'AAAA'), ['2001:db8::80']);
    assert.deepEqual(await short(SHOP, '+tcp', 'www.example.org'), ['192.0.2.80']);
    assert.deepEqual(await short(SHOP, '-x', '192.0.2.80'), ['www.example.org.']);
    assert.match(await host.dig(SHOP, 'nobody.example.org'), /status: NXDOMAIN/);
  });

  it('get large external responses over TCP', async () => {
    assert.match(await host.dig(SHOP, '+ignore', 'large.example.org', 'TXT'), /flags: [a-z ]*\btc\b/);
    assert.equal((await short(SHOP, 'large.example.org', 'TXT')).length, 40);
  });

  it('cannot resolve external names on internal networks', async () => {
    assert.match(await host.dig(VAULT, 'secret.example.org'), /status: NXDOMAIN/);
    assert.ok(!(await host.externalQueries()).includes('secret.example.org'));
  });

  it('find service names before names in search domains', async () => {
    await host.setNetworkState(AS_LIBC);
    assert.deepEqual(await host.addresses('web', SEARCH), ['10.1.0.2', ip6Of('10.1.0.2')].sort());
    assert.deepEqual(await host.addresses('tasks.web', SEARCH), [
      ...['10.1.0.11', '10.1.0.12', ip6Of('10.1.0.11'), ip6Of('10.1.0.12')].sort(),
    ]);
    assert.deepEqual(await host.addresses('db', SEARCH), ['10.2.0.11', '10.2.0.12']);
    assert.ok(!(await host.externalQueries()).includes('web.example.org'));
  });

  it('find short external names only with their search domain', async () => {
    assert.deepEqual(await host.addresses('plain', SEARCH), ['192.0.2.82']);
    assert.equal(await host.addresses('plain', ['.']), null);
    assert.deepEqual(await host.addresses('www.example.org', ['.']), ['192.0.2.80', '2001:db8::80']);
  });

  it('find all tasks of a large service', async () => {
    await host.setNetworkState(withMoreOfDb(AS_LIBC, MANY));
    assert.equal((await host.addresses('db', []))?.length, MANY + 2);
  });

  it('do not find a removed task anymore', async () => {
    await host.setNetworkState({ ...AS_LIBC, backends: AS_LIBC.backends.filter(({ id }) => id !== 'd1') });
    assert.deepEqual(await host.addresses('db', SEARCH), ['10.2.0.12']);
    assert.equal(await host.addresses('db.1.d1', SEARCH), null);
  });

  it('get an immediate denial for external names if all their networks are internal', async () => {
    await host.setNetworkState(networkState({ shop: SHOP, stranger: '10.3.0.21', vault: LIBC }));
    assert.equal(await host.addresses('www.example.org', SEARCH), null);
    assert.deepEqual(await host.addresses('coins', SEARCH), ['10.4.0.12', LIBC].sort());
  });
});
