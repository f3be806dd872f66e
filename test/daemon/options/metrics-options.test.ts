import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Command, type CommanderError } from 'commander';

import { addMetricsOptions, metricsOptionsOf } from '../../../daemon/options/metrics-options.ts';

function read(...words: readonly string[]) {
  const command = addMetricsOptions(new Command('skepd'))
    .exitOverride()
    .configureOutput({ writeErr: () => {} });
  return metricsOptionsOf(command.parse(words, { from: 'user' }));
}

const FILES = ['--metrics-cert', 'c', '--metrics-key', 'k', '--metrics-token-file', 't'];

describe('the address for metrics', () => {
  it('is by default a loopback port, which is optional', () => {
    const { address, isExplicit } = read();
    assert.deepEqual({ address, isExplicit }, { address: '127.0.0.1:9323', isExplicit: false });
    assert.equal(read('--metrics', '127.0.0.1:9323').isExplicit, true);
  });

  it('is empty if metrics are off', () => assert.equal(read('--metrics', 'off').address, ''));

  it('can be external with a certificate and a token', () => {
    assert.equal(read('--metrics', '0.0.0.0', ...FILES).address, '0.0.0.0');
  });

  for (const [words, message] of [
    [['--metrics', '0.0.0.0'], /is open to other machines, and needs --metrics-cert/],
    [['--metrics', '192.0.2.1:9000', ...FILES.slice(0, 4)], /needs .*--metrics-token-file/],
    [['--metrics', '127.0.0.1.example', ...FILES.slice(4)], /is open to other machines/],
    [['--metrics-key', 'k'], /must be used together/],
    [['--metrics', 'a:b:c'], /"a:b:c" is not a valid address/],
  ] as const) {
    it(`cannot be ${words.join(' ')}`, () => {
      assert.throws(
        () => read(...words),
        (thrown: CommanderError) => message.test(thrown.message),
      );
    });
  }
});
