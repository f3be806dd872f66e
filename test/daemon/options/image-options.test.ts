import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { imageUsers } from '../../../agent/image-use.ts';
import { parseDaemonOptions } from '../../../daemon/options/options.ts';
import { SkepError } from '../../../lib/errors.ts';

const HOUR_MS = 3_600_000;

describe('the options for removing unused images', () => {
  it('have defaults, and accept percentages and an age', () => {
    const parse = (...words: string[]) => parseDaemonOptions(['node', 'skepd', ...words]).imageCollection;
    assert.deepEqual(parse(), { highPercent: 85, lowPercent: 75, minAgeMs: 24 * HOUR_MS });
    assert.deepEqual(parse('--image-gc-high', '60', '--image-gc-low', '50', '--image-gc-min-age', '90m'), {
      highPercent: 60,
      lowPercent: 50,
      minAgeMs: 1.5 * HOUR_MS,
    });
  });
});

describe('an image is in use', () => {
  const images = {
    inspect: (reference: string) => {
      if (reference !== 'web:1@sha256:abc') throw new SkepError('NOT_FOUND', 'No such image');
      return { id: 'pinned-by-digest' } as ReturnType<Parameters<typeof imageUsers>[0]['inspect']>;
    },
  };
  const task = (image: string, imageId?: string) => ({
    spec: { container: imageId === undefined ? { image } : { image, imageId } },
  });

  it('by tasks with any kind of reference, and by standalone containers', () => {
    const inUse = imageUsers(images, {
      tasks: () => [task('a', 'pinned-by-id'), task('web:1@sha256:abc'), task('still-to-come:1')],
      isHeld: (id) => id === 'of-a-container',
    });
    const used = ['pinned-by-id', 'pinned-by-digest', 'of-a-container', 'other'].filter(inUse);
    assert.deepEqual(used, ['pinned-by-id', 'pinned-by-digest', 'of-a-container']);
  });
});
