import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { packProposals, unpackProposals } from '../../../../manager/raft/member/core/committed-batch.ts';

describe('several proposals in one message', () => {
  it('are unpacked without a change, including empty ones', async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 20 })), (datas) => {
        const batch = packProposals(datas, 5);
        assert.equal(batch.firstProposal, 5);
        assert.deepEqual(
          unpackProposals(batch).map((data) => [...data]),
          datas.map((data) => [...data]),
        );
      }),
    );
  });

  it('have a separate buffer without other data', () => {
    const large = new Uint8Array(1_000).fill(1);
    const { bytes } = packProposals([large.subarray(10, 20), large.subarray(30, 35)], 1);
    assert.equal(bytes.buffer.byteLength, 15);
  });
});
