import type { Codec } from '../../proto/codec.ts';

/** The message of calls in tests. */
export interface Text {
  readonly word: string;
}

/** A codec that fails to decode the word `unreadable`. */
export const textCodec: Codec<Text> = {
  encode: ({ word }) => Buffer.from(word),
  decode: (bytes) => {
    const word = Buffer.from(bytes).toString();
    if (word === 'unreadable') throw new Error('this is not a text');
    return { word };
  },
};

export const ANYTHING: Text = { word: 'anything' };
