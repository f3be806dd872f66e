import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ImageWithHistory, sharedBytes } from '../../../docker-api/images/image-json.ts';

/** Returns an image with these layers. Its history starts with the newest one, and contains empty entries. */
function image(id: string, layers: Readonly<Record<string, number>>): ImageWithHistory {
  const lines = Object.values(layers).flatMap((sizeBytes) => [
    { isEmpty: false, sizeBytes },
    { isEmpty: true, sizeBytes: 0 },
  ]);
  return { image: { id, layers: Object.keys(layers) }, history: lines.reverse() };
}

describe('the bytes that images share', () => {
  it('are those of layers that another image also has', () => {
    const shared = sharedBytes([
      image('base', { one: 10 }),
      image('web', { one: 10, two: 200 }),
      image('other', { three: 3_000 }),
    ]);
    assert.deepEqual(
      [...shared],
      [
        ['base', 10],
        ['web', 10],
        ['other', 0],
      ],
    );
  });

  it('are zero for an image without a history', () => {
    assert.deepEqual([...sharedBytes([{ image: { id: 'a', layers: ['one'] }, history: [] }])], [['a', 0]]);
  });
});
