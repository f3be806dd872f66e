import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFile, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { type AuditLogOptions, openAuditLog } from '../../../daemon/audit/audit-log.ts';
import { createPageBuilder } from '../../../daemon/audit/core/pages.ts';
import type { Clock } from '../../../lib/seams.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import type { AuditEntry, AuditQuery } from '../../../proto/messages.ts';
import { eventually } from '../../harness/eventually.ts';
import { makeFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';
import { auditEntry } from '../../samples/audit-entry.ts';

const { signal } = new AbortController();
const STRANGER = { callerKind: 'stranger', user: 'stranger', outcome: 'refused' } as const;
/** Keeps the limit for a hanging disk from ending a wait on a busy machine. */
const PATIENT_CLOCK: Clock = {
  ...systemClock,
  schedule: (delayMs, callback) => systemClock.schedule(delayMs === 5_000 ? 120_000 : delayMs, callback),
};
const times = (entries: readonly AuditEntry[]) => entries.map(({ timeMs }) => timeMs);
const range = (count: number) => Array.from({ length: count }, (_, index) => index + 1);

function setUp(test: TestContext, changes: Partial<AuditLogOptions> = {}) {
  const opened: { close(): Promise<void> }[] = [];
  test.after(() => Promise.all(opened.map(({ close }) => close())));
  const folder = join(makeFolder(test), 'audit');
  const errors: string[] = [];
  const start = (more: Partial<AuditLogOptions> = {}) => {
    const log = openAuditLog({
      ...{
        folder,
        hostname: 'm1',
        maxBytes: 10_000_000,
        receiver: null,
        clock: PATIENT_CLOCK,
        random: systemRandom,
      },
      log: (level, message) => void (level === 'error' && errors.push(message)),
      ...changes,
      ...more,
    });
    opened.push(log);
    return { ...log, query: (query: AuditQuery = {}) => log.read(query, signal) };
  };
  const bytes = async () => {
    const sizes = await Promise.all(
      (await readdir(folder)).map(async (name) => (await stat(join(folder, name))).size),
    );
    return sizes.reduce((sum, size) => sum + size, 0);
  };
  return { folder, errors, start, bytes };
}

describe('the files of the audit log', () => {
  it('return every entry once in pages, whatever the order of writing', async (test) => {
    const log = setUp(test).start();
    for (const number of range(2_500))
      log.add(auditEntry(((number * 7) % 2_500) + 1, { object: 'service/größe' }));
    const found: AuditEntry[] = [];
    for (let before: string | undefined = ''; before !== undefined;) {
      const page = await log.query({ before, limit: 1_000 });
      assert.deepEqual(page.gaps, []);
      found.push(...page.entries);
      before = page.next;
    }
    assert.deepEqual(times(found), range(2_500).reverse());
    assert.deepEqual(times((await log.query({ sinceMs: 7, untilMs: 9 })).entries), [9, 8, 7]);
    for (const query of [{ limit: 0 }, { limit: 1_001 }, { before: 'x' }, { sinceMs: Number.NaN }])
      await assert.rejects(log.query(query), refusal('INVALID_ARGUMENT'));
  });

  it('are private and bounded, and strangers push out only their own entries', async (test) => {
    const { start, folder, bytes } = setUp(test, { maxBytes: 200_000 });
    const log = start();
    log.add(auditEntry(1));
    for (const number of range(70)) log.add(auditEntry(number + 1, STRANGER));
    const { entries, gaps } = await log.query({ user: 'ada' });
    assert.deepEqual([times(entries), gaps.map(({ reason }) => reason)], [[1], ['trimmed']]);
    for (const number of range(400)) log.add(auditEntry(number + 2_000));
    await log.close();
    assert.ok((await bytes()) <= 150_100 && (await bytes()) > 100_000);
    assert.equal((await stat(folder)).mode & 0o777, 0o700);
    for (const name of await readdir(folder))
      assert.equal((await stat(join(folder, name))).mode & 0o777, 0o600);
  });

  it('survive a torn last line, and report other damage', async (test) => {
    const { start, folder } = setUp(test);
    const path = join(folder, 'calls.log');
    const first = start();
    first.add(auditEntry(1));
    await first.close();
    await appendFile(path, `${(await readFile(path, 'utf8')).slice(0, 60)}\0\0\0`);
    const log = start();
    assert.deepEqual(await log.query(), { entries: [auditEntry(1)], gaps: [] });
    log.add(auditEntry(2));
    assert.deepEqual(await log.query(), { entries: [auditEntry(2), auditEntry(1)], gaps: [] });
    await writeFile(path, (await readFile(path, 'utf8')).replace('user', 'us"er'));
    const { entries, gaps } = await log.query();
    assert.deepEqual([times(entries), gaps.map(({ reason }) => reason)], [[2], ['damaged']]);
  });

  it('keep entries in memory while they cannot be written, and count the rest', async (test) => {
    const { start, folder, errors } = setUp(test);
    await mkdir(join(folder, 'calls.log'), { recursive: true });
    const log = start();
    const details = { path: 'x'.repeat(50_000) };
    for (const number of range(100)) log.add(auditEntry(number, { details }));
    const { entries, gaps } = await log.query();
    assert.ok(gaps.some(({ reason }) => reason === 'unwritable'));
    assert.match(errors.join(), /Cannot write the audit log/);
    await rm(join(folder, 'calls.log'), { recursive: true });
    const later = await eventually('the log is written', async () => {
      const page = await log.query();
      return page.gaps.length === 0 && page.entries[0]?.verb === 'lose' ? page.entries : undefined;
    });
    assert.deepEqual([later[0]?.count, times(later.slice(1))], [100 - entries.length, times(entries)]);
  });

  it('reach a syslog server that was down', async (test) => {
    const path = join(makeFolder(test), 'syslog');
    const log = setUp(test, {
      receiver: { kind: 'syslog', transport: { kind: 'unix', path }, facility: 10 },
    }).start();
    log.add(auditEntry(1));
    assert.deepEqual(times((await log.query()).entries), [1]);
    let text = '';
    const server = createServer((socket) => socket.on('data', (data) => (text += data)));
    test.after(() => void server.close());
    await once(server.listen(path), 'listening');
    const [, json = ''] = await eventually(
      'a message',
      () => /^<86>1 \S+ m1 skep-audit calls - - (.*)\n/.exec(text) ?? undefined,
    );
    assert.deepEqual(JSON.parse(json), auditEntry(1));
  });
});

describe('a page of the audit log', () => {
  const changes = [{ action: 'updated', object: 'service/web', stack: 'shop', settings: [] }] as const;
  const select = (query: AuditQuery, entries: readonly AuditEntry[], next?: string) => {
    const builder = createPageBuilder(query);
    builder.endAt(next);
    for (const entry of entries) builder.add(entry);
    return builder.page();
  };

  it('has what matches all filters', () => {
    const entries = [
      auditEntry(1, { object: 'stack/shop', changes }),
      auditEntry(2, { object: 'container/web.1.x', service: 'web', user: 'bob' }),
      auditEntry(3, { object: 'service/web2', outcome: 'refused' }),
      auditEntry(4, { object: 'network/web', outcome: 'failed' }),
    ];
    for (const [query, expected] of [
      [{ object: 'service/WEB' }, [2, 1]],
      [{ object: 'web', user: 'ada' }, [4, 1]],
      [{ object: 'network' }, [4]],
      [{ stack: 'shop' }, [1]],
      [{ refused: true }, [3]],
    ] as const)
      assert.deepEqual(times(select(query, entries).entries), expected);
  });

  it("prefers the leader's entry of a call", () => {
    const both = [auditEntry(1, { outcome: 'failed' }), auditEntry(1, { changes })];
    for (const entries of [both, both.toReversed()])
      assert.deepEqual(select({}, entries), { entries: [both[1]] });
  });

  it('ends where the page of a node ends', () => {
    const { entries, next } = select(
      {},
      [1, 5, 7].map((timeMs) => auditEntry(timeMs)),
      '5-e5',
    );
    assert.deepEqual([times(entries), next], [[7, 5], '5-e5']);
  });
});
