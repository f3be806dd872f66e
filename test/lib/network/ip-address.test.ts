import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  blockContains,
  blockLast,
  blocksOverlap,
  bytesOfAddress,
  formatAddress,
  formatBlock,
  parseAddress,
  parseBlock,
  requireAddress,
} from '../../../lib/network/ip-address.ts';

const anyAddress = fc.nat(0xffffffff);
const anyBlock = fc
  .tuple(anyAddress, fc.integer({ min: 0, max: 32 }))
  .map(([address, length]) => parseBlock(`${formatAddress(address)}/${length}`))
  .filter((block) => block !== undefined);

describe('an IPv4 address', () => {
  it('is formatted and parsed without a change', async () => {
    await fc.assert(fc.property(anyAddress, (address) => parseAddress(formatAddress(address)) === address));
  });

  it('is refused in any other format', () => {
    for (const text of ['', '1.2.3', '1.2.3.256', '01.2.3.4', '1.2.3.4 ', '1.2.3.4.5', '::1', 'a.b.c.d']) {
      assert.equal(parseAddress(text), undefined, text);
      assert.throws(() => requireAddress(text), { code: 'INVALID_ARGUMENT' });
    }
  });

  it('is converted to four bytes in network order', () => {
    assert.deepEqual([...bytesOfAddress(requireAddress('172.30.0.255'))], [172, 30, 0, 255]);
  });
});

describe('an IPv4 block', () => {
  it('ignores the bits after its prefix', () => {
    const block = parseBlock('10.1.2.3/24');
    assert.ok(block !== undefined);
    assert.equal(formatBlock(block), '10.1.2.0/24');
    assert.equal(formatAddress(blockLast(block)), '10.1.2.255');
  });

  it('is refused without a prefix, or with one above 32', () => {
    for (const text of ['10.0.0.0', '10.0.0.0/33', '10.0.0.0/', '10.0.0.0/08', '/8', '10.0.0.0/-1']) {
      assert.equal(parseBlock(text), undefined, text);
    }
  });

  it('overlaps another one if one contains the first address of the other', async () => {
    await fc.assert(
      fc.property(anyBlock, anyBlock, (left, right) => {
        const expected = blockContains(left, right.first) || blockContains(right, left.first);
        return blocksOverlap(left, right) === expected;
      }),
    );
  });
});
