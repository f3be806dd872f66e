import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { type Answer, encode, type Packet } from 'dns-packet';
import { projectRoot } from '../../../../platform/project.ts';

const RECORD: Answer = { type: 'A', name: 'example.org', ttl: 3_600, data: '192.0.2.1' };
const ZONE: Answer = {
  type: 'SOA',
  name: 'org',
  ttl: 3_600,
  data: { mname: 'a', rname: 'b', minimum: 3_600 },
};

describe('the cache of the name server', () => {
  const folder = mkdtempSync(join(tmpdir(), 'dns-cache-'));
  const program = join(folder, 'cache-limits');
  before(() => {
    const main = join(projectRoot(), 'test/agent/network/dns/cache-limits.c');
    const sources = [main, 'cache.c', 'message.c', 'response.c', 'table.c'];
    const cwd = join(projectRoot(), 'agent/network/dns/server');
    execFileSync('gcc', ['-D_GNU_SOURCE', '-I.', '-o', program, ...sources], { cwd });
  });
  after(() => rmSync(folder, { recursive: true }));

  function kept(response: Packet, { count = 1, ageMs = 0 } = {}): string {
    const hex = (packet: Packet) =>
      encode({ questions: [{ type: 'A', name: 'example.org' }], ...packet }).toString('hex');
    const messages = [hex({ type: 'query' }), hex({ type: 'response', ...response })];
    return execFileSync(program, [...messages, String(count), String(ageMs)], { encoding: 'utf8' });
  }

  for (const [what, response, limitMs] of [
    ['a response', { answers: [RECORD] }, 30_000],
    ['a negative response', { flags: 3, authorities: [ZONE] }, 5_000],
  ] satisfies [string, Packet, number][]) {
    it(`keeps ${what} for at most ${limitMs / 1_000} s`, () => {
      assert.equal(kept(response, { ageMs: limitMs - 1 }), '1');
      assert.equal(kept(response, { ageMs: limitMs }), '0');
    });
  }

  it('keeps the newest 1,000 responses', () => {
    assert.match(kept({ answers: [RECORD] }, { count: 1_002 }), /^001{1000}$/);
  });

  it('keeps no large response', () => {
    assert.equal(kept({ answers: Array(200).fill(RECORD) }), '0');
  });
});
