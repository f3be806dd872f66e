import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { messageCodec } from '../../proto/codec.ts';
import { skep } from '../../proto/generated/skep.js';
import { encodeIncrementally } from '../../proto/rpc.ts';

const codec = messageCodec(skep.v1.ErrorDetail);
const errorWith = (causeCount: number) => ({
  code: 'CONFLICT',
  message: 'it changed',
  help: '',
  causes: Array.from({ length: causeCount }, (_, place) => `cause ${place}`),
});

describe('encodeIncrementally', () => {
  it('has the same result as a normal encoder, with lists of any length', async () => {
    for (const count of [0, 1, 200, 201, 1_234]) {
      const message = errorWith(count);
      assert.deepEqual(codec.decode(await encodeIncrementally(codec, message)), message);
    }
  });

  it('yields to the event loop while it encodes a long message, but not for a short one', async () => {
    for (const [count, turnsBetween] of [
      [10, 0],
      [1_000, 5],
    ] as const) {
      let turns = 0;
      let isOver = false;
      const countTurn = (): void => {
        if (isOver) return;
        turns += 1;
        setImmediate(countTurn);
      };
      setImmediate(countTurn);
      await encodeIncrementally(codec, errorWith(count));
      isOver = true;
      assert.equal(turns, turnsBetween);
    }
  });

  it('throws the errors of the encoder', async () => {
    const failing = {
      encode: () => {
        throw new TypeError('no such message');
      },
      decode: () => ({}),
    };
    await assert.rejects(encodeIncrementally(failing, {}), TypeError);
  });
});
