// The words for an entry of the audit log, which the command line and the dashboard share.

import type { AuditChange, AuditEntry, AuditSetting } from './generated/skep.js';

/** A digest is shown with as many digits as the ID of an image. */
const shorten = (value: string): string => value.replace(/(@sha256:[0-9a-f]{12})[0-9a-f]+$/, '$1');

function settingText({ name, before, after }: AuditSetting): string {
  if (before === undefined) return after === undefined ? name : `${name} ${shorten(after)}`;
  return `${name} ${shorten(before)} -> ${shorten(after ?? 'none')}`;
}

function changeText({ action, object, settings }: AuditChange, entry: AuditEntry): string {
  const listed = settings.map(settingText).join(', ');
  if (object === entry.object) return listed;
  return listed === '' ? `${action} ${object}` : `${action} ${object}: ${listed}`;
}

export function summaryOf(entry: AuditEntry): string {
  const details = Object.entries(entry.details).filter(([name]) => name !== 'method' && name !== 'start');
  return [
    entry.count > 1 ? `${entry.count} times` : '',
    details
      .map(([name, value]) => (value === 'true' ? name : name === 'reason' ? value : `${name} ${value}`))
      .join(', '),
    ...entry.changes.map((change) => changeText(change, entry)),
    entry.omittedChanges > 0 ? `${entry.omittedChanges} more objects` : '',
  ]
    .filter((part) => part !== '')
    .join('; ');
}

export function whoText({ user, callerKind }: AuditEntry): string {
  const isNamed = ['token', 'context', 'repository', 'node'].includes(callerKind);
  if (callerKind === 'stranger' && user !== 'stranger') return `stranger as ${user}`;
  return isNamed ? `${callerKind} ${user}` : user;
}

export function wayText({ way, proof }: AuditEntry): string {
  return proof === '' || proof === 'socket' ? way : `${way} (${proof})`;
}

export function outcomeText({ outcome, errorCode }: AuditEntry): string {
  return outcome === 'failed' ? `failed (${errorCode})` : outcome;
}
