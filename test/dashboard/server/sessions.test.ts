import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  addLink,
  beginSession,
  endSession,
  hasValidToken,
  LINK_MS,
  noSessions,
  SESSION_MS,
  takeLink,
  visitorOf,
} from '../../../dashboard/server/core/sessions.ts';
import {
  afterReading,
  afterSnapshot,
  afterUpdate,
  MAX_UNREAD_BYTES,
  NEW_READER,
  needsSnapshot,
} from '../../../dashboard/server/page-connections.ts';
import { beginAttempt, createLoginAttempts, endAttempt } from '../../../dashboard/server/passwords.ts';
import { MAX_FAILURES_PER_CALLER } from '../../../manager/ca/core/failure-limit.ts';

describe('a link to the dashboard', () => {
  it('opens one session with its role', () => {
    const sessions = noSessions();
    addLink(sessions, 'link', 'viewer', 0);
    assert.equal(takeLink(sessions, 'other', 1), undefined);
    assert.equal(takeLink(sessions, 'link', 1)?.role, 'viewer');
    assert.equal(takeLink(sessions, 'link', 1), undefined);
  });

  it('expires', () => {
    const sessions = noSessions();
    addLink(sessions, 'link', 'operator', 0);
    assert.ok(hasValidToken(sessions, LINK_MS - 1));
    assert.ok(!hasValidToken(sessions, LINK_MS));
    assert.equal(takeLink(sessions, 'link', LINK_MS), undefined);
  });
});

describe('a session of the dashboard', () => {
  const visitor = { user: 'ada', role: 'operator', passwordHash: 'x' } as const;

  it('expires, or ends at log out', () => {
    const sessions = noSessions();
    beginSession(sessions, 'one', visitor, 0);
    beginSession(sessions, 'two', visitor, 0);
    assert.equal(visitorOf(sessions, 'one', SESSION_MS - 1)?.user, 'ada');
    assert.equal(visitorOf(sessions, 'one', SESSION_MS), undefined);
    endSession(sessions, 'two');
    assert.equal(visitorOf(sessions, 'two', 1), undefined);
  });

  it('is ended by newer ones if there are too many', () => {
    const sessions = noSessions();
    for (let count = 0; count <= 1_000; count++) beginSession(sessions, String(count), visitor, count);
    assert.equal(visitorOf(sessions, '0', 1_000), undefined);
    assert.ok(visitorOf(sessions, '1', 1_000) !== undefined);
  });
});

describe('wrong passwords', () => {
  const guesser = { name: 'ada', address: '192.0.2.1' };

  it('block the same user and address for a minute, but no others', () => {
    const attempts = createLoginAttempts();
    for (let count = 0; count < MAX_FAILURES_PER_CALLER; count++) {
      assert.equal(beginAttempt(attempts, guesser, 0), undefined);
      endAttempt(attempts, guesser, false, 0);
    }
    assert.match(beginAttempt(attempts, guesser, 1) ?? '', /wait a minute/);
    assert.equal(beginAttempt(attempts, { ...guesser, address: '192.0.2.2' }, 1), undefined);
    assert.equal(beginAttempt(attempts, { ...guesser, name: 'grace' }, 1), undefined);
    assert.equal(beginAttempt(attempts, guesser, 60_000), undefined);
  });

  it('can be tried only a few times at once from one address', () => {
    const attempts = createLoginAttempts();
    const names = ['a', 'b', 'c', 'd'];
    for (const name of names) assert.equal(beginAttempt(attempts, { ...guesser, name }, 0), undefined);
    assert.match(beginAttempt(attempts, guesser, 0) ?? '', /Too many logins/);
    assert.equal(beginAttempt(attempts, { ...guesser, address: '192.0.2.2' }, 0), undefined);
    endAttempt(attempts, { ...guesser, name: 'a' }, true, 0);
    assert.equal(beginAttempt(attempts, guesser, 0), undefined);
  });
});

describe('a slow page', () => {
  it('gets all data first, and then changes', () => {
    assert.ok(needsSnapshot(NEW_READER));
    const reader = afterSnapshot(5 * MAX_UNREAD_BYTES);
    assert.ok(!afterUpdate(reader, 1_000).isBehind);
  });

  it('gets no more changes above the limit, and all data again after it has read everything', () => {
    const full = afterUpdate(afterSnapshot(100), MAX_UNREAD_BYTES);
    assert.equal(full.unreadBytes, MAX_UNREAD_BYTES + 100);
    const behind = afterUpdate(full, 1);
    assert.ok(behind.isBehind && !needsSnapshot(behind));
    assert.deepEqual(afterUpdate(behind, 1_000), behind);
    const later = afterReading(behind, 100);
    assert.ok(!needsSnapshot(later));
    assert.ok(needsSnapshot(afterReading(later, MAX_UNREAD_BYTES)));
  });

  it('has the same limit after a large first message', () => {
    const reader = afterReading(afterSnapshot(5 * MAX_UNREAD_BYTES), 5 * MAX_UNREAD_BYTES);
    assert.ok(afterUpdate(reader, MAX_UNREAD_BYTES + 1).isBehind);
  });
});
