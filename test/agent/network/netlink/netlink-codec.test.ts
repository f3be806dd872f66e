import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { formatMac } from '../../../../agent/network/core/address.ts';
import type { KernelRoute } from '../../../../agent/network/core/kernel-state.ts';
import { parseMessage, readU32 } from '../../../../agent/network/netlink/core/netlink-attributes.ts';
import {
  addAddress,
  addRule,
  createVeth,
  createVxlan,
  type DumpKind,
  dumpMessage,
  replaceForwarding,
  replaceNeighbour,
  replaceRoute,
} from '../../../../agent/network/netlink/core/netlink-codec.ts';
import * as parser from '../../../../agent/network/netlink/core/netlink-parser.ts';
import { formatAddress, formatAddress6 } from '../../../../lib/network/ip-address.ts';

const address = fc.integer({ min: 0, max: 0xffff_ffff }).map(formatAddress);
const mac = fc.uint8Array({ minLength: 6, maxLength: 6 }).map(formatMac);
const index = fc.integer({ min: 1, max: 0x7fff_ffff });
const number = fc.integer({ min: 0, max: 0xffff_ffff });

const ROUTE: KernelRoute = {
  table: 254,
  destination: '::/0',
  metric: 1_024,
  type: 'unicast',
  gateway: null,
  linkIndex: null,
  onlink: false,
  scopeLink: false,
  source: null,
  mtu: null,
  protocol: 83,
};

describe('the netlink codec', () => {
  it('parses the routes that it writes', async () => {
    const route = fc.record(
      {
        table: fc.integer({ min: 1, max: 0xffff_ffff }),
        destination: fc.oneof(
          fc.constant('0.0.0.0/0'),
          address.map((text) => `${text}/32`),
        ),
        metric: number,
        type: fc.constant('unicast' as const),
        gateway: fc.option(address),
        linkIndex: fc.option(index),
        onlink: fc.boolean(),
        scopeLink: fc.boolean(),
        source: fc.option(address),
        mtu: fc.option(fc.integer({ min: 1, max: 0xffff })),
        protocol: fc.integer({ min: 0, max: 255 }),
      },
      { noNullPrototype: true },
    );
    await fc.assert(
      fc.property(route, (wanted) =>
        assert.deepEqual(parser.parseRoutes([replaceRoute(wanted).bytes]), [wanted]),
      ),
    );
  });

  it('parses the neighbours, forwarding entries, addresses and rules that it writes', async () => {
    await fc.assert(
      fc.property(index, address, mac, number, (linkIndex, ip, hardware, mark) => {
        const neighbour = { linkIndex, address: ip, mac: hardware, permanent: true };
        assert.deepEqual(parser.parseNeighbours([replaceNeighbour(neighbour).bytes]), [neighbour]);
        const entry = { linkIndex, mac: hardware, remote: ip };
        assert.deepEqual(parser.parseForwarding([replaceForwarding(entry).bytes]), [entry]);
        const own = { linkIndex, address: ip, prefixLength: 32 };
        assert.deepEqual(parser.parseAddresses([addAddress(own).bytes]), [own]);
        const rule = {
          family: 4 as const,
          priority: 5_301,
          mark,
          action: { kind: 'table' as const, table: mark },
          protocol: 83,
        };
        assert.deepEqual(parser.parseRules([addRule(rule).bytes]), [rule]);
      }),
    );
  });

  it('parses the VXLAN device that it writes, which is down at first', async () => {
    await fc.assert(
      fc.property(
        index,
        mac,
        address,
        fc.integer({ min: 1, max: 65_535 }),
        fc.boolean(),
        (linkIndex, hardware, local, port, hasChecksums) => {
          const vxlan = { id: 21_323, local, port, learning: false, hasChecksums };
          const link = { index: linkIndex, name: 'skep0', mac: hardware, mtu: 1450, vxlan };
          assert.deepEqual(parser.parseLinks([createVxlan(link).bytes]), [{ ...link, up: false }]);
        },
      ),
    );
  });

  it('parses the IPv6 objects that it writes, with canonical addresses', async () => {
    const address6 = fc.bigInt({ min: 0n, max: 2n ** 128n - 1n }).map(formatAddress6);
    await fc.assert(
      fc.property(
        index,
        address6,
        address6,
        mac,
        fc.option(address6),
        (linkIndex, ip, hop, hardware, source) => {
          const neighbour = { linkIndex, address: ip, mac: hardware, permanent: true };
          assert.deepEqual(parser.parseNeighbours([replaceNeighbour(neighbour).bytes]), [neighbour]);
          const own = { linkIndex, address: ip, prefixLength: 128 };
          assert.deepEqual(parser.parseAddresses([addAddress(own, 'host').bytes]), [own]);
          const rule = {
            family: 6 as const,
            priority: 1,
            mark: 7,
            action: { kind: 'nop' as const },
            protocol: 83,
          };
          assert.deepEqual(parser.parseRules([addRule(rule).bytes]), [rule]);
          for (const destination of [`${ip}/128`, '::/0']) {
            const route = { ...ROUTE, destination, gateway: hop, linkIndex, source, mtu: 1_280 };
            assert.deepEqual(parser.parseRoutes([replaceRoute(route).bytes]), [route]);
          }
        },
      ),
    );
  });

  it('returns the offset of the namespace descriptor in an attribute of type 28', async () => {
    await fc.assert(
      fc.property(fc.stringMatching(/^skt[a-z0-9]{1,12}$/), (name) => {
        const { bytes, namespaceOffset } = createVeth({
          name,
          index: 7,
          mac: '02:00:00:00:00:01',
          peerName: 'eth0',
          peerIndex: 10_001,
          peerMac: '02:00:00:00:00:02',
          mtu: 1450,
        });
        assert.ok(namespaceOffset !== null);
        assert.equal(readU32(bytes, namespaceOffset - 4), (28 << 16) | 8);
        assert.equal(readU32(bytes, 0), bytes.length);
      }),
    );
  });

  it('aligns messages to four bytes, and writes their length', () => {
    const kinds: readonly DumpKind[] = ['links', 'addresses', 'routes', 'neighbours', 'forwarding', 'rules'];
    for (const kind of kinds) {
      const { bytes } = dumpMessage(kind);
      assert.equal(bytes.length % 4, 0);
      assert.equal(readU32(bytes, 0), bytes.length);
    }
  });

  it('accepts any bytes as message without an exception', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        parseMessage(bytes, 12);
        for (const parse of [
          parser.parseLinks,
          parser.parseAddresses,
          parser.parseRoutes,
          parser.parseNeighbours,
          parser.parseForwarding,
          parser.parseRules,
        ]) {
          parse([bytes]);
        }
      }),
    );
  });
});
