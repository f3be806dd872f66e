import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { linesOf, readLine, writeLine } from '../../../proto/local/json-lines.ts';
import { MAX_MESSAGE_BYTES } from '../../../proto/method.ts';
import { refusal } from '../../harness/refusal.ts';

async function* inPieces(data: Buffer, sizes: readonly number[]): AsyncGenerator<Buffer> {
  for (let [from, turn] = [0, 0]; from < data.length; turn++) {
    const to = from + (sizes[turn % sizes.length] ?? 0) + (turn % 2);
    yield data.subarray(from, to);
    from = to;
  }
}

it('messages are decoded without a change, regardless of how their lines are divided', async () => {
  const bytes = fc.uint8Array({ maxLength: 9 }).map((all) => Buffer.from(all));
  // Names and texts can be equal to the marker for bytes.
  const text = fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('$bytes', '{"$bytes":[3]}'));
  const message = fc.record({ data: bytes, parts: fc.array(bytes), labels: fc.dictionary(text, text) });
  await fc.assert(
    fc.property(fc.array(message), fc.array(fc.nat({ max: 40 }), { minLength: 1 }), async (sent, sizes) => {
      const data = Buffer.concat(sent.map((answer) => writeLine({ answer })));
      const received: unknown[] = [];
      for await (const line of linesOf(inPieces(data, sizes))) received.push(readLine(line));
      // Objects of the generator have no prototype.
      assert.deepEqual(
        received,
        sent.map((answer) => ({ answer: { ...answer, labels: { ...answer.labels } } })),
      );
    }),
  );
});

it('a line without an end is refused', async () => {
  const endless = async function* () {
    for (;;) yield Buffer.alloc(MAX_MESSAGE_BYTES, 'x');
  };
  await assert.rejects(linesOf(endless()).next(), refusal('RESOURCE_EXHAUSTED', /larger/));
});
