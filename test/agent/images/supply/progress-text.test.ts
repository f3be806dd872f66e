import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  afterProgress,
  NO_PROGRESS,
  progressText,
} from '../../../../agent/images/supply/core/progress-text.ts';
import type { ImageProgress } from '../../../../lib/domain/image.ts';

const layer = (name: string, changes: Partial<ImageProgress> = {}): ImageProgress => ({
  layer: name,
  phase: 'downloading',
  currentBytes: 0,
  totalBytes: 0,
  message: '',
  ...changes,
});
const headline = (message: string) => layer('', { phase: 'waiting', message });
const text = (...events: readonly ImageProgress[]) => progressText(events.reduce(afterProgress, NO_PROGRESS));

describe('the progress text of an image', () => {
  it('is empty without progress, and then the current source', () => {
    assert.equal(text(), '');
    assert.equal(text(headline('')), '');
    assert.equal(text(headline('getting web:1 from node n1')), 'getting web:1 from node n1');
  });

  it('shows finished layers and megabytes, without the size of layers that existed before', () => {
    assert.equal(
      text(
        headline('pulling web:1 from registry.example'),
        layer('a', { phase: 'present', totalBytes: 500_000_000 }),
        layer('b', { currentBytes: 1_000_000, totalBytes: 20_000_000 }),
        layer('b', { phase: 'done', currentBytes: 0 }),
        layer('c', { currentBytes: 25_400_000, totalBytes: 99_100_000 }),
        layer('d', { phase: 'waiting' }),
      ),
      'pulling web:1 from registry.example: 2 of 4 layers, 45 of 120 MB',
    );
  });

  it('counts a layer that is being unpacked as downloaded, but not as finished', () => {
    assert.equal(text(layer('a', { phase: 'unpacking', totalBytes: 4_000 })), '0 of 1 layers, 4 of 4 kB');
  });

  it('shows the latest message until the next progress', () => {
    const events = [
      headline('pulling web:1'),
      layer('a', { phase: 'done' }),
      headline('pulling web:1 (trying again)'),
    ];
    assert.equal(text(...events), 'pulling web:1: 1 of 1 layers (trying again)');
    assert.equal(text(...events, layer('b')), 'pulling web:1: 1 of 2 layers');
  });

  it('starts again when the image comes from another source', () => {
    assert.equal(
      text(
        headline('getting web:1 from node n1'),
        layer('a', { phase: 'done' }),
        headline('pulling web:1 from registry.example'),
        layer('b'),
      ),
      'pulling web:1 from registry.example: 0 of 1 layers',
    );
  });
});
