import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  jsonMessage,
  syslogMessages,
} from '../../../../../agent/containers/logs/forward/core/forward-plan.ts';
import type { LogRecord } from '../../../../../agent/containers/logs/log-files.ts';

const origin = { hostname: 'h1', tag: 'web.1', containerId: 'abcdefghijklmnop' };
const time = '2026-01-02T03:04:05.123456789Z';
const record = (text: string, stream: LogRecord['stream'] = 'stdout'): LogRecord => ({
  stream,
  timestampMs: Date.parse(time),
  time,
  text,
});

describe('an RFC 5424 message', () => {
  it('contains priority, time in microseconds, host, tag and container', () => {
    assert.deepEqual(syslogMessages(record('hello  world\r\n'), 3, origin), [
      '<30>1 2026-01-02T03:04:05.123456Z h1 web.1 abcdefghijkl - - hello  world',
    ]);
    assert.match(syslogMessages(record('bad\n', 'stderr'), 16, origin)[0] ?? '', /^<131>1 /);
  });

  it('is one line with a valid header for any host, tag and text', async () => {
    const header = /^<\d{1,3}>1 \S+Z [\x21-\x7e]{1,255} [\x21-\x7e]{1,48} [\x21-\x7e]{1,12} - - /;
    const texts = fc.tuple(fc.string({ unit: 'binary', maxLength: 80 }), fc.string({ maxLength: 300 }));
    await fc.assert(
      fc.property(texts, fc.string({ unit: 'binary' }), ([hostname, tag], text) => {
        const [message = '', ...others] = syslogMessages(record(text), 23, {
          hostname,
          tag,
          containerId: tag,
        });
        assert.match(message, header);
        assert.ok(!message.includes('\n'));
        assert.deepEqual(others, []);
      }),
    );
  });

  it('contains a long line, which is split with the same header only if it exceeds the size of a datagram', () => {
    const header = '<30>1 2026-01-02T03:04:05.123456Z h1 web.1 abcdefghijkl - - ';
    const long = 'x'.repeat(60_000);
    assert.deepEqual(syslogMessages(record(`${long}\n`), 3, origin), [`${header}${long}`]);
    const longer = `a${'é€😀'.repeat(20_000)}`;
    const messages = syslogMessages(record(`${longer}\n`), 3, origin);
    assert.equal(messages.length, 3);
    assert.ok(messages.every((message) => Buffer.byteLength(message) <= 65_507));
    assert.equal(messages.map((message) => message.slice(header.length)).join(''), longer);
    assert.ok(messages.every((message) => message.startsWith(header)));
  });
});

describe('a JSON message', () => {
  it('is one line with all fields, and marks incomplete lines', () => {
    const whole = {
      time,
      stream: 'stderr',
      log: 'a "b"',
      tag: 'web.1',
      container_id: origin.containerId,
      node: 'h1',
    };
    assert.deepEqual(JSON.parse(jsonMessage(record('a "b"\n', 'stderr'), origin)), whole);
    const piece = JSON.parse(jsonMessage(record('a "b"', 'stderr'), origin));
    assert.deepEqual(piece, { ...whole, partial: true });
    assert.ok(!jsonMessage(record('a\nb\n'), origin).includes('\n'));
  });
});
