import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { DISCARD_KEY } from '../../../../agent/network/encryption/core/encrypted-peers.ts';
import {
  createLink,
  deleteEncryptedRoute,
  getDevice,
  keyBytes,
  keyText,
  parseDevice,
  parseEncryptedRoutes,
  parseLink,
  readSocketAddress,
  replaceEncryptedRoute,
  setDevice,
  socketAddress,
  socketAddressBytes,
} from '../../../../agent/network/encryption/core/wireguard-codec.ts';
import { newKeyPair } from '../../../../agent/network/encryption/encryption.ts';
import { getFamily, parseFamily } from '../../../../agent/network/netlink/core/generic-netlink.ts';
import { findLink, setLinkUp } from '../../../../agent/network/netlink/core/netlink-codec.ts';
import { formatAddress6 } from '../../../../lib/network/ip-address.ts';

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
const KEY = keyText(new Uint8Array(32).fill(0xaa));
const AA = 'aa'.repeat(32);
/** `skep-wg0` with a zero byte and padding to four bytes. */
const NAME = '0d000200736b65702d77673000000000';

describe('netlink messages for WireGuard', () => {
  it('find the number of the family by its name', () => {
    // Length 36, type 16, flags request and acknowledge; command 3 (get family); attribute 2: "wireguard".
    assert.equal(
      hex(getFamily('wireguard').bytes),
      `24000000100005000000000000000000${'03010000'}${'0e000200'}${'776972656775617264000000'}`,
    );
    const answer = Buffer.from(
      `2c000000100000000000000000000000${'01020000'}${'0e000200776972656775617264000000'}${'060001001e000000'}`,
      'hex',
    );
    assert.equal(parseFamily([answer]), 30);
    assert.equal(parseFamily([]), null);
  });

  it('set key, port and peers in one message', () => {
    const message = setDevice(30, 'skep-wg0', {
      privateKey: new Uint8Array(32).fill(0xbb),
      port: 4790,
      replacePeers: true,
      peers: [
        {
          publicKey: KEY,
          endpoint: '192.0.2.1:4791',
          keepaliveSeconds: 25,
          allowed: ['10.1.0.2/32', 'fd00::2/128'],
        },
        { publicKey: KEY, remove: true },
      ],
    });
    const allowed4 = `1c000080${'06000100'}02000000${'08000200'}0a010002${'05000300'}20000000`;
    const allowed6 = `28000080${'06000100'}0a000000${'14000200'}fd000000000000000000000000000002${'05000300'}80000000`;
    const peer = [
      `24000100${AA}`,
      // sockaddr_in: family, port and address in network order.
      '1400040002' + '0012b7c00002010000000000000000',
      '0600050019000000',
      `48000980${allowed4}${allowed6}`,
    ].join('');
    const removed = `24000100${AA}0800030001000000`;
    const peers = `8c000080${peer}30000080${removed}`;
    assert.equal(
      hex(message.bytes).slice(32),
      `01010000${NAME}0800050001000000${`24000300${'bb'.repeat(32)}`}06000600b6120000c0000880${peers}`,
    );
    assert.equal(message.protocol, 16);
    assert.equal(hex(message.bytes).slice(8, 16), '1e000500');
    assert.equal(hex(getDevice(30, 'skep-wg0').bytes), `240000001e000503000000000000000000010000${NAME}`);
  });

  it('can describe a device in several parts', () => {
    const part = (addresses: readonly string[]) =>
      setDevice(30, 'skep-wg1', {
        port: 4791,
        peers: [{ publicKey: KEY, endpoint: '[fd00::9]:4790', keepaliveSeconds: 25, allowed: addresses }],
      }).bytes;
    assert.deepEqual(parseDevice([part(['10.1.0.2/32']), part(['fd00::2/128'])]), {
      name: 'skep-wg1',
      publicKey: '',
      port: 4791,
      peers: [
        {
          publicKey: KEY,
          endpoint: '[fd00::9]:4790',
          keepaliveSeconds: 25,
          handshakeAtMs: 0,
          allowed: ['10.1.0.2/32', 'fd00::2/128'],
        },
      ],
    });
    assert.equal(parseDevice([]), null);
    for (let length = 0; length < part([]).length; length++) parseDevice([part([]).subarray(0, length)]);
  });

  it('have no name in the later parts of a long answer', () => {
    const part = (publicKey: string) => setDevice(30, 'skep-wg0', { peers: [{ publicKey }] }).bytes;
    const other = keyText(new Uint8Array(32).fill(0xbb));
    const later = Buffer.from(hex(part(other)).replace(NAME, ''), 'hex');
    later.writeUInt32LE(later.length);
    assert.deepEqual(
      parseDevice([part(KEY), later])?.peers.map(({ publicKey }) => publicKey),
      [KEY, other],
    );
  });

  it('have the same addresses after they are written and parsed', async () => {
    await fc.assert(
      fc.property(fc.bigInt(0n, 2n ** 128n - 1n), fc.ipV4(), fc.nat(65_535), (six, four, port) => {
        for (const address of [four, formatAddress6(six)]) {
          const text = socketAddress(address, port);
          assert.equal(readSocketAddress(socketAddressBytes(text) ?? undefined), text);
        }
      }),
    );
    assert.equal(socketAddressBytes('nonsense:1'), null);
    assert.equal(readSocketAddress(undefined), '');
  });

  it('accept only keys of 32 bytes', async () => {
    const { publicKey, privateKey } = await newKeyPair();
    assert.equal(privateKey.length, 32);
    assert.equal(keyText(keyBytes(publicKey) ?? undefined), publicKey);
    assert.notEqual(publicKey, (await newKeyPair()).publicKey);
    assert.equal(keyBytes(DISCARD_KEY)?.[0], 9);
    for (const text of ['', 'AAAA', `${KEY}=`, KEY.replace('=', 'A')]) assert.equal(keyBytes(text), null);
    assert.equal(keyText(new Uint8Array(32)), '');
  });
});

describe('netlink messages for encrypted links and routes', () => {
  it('contain the name, type and alias of a device', () => {
    const made = parseLink([createLink('skep-wg0', 77, 1420).bytes]);
    assert.deepEqual(made, {
      index: 77,
      name: 'skep-wg0',
      isWireguard: true,
      mtu: 1420,
      up: false,
      alias: '',
    });
    const set = parseLink([setLinkUp(77, 'skep-wg0', { mtu: 1400, alias: 'a text' }).bytes]);
    assert.deepEqual(set, { index: 77, name: '', isWireguard: false, mtu: 1400, up: true, alias: 'a text' });
    assert.equal(parseLink([findLink('skep-wg0').bytes]), null);
    assert.deepEqual(findLink('skep-wg0').tolerated, [19]);
  });

  it('contain routes to IPv4 and IPv6 addresses, and ignore foreign routes', () => {
    for (const destination of ['10.1.0.2/32', 'fd00::2/128']) {
      const { bytes } = replaceEncryptedRoute({ destination, linkIndex: 77 });
      assert.deepEqual(parseEncryptedRoutes([bytes]), [{ destination, linkIndex: 77 }]);
      const foreign = bytes.slice();
      foreign[21] = 83;
      assert.deepEqual(parseEncryptedRoutes([foreign]), []);
      assert.equal(hex(deleteEncryptedRoute({ destination, linkIndex: 77 }).bytes).slice(8, 12), '1900');
    }
    // struct rtmsg: family, length, …, table main, protocol, scope link, unicast.
    const { bytes } = replaceEncryptedRoute({ destination: '10.1.0.2/32', linkIndex: 77 });
    assert.equal(hex(bytes).slice(32, 56), '02200000fe54fd0100000000');
  });
});
