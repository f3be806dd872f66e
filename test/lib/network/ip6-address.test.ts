import assert from 'node:assert/strict';
import { isIPv6 } from 'node:net';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  blockContains6,
  blocksOverlap6,
  embedAddress,
  formatAddress6,
  formatBlock6,
  parseAddress,
  parseAddress6,
  parseBlock6,
} from '../../../lib/network/ip-address.ts';
import { textOf } from '../../harness/text-of.ts';

const anyAddress = fc.bigInt({ min: 0n, max: (1n << 128n) - 1n });
const anyBlock = fc
  .tuple(anyAddress, fc.integer({ min: 0, max: 128 }))
  .map(([address, length]) => parseBlock6(`${formatAddress6(address)}/${length}`))
  .filter((block) => block !== undefined);

describe('an IPv6 address', () => {
  it('is formatted and parsed without a change', async () => {
    await fc.assert(fc.property(anyAddress, (address) => parseAddress6(formatAddress6(address)) === address));
  });

  it('has a canonical text (RFC 5952)', () => {
    const texts = {
      '2001:0DB8::0001': '2001:db8::1',
      '2001:db8:0:0:1:0:0:1': '2001:db8::1:0:0:1',
      '2001:db8:0:1:1:1:1:1': '2001:db8:0:1:1:1:1:1',
      '0:0:0:0:0:0:0:0': '::',
      '::1': '::1',
      '1::': '1::',
      '::ffff:10.1.2.3': '::ffff:a01:203',
    };
    for (const [text, canonical] of Object.entries(texts)) {
      assert.equal(formatAddress6(parseAddress6(text) ?? -1n), canonical);
    }
  });

  it('accepts the same texts as Node.js', async () => {
    const text = textOf('0 1 ffff 12345 g : :: . 1.2.3.4 1.2.3 %eth0 /', [], 17);
    const likely = fc
      .array(fc.constantFrom('0', 'a', 'ffff', ''), { maxLength: 9 })
      .map((parts) => parts.join(':'));
    await fc.assert(
      fc.property(fc.oneof(text, likely, fc.ipV6()), (written) => {
        assert.equal(
          parseAddress6(written) !== undefined,
          isIPv6(written) && !written.includes('%'),
          written,
        );
      }),
      { numRuns: 2_000 },
    );
  });
});

describe('an IPv6 block', () => {
  it('ignores the bits after its prefix', () => {
    const block = parseBlock6('fd00:1:2:3::9/64');
    assert.equal(block && formatBlock6(block), 'fd00:1:2:3::/64');
    for (const text of ['::', '::/129', '::/064', '::/-1', '::/1/2', '10.0.0.0/8']) {
      assert.equal(parseBlock6(text), undefined, text);
    }
  });

  it('overlaps another one if one contains the first address of the other', async () => {
    await fc.assert(
      fc.property(anyBlock, anyBlock, (left, right) => {
        const holds = blockContains6(left, right.first) || blockContains6(right, left.first);
        assert.equal(blocksOverlap6(left, right), holds);
        assert.ok(blocksOverlap6(left, left));
      }),
    );
  });

  it('contains a different address for each IPv4 address', () => {
    const block = parseBlock6('fd00::/64');
    assert.ok(block !== undefined);
    assert.equal(formatAddress6(embedAddress(block, parseAddress('10.0.1.5') ?? 0)), 'fd00::a00:105');
  });
});
