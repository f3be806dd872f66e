import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  createAnswerReader,
  MAX_HEAD_BYTES,
  parseAnswerHead,
} from '../../../../agent/images/transfer/core/wire.ts';
import { SkepError } from '../../../../lib/errors.ts';

const OK = 'HTTP/1.1 200 OK';
const UNREADABLE = { code: 'UNAVAILABLE' };

function headOf(...lines: readonly string[]) {
  return parseAnswerHead(lines.join('\r\n'));
}

/** Returns the status and body of a response in several chunks, "incomplete", or the error. */
function outcomeOf(pieces: readonly Uint8Array[]): string {
  const reader = createAnswerReader(({ bodyBytes }) => new Uint8Array(bodyBytes));
  // A connection reuses its buffer after each chunk.
  const shared = new Uint8Array(Math.max(0, ...pieces.map(({ length }) => length)));
  try {
    let outcome = 'incomplete';
    for (const piece of pieces) {
      shared.set(piece);
      const answer = reader.read(shared.subarray(0, piece.length));
      shared.fill(0);
      if (answer !== null) outcome = `${answer.head.status} ${Buffer.from(answer.body).toString('hex')}`;
    }
    return outcome;
  } catch (thrown) {
    assert.ok(thrown instanceof SkepError, String(thrown));
    return thrown.message;
  }
}

function split(bytes: Uint8Array, places: readonly number[]): Uint8Array[] {
  const cuts = [0, ...places.map((place) => place % (bytes.length + 1)).sort((a, b) => a - b), bytes.length];
  return cuts.slice(1).map((cut, index) => bytes.subarray(cuts[index], cut));
}

describe('the head of an HTTP response', () => {
  it('contains the status, the headers with lowercase names, and the length of the body', () => {
    const head = headOf(OK, 'Content-Length: 12', 'Skep-Tar-Bytes:  99 ', 'X:');
    assert.deepEqual(
      [head.status, head.bodyBytes, head.staysOpen, [...head.headers]],
      [
        200,
        12,
        true,
        [
          ['content-length', '12'],
          ['skep-tar-bytes', '99'],
          ['x', ''],
        ],
      ],
    );
    assert.equal(headOf('HTTP/1.1 503', 'content-length: 0').status, 503);
  });

  it('shows whether the connection can be reused', () => {
    const staysOpen = (value: string) => headOf(OK, 'content-length: 0', `Connection: ${value}`).staysOpen;
    assert.deepEqual(['keep-alive', 'Keep-Alive', 'close', 'Close', 'upgrade'].map(staysOpen), [
      true,
      true,
      false,
      false,
      false,
    ]);
  });

  for (const [what, lines] of [
    ['with another version', ['HTTP/1.0 200 OK', 'content-length: 0']],
    ['with an informational status', ['HTTP/1.1 100 Continue', 'content-length: 0']],
    ['with an invalid status', ['HTTP/1.1 2OO OK', 'content-length: 0']],
    ['with a status that is too long', ['HTTP/1.1 2000 OK', 'content-length: 0']],
    ['with another protocol', ['SSH-2.0-OpenSSH_9.2', 'content-length: 0']],
    ['without a length', [OK]],
    ['in chunks', [OK, 'transfer-encoding: chunked', 'content-length: 0']],
    ['with two lengths', [OK, 'content-length: 1', 'Content-Length: 1']],
    ['with a negative length', [OK, 'content-length: -1']],
    ['with a plus sign in its length', [OK, 'content-length: +1']],
    ['with a hexadecimal length', [OK, 'content-length: 0x10']],
    ['with a length that is too large', [OK, 'content-length: 9999999999999999']],
    ['with an empty length', [OK, 'content-length:']],
    ['with a header over two lines', [OK, 'content-length: 0', ' folded']],
    ['with a space before a colon', [OK, 'content-length : 0']],
    ['with a header without a name', [OK, 'content-length: 0', ': x']],
    ['with a header without a colon', [OK, 'content-length: 0', 'x']],
    ['with a single line feed', [OK, 'content-length: 0\nx: y']],
    ['with a zero byte', [OK, 'content-length: 0', 'x: \0']],
  ] as const) {
    it(`is refused for a response ${what}`, () => assert.throws(() => headOf(...lines), UNREADABLE));
  }
});

describe('the reader of HTTP responses', () => {
  const bodies = fc.uint8Array({ maxLength: 300 });
  const places = fc.array(fc.nat(), { maxLength: 12 });

  it('returns the same result for any chunk sizes', async () => {
    const values = fc.string({ maxLength: 20 }).map((value) => value.replace(/[^\x20-\x7e]/g, '').trim());
    await fc.assert(
      fc.property(bodies, values, fc.constantFrom(200, 404, 503), places, (body, value, status, cuts) => {
        const head = `HTTP/1.1 ${status} x\r\nx-y: ${value}\r\ncontent-length: ${body.length}\r\n\r\n`;
        const whole = Buffer.concat([Buffer.from(head), body]);
        const expected = `${status} ${Buffer.from(body).toString('hex')}`;
        assert.equal(outcomeOf(split(whole, cuts)), expected);
        assert.equal(outcomeOf([...whole].map((byte) => Uint8Array.of(byte))), expected);
      }),
    );
  });

  it('has the same result for invalid responses with any chunk sizes', async () => {
    const lines = fc.constantFrom(
      OK,
      '\r\n',
      '\r',
      '\n',
      'content-length: 3',
      'connection: close',
      'abc',
      ': ',
    );
    await fc.assert(
      fc.property(fc.array(lines, { maxLength: 9 }), places, (words, cuts) => {
        const whole = Buffer.from(words.join(''));
        const outcome = outcomeOf([whole]);
        // Data after the response is detected with its last chunk or the next one.
        fc.pre(outcome !== 'the response is longer than its content-length');
        assert.equal(outcomeOf(split(whole, cuts)), outcome);
      }),
    );
  });

  it('finds the end of the head after a partial line end', () => {
    // The second CR starts the CR LF that ends the head.
    const pieces = [Buffer.from(`${OK}\r\ncontent-length: 0\r\n\r\r\n\r\n`)];
    assert.match(outcomeOf(pieces), /malformed header/);
  });

  it('requests a buffer for the body once', () => {
    const lengths: number[] = [];
    const reader = createAnswerReader(({ bodyBytes }) => {
      lengths.push(bodyBytes);
      return new Uint8Array(bodyBytes);
    });
    assert.equal(reader.read(Buffer.from(`${OK}\r\ncontent-length: 5\r\n\r\nab`)), null);
    assert.equal(reader.read(Buffer.from('cd')), null);
    assert.equal(reader.body()?.length, 5);
    assert.equal(Buffer.from(reader.read(Buffer.from('e'))?.body ?? []).toString(), 'abcde');
    assert.deepEqual(lengths, [5]);
  });

  it('refuses data after the body', () => {
    const text = `${OK}\r\ncontent-length: 2\r\n\r\n`;
    assert.match(outcomeOf([Buffer.from(`${text}abc`)]), /longer than its content-length/);
    assert.match(outcomeOf([Buffer.from(`${text}a`), Buffer.from('bc')]), /longer than its content-length/);
    assert.match(outcomeOf([Buffer.from(`${text}ab`), Buffer.from('c')]), /longer than its content-length/);
  });

  it('accepts a head up to the maximum length', () => {
    const frame = `${OK}\r\ncontent-length: 0\r\nx: \r\n\r\n`.length;
    const head = (bytes: number) =>
      Buffer.from(`${OK}\r\ncontent-length: 0\r\nx: ${'y'.repeat(bytes - frame)}\r\n\r\n`);
    const [largest, larger] = [head(MAX_HEAD_BYTES), head(MAX_HEAD_BYTES + 1)];
    assert.equal(outcomeOf([largest]), '200 ');
    for (const cuts of [[], [100], [MAX_HEAD_BYTES]]) {
      assert.match(outcomeOf(split(larger, cuts)), /headers are too long/);
    }
  });
});
