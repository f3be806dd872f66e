import type { AuditEntry } from '../../proto/messages.ts';

export function auditEntry(timeMs: number, changes: Partial<AuditEntry> = {}): AuditEntry {
  return {
    ...{ id: `e${timeMs}`, timeMs, node: 'm1', user: 'ada', callerKind: 'user', proof: 'password' },
    ...{ address: '203.0.113.7', way: 'page', verb: 'update', object: 'service/web', stack: '', service: '' },
    ...{ outcome: 'allowed', errorCode: '', details: {}, changes: [], omittedChanges: 0, count: 1 },
    ...changes,
  };
}
