import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { UsageError } from '../../../lib/errors.ts';
import { parsePortBinding } from '../../../lib/specification/port-binding.ts';

describe('the short syntax of a published port', () => {
  for (const text of [
    '',
    '0',
    '80:0',
    '70000:80',
    '80:80/icmp',
    '1:2:3:4',
    'localhost:80:80',
    '[::1]:80',
    '8000-8002:80-81',
    '8000:80-81',
    '81-80:81-80',
    '80/tcp/udp',
    '::1:80:80',
  ]) {
    it(`refuses "${text}"`, () => {
      assert.throws(() => parsePortBinding(text), UsageError);
    });
  }

  const rows: readonly (readonly [text: string, shown: string])[] = [
    ['80', ':0>80/tcp'],
    ['8080:80', ':8080>80/tcp'],
    [':80', ':0>80/tcp'],
    ['0:80', ':0>80/tcp'],
    ['53:53/udp', ':53>53/udp'],
    ['127.0.0.1:8080:80', '127.0.0.1:8080>80/tcp'],
    ['0.0.0.0:8080:80', '0.0.0.0:8080>80/tcp'],
    ['8000-8005:80', ':8000-8005>80/tcp'],
    ['127.0.0.1::80', '127.0.0.1:0>80/tcp'],
    ['[::1]:8080:80/TCP', '::1:8080>80/tcp'],
    ['8000-8001:80-81', ':8000>80/tcp,:8001>81/tcp'],
    ['80-81', ':0>80/tcp,:0>81/tcp'],
  ];
  for (const [text, shown] of rows) {
    it(`${text} means ${shown}`, () => {
      const bindings = parsePortBinding(text).map(
        ({ hostAddress, hostPort, lastHostPort, containerPort, protocol }) =>
          `${hostAddress}:${hostPort}${lastHostPort === undefined ? '' : `-${lastHostPort}`}>${containerPort}/${protocol}`,
      );
      assert.equal(bindings.join(','), shown);
    });
  }
});
