import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SkepError } from '../../../lib/errors.ts';
import { createByteGatherer, decodeUserText, linesOf } from '../../../lib/text/user-text.ts';

const TEXT = 'PASSWORD=käse\r\nNAME=x\n';

function swapPairs(bytes: Buffer): Buffer {
  return Buffer.from(bytes).swap16();
}

describe('text from users', () => {
  const utf16 = Buffer.from(TEXT, 'utf16le');
  const forms: readonly (readonly [name: string, bytes: Buffer])[] = [
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte order mark', Buffer.from(`\uFEFF${TEXT}`)],
    ['UTF-16 little-endian', Buffer.from(`\uFEFF${TEXT}`, 'utf16le')],
    ['UTF-16 big-endian', swapPairs(Buffer.from(`\uFEFF${TEXT}`, 'utf16le'))],
    ['UTF-16 without a byte order mark', utf16],
    ['UTF-16 big-endian without a mark', swapPairs(utf16)],
  ];
  for (const [name, bytes] of forms) {
    it(`can be ${name}`, () => assert.equal(decodeUserText(bytes, 'a.env'), TEXT));
  }

  const refused: readonly (readonly [name: string, bytes: Buffer, message: string])[] = [
    ['Latin-1', Buffer.from('A=1\nPASSWORD=käse\n', 'latin1'), 'line 2 of a.env is not valid UTF-8'],
    ['a program', Buffer.from('ELF\n\0\0'), 'line 2 of a.env contains a NUL character'],
    ['half of a UTF-16 character', Buffer.from([0xff, 0xfe, 0x41]), 'a.env is not valid UTF-16LE'],
  ];
  for (const [name, bytes, message] of refused) {
    it(`cannot be ${name}, and the error contains the position`, () => {
      assert.throws(
        () => decodeUserText(bytes, 'a.env'),
        (error) =>
          error instanceof SkepError && error.code === 'INVALID_ARGUMENT' && error.message === message,
      );
    });
  }

  it('is refused if it exceeds the maximum length', () => {
    const gatherer = createByteGatherer('a.env', 5);
    const bytes = Buffer.from('käse');
    for (const piece of [bytes.subarray(0, 2), bytes.subarray(2)]) gatherer.add(piece);
    assert.equal(decodeUserText(gatherer.bytes(), 'a.env'), 'käse');
    assert.throws(() => gatherer.add(Buffer.from('x')), {
      code: 'RESOURCE_EXHAUSTED',
      message: 'a.env is larger than 5 bytes',
    });
  });

  it('can have the line breaks of any system', () => {
    for (const text of ['a\n\nb\n', 'a\r\n\r\nb\r\n', 'a\r\rb\r'])
      assert.deepEqual(linesOf(text), ['a', '', 'b', '']);
    assert.deepEqual(linesOf('a\rb\nc'), ['a\rb', 'c']);
  });

  it('is decoded without a change in both encodings if it has no NUL character', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        fc.pre(!text.includes('\0') && !text.startsWith('\uFEFF'));
        assert.equal(decodeUserText(Buffer.from(text), 'x'), text);
        assert.equal(decodeUserText(Buffer.from(`\uFEFF${text}`, 'utf16le'), 'x'), text);
      }),
    );
  });
});
