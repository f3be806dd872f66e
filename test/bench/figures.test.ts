import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { compareOutputs } from '../../bench/against/figures.ts';

describe('the comparison of two builds', () => {
  it('gives the medians of all runs and their ratio, without ranges and goals', () => {
    const run = (ms: string, p99: string) =>
      `5,000 services\n  lists  ${ms} (1.0–99.0)   p99 ${p99}   goal: 50\n`;
    const present = [run('30.0', '8'), run('10.0', '9'), run('12.0', '70')];
    const other = [run('24.0', '3'), run('20.0', '3'), run('90.0', '3')];
    assert.deepEqual(compareOutputs(present, other), [
      '5000 services',
      '  lists  12.0 [24.0, 0.50]   p99 9 [3, 3.00]',
    ]);
  });

  it('keeps lines with the same wording apart', () => {
    const lines = compareOutputs(['large\n skep 8\nsmall\n skep 2'], ['large\n skep 4\nsmall\n skep 8']);
    assert.deepEqual(lines, ['large', ' skep 8 [4, 2.00]', 'small', ' skep 2 [8, 0.25]']);
  });

  it('gives no ratio for figures on both sides of zero', () => {
    assert.deepEqual(compareOutputs(['adds 5 ms, 3 MB'], ['adds -5 ms, 0 MB']), ['adds 5 [-5] ms, 3 [0] MB']);
  });

  it('pairs reworded lines by their order, and says so', () => {
    assert.deepEqual(compareOutputs(['change, ms 29   goal: 20'], ['a change of one, ms 10   bar: 20']), [
      'change, ms 29 [10, 2.90]   (there: a change of one, ms #)',
    ]);
  });

  it('pairs nothing if the other lines have other figures', () => {
    assert.deepEqual(compareOutputs(['start 3'], ['stop 1 of 2']), [
      'start 3   (only this version)',
      'stop 1 of 2   (only the other version)',
    ]);
  });
});
