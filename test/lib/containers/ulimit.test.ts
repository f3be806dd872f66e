import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { formatUlimitRange, parseUlimit, ULIMIT_RESOURCES } from '../../../lib/containers/ulimit.ts';

const limit = fc.oneof(fc.constant(-1), fc.nat({ max: Number.MAX_SAFE_INTEGER }));

describe('the text of a ulimit', () => {
  it('is parsed without a change', async () => {
    await fc.assert(
      fc.property(fc.constantFrom(...ULIMIT_RESOURCES.keys()), limit, limit, (name, soft, hard) => {
        const written = { name, soft, hard };
        assert.deepEqual(parseUlimit(`${name}=${formatUlimitRange(written)}`), written);
      }),
    );
  });

  it('can contain one number for both limits', () => {
    assert.deepEqual(parseUlimit('nofile=1024'), { name: 'nofile', soft: 1024, hard: 1024 });
    assert.deepEqual(parseUlimit('core=-1'), { name: 'core', soft: -1, hard: -1 });
  });

  for (const text of ['', 'nofile', 'nofile=', '=1', 'nofile=1:', 'nofile=:1', 'nofile=1:2:3', 'NOFILE=1']) {
    it(`cannot be "${text}"`, () => assert.equal(parseUlimit(text), undefined));
  }
  for (const text of ['nofile=-2', 'nofile=1k', 'nofile= 1', 'nofile=1e3', 'nofile=9999999999999999']) {
    it(`cannot be "${text}"`, () => assert.equal(parseUlimit(text), undefined));
  }

  it('is parsed or refused without an exception', async () => {
    await fc.assert(
      fc.property(fc.string(), (text) => {
        const parsed = parseUlimit(text);
        assert.ok(parsed === undefined || (parsed.soft >= -1 && parsed.hard >= -1));
      }),
    );
  });

  it('supports the names of Docker, each with a different number', () => {
    assert.equal(ULIMIT_RESOURCES.size, 15);
    assert.equal(new Set(ULIMIT_RESOURCES.values()).size, 15);
    assert.equal(ULIMIT_RESOURCES.has('as'), false);
  });
});
