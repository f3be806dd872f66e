import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';

import {
  applyProgress,
  drawTransfer,
  formatByteProgress,
  NO_TRANSFER,
  progressBar,
  progressMessages,
  transferLines,
} from '../../../cli/format/image-progress.ts';
import type { ImageProgress, LayerPhase } from '../../../lib/domain/image.ts';

const WIDE = { columns: 120, rows: 40 };

function layer(digit: string): string {
  return `sha256:${digit.repeat(64)}`;
}

function progressOf(digit: string, phase: LayerPhase, currentBytes = 0, totalBytes = 0): ImageProgress {
  return { layer: layer(digit), phase, currentBytes, totalBytes, message: '' };
}

describe('the progress of a transfer on a terminal', () => {
  it('has a line for each layer, in the order of the first update', () => {
    const first = applyProgress(NO_TRANSFER, [
      progressOf('a', 'waiting'),
      progressOf('b', 'downloading', 12_300_000, 45_000_000),
    ]);
    const state = applyProgress(first, [progressOf('a', 'done')]);
    assert.deepEqual(drawTransfer('pull', state, WIDE), [
      'aaaaaaaaaaaa: Pull complete',
      `bbbbbbbbbbbb: Downloading [${'='.repeat(14)}>${' '.repeat(36)}] 12.3MB/45MB`,
    ]);
  });

  it('uses other words for a push', () => {
    const state = applyProgress(NO_TRANSFER, [progressOf('a', 'done'), progressOf('b', 'present')]);
    assert.deepEqual(drawTransfer('push', state, WIDE), [
      'aaaaaaaaaaaa: Pushed',
      'bbbbbbbbbbbb: Layer already exists',
    ]);
  });

  it('has a shorter bar, or none, on a narrow terminal', () => {
    const state = applyProgress(NO_TRANSFER, [progressOf('a', 'unpacking', 5_000_000, 10_000_000)]);
    const [line] = drawTransfer('pull', state, { columns: 60, rows: 40 });
    assert.match(line ?? '', /^aaaaaaaaaaaa: Extracting \[=+> +\] 5MB\/10MB$/);
    const [narrow] = drawTransfer('pull', state, { columns: 40, rows: 40 });
    assert.equal(narrow, 'aaaaaaaaaaaa: Extracting 5MB/10MB');
  });

  it('counts completed layers if there are more layers than rows', () => {
    const many = [...'0123456789'].map((digit) => progressOf(digit, digit < '8' ? 'done' : 'waiting'));
    const lines = drawTransfer('pull', applyProgress(NO_TRANSFER, many), { columns: 80, rows: 8 });
    assert.deepEqual(lines, ['8 of 10 layers are ready', '888888888888: Waiting', '999999999999: Waiting']);
  });

  it('never fills the last column', async () => {
    await fc.assert(
      fc.property(
        fc.nat(1e12),
        fc.nat(1e12),
        fc.integer({ min: 21, max: 300 }),
        (current, total, columns) => {
          const state = applyProgress(NO_TRANSFER, [progressOf('a', 'downloading', current, total)]);
          const lines = drawTransfer('pull', state, { columns, rows: 40 });
          assert.ok(lines.every((line) => line.length < columns));
        },
      ),
    );
  });

  it('fills the bar from empty to full', () => {
    assert.equal(progressBar(0, 10, 14), `[>${' '.repeat(10)}] `);
    assert.equal(progressBar(10, 10, 14), '[==========>] ');
    assert.equal(progressBar(99, 10, 14), '[==========>] ');
    assert.equal(progressBar(5, 0, 60), '');
    assert.equal(formatByteProgress(1_500, 0), '1.5kB');
  });
});

describe('the progress of a transfer in a log', () => {
  it('has one line for each phase of a layer, except for waiting', () => {
    let state = NO_TRANSFER;
    const lines: string[] = [];
    const steps: readonly ImageProgress[] = [
      progressOf('a', 'waiting'),
      progressOf('a', 'downloading', 1, 9),
      progressOf('a', 'downloading', 5, 9),
      progressOf('a', 'checking'),
      progressOf('a', 'unpacking', 1, 9),
      progressOf('b', 'present'),
      progressOf('a', 'done'),
      progressOf('a', 'done'),
    ];
    for (const step of steps) {
      const next = applyProgress(state, [step]);
      lines.push(...transferLines('pull', state, next));
      state = next;
    }
    assert.deepEqual(lines, [
      'aaaaaaaaaaaa: Downloading',
      'aaaaaaaaaaaa: Extracting',
      'bbbbbbbbbbbb: Already exists',
      'aaaaaaaaaaaa: Pull complete',
    ]);
  });

  it('contains messages, with the layer if there is one', () => {
    const whole: ImageProgress = { ...progressOf('a', 'waiting'), layer: '', message: 'asking the mirror' };
    const one: ImageProgress = { ...progressOf('b', 'downloading'), message: 'trying again in 2 s' };
    assert.deepEqual(progressMessages([whole, progressOf('c', 'done'), one]), [
      'asking the mirror',
      'bbbbbbbbbbbb: trying again in 2 s',
    ]);
    assert.equal(applyProgress(NO_TRANSFER, [whole]).size, 0);
  });
});
