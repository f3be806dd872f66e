import type { Labels } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { printable } from '../../../lib/text/printable.ts';
import type { AuditChange, AuditEntry, Caller } from '../../../proto/messages.ts';
import type { Subject } from './subjects.ts';

const MAX_TEXT_LENGTH = 256;
const MAX_SETTINGS = 50;
/** With three bytes for each character, an entry still fits into one message of syslog. */
const MAX_CHANGES_LENGTH = 16_000;

/** The logs of a node, with their shares of its size. They are separate, so that a flood only pushes out its own kind. */
export const SERIES = { calls: 0.65, refusals: 0.1, strangers: 0.1, automatic: 0.15 } as const;
export type Series = keyof typeof SERIES;

export function seriesOf({ callerKind, outcome }: AuditEntry): Series {
  if (callerKind === 'system') return 'automatic';
  if (callerKind === 'webhook' || (callerKind === 'stranger' && outcome !== 'allowed')) return 'strangers';
  return outcome === 'refused' ? 'refusals' : 'calls';
}

/** Tokens of users, join tokens and unlock keys. */
const TOKEN = /\bskep_[\w-]{43}(?![\w.-])|\bSWM(?:TKN|KEY)-\S+/g;

/** Also hides what people type into a name by mistake: a token, or a login as in `ada:password@registry/shop`. */
function clean(text: string): string {
  const hidden = (text.includes('@') ? withoutLogin(text) : text).replace(TOKEN, '***');
  const shown = printable(hidden.slice(0, MAX_TEXT_LENGTH + 1));
  return shown.length > MAX_TEXT_LENGTH ? `${printable(shown.slice(0, MAX_TEXT_LENGTH - 1))}…` : shown;
}

function withoutLogin(text: string): string {
  const digestAt = text.search(/@sha\d+:[0-9a-f]+$/);
  const at = text.lastIndexOf('@', digestAt < 0 ? text.length : digestAt - 1);
  return at > 0 && text.slice(0, at).includes(':') ? `***${text.slice(at)}` : text;
}

function cleanObject(object: string): string {
  const nameAt = object.indexOf('/') + 1;
  return object.slice(0, nameAt) + clean(object.slice(nameAt));
}

function cleanChange({ action, object, stack, settings }: AuditChange): AuditChange {
  const kept = settings.slice(0, MAX_SETTINGS).map(({ name, before, after }) => ({
    name: clean(name),
    ...(before === undefined ? {} : { before: clean(before) }),
    ...(after === undefined ? {} : { after: clean(after) }),
  }));
  const more = settings.length > MAX_SETTINGS ? [{ name: `${settings.length - MAX_SETTINGS} more` }] : [];
  return { action, object: cleanObject(object), stack: clean(stack), settings: [...kept, ...more] };
}

/** Keeps all names as long as they fit, because readers search for them, and settings in the remaining room. */
function fitting(all: readonly AuditChange[]): readonly AuditChange[] {
  let room = MAX_CHANGES_LENGTH;
  const fits = (data: unknown): boolean => {
    room -= JSON.stringify(data).length + 1;
    return room >= 0;
  };
  const unlisted = [{ name: 'settings not listed' }];
  return all
    .map(cleanChange)
    .filter((change) => fits({ ...change, settings: unlisted }))
    .map((change) =>
      change.settings.length === 0 || fits(change.settings) ? change : { ...change, settings: unlisted },
    );
}

/** Removes the port, and the prefix of an IPv4 address on an IPv6 socket. Returns an empty string for a unix socket. */
export function clientAddressOf(peerAddress: string): string {
  const text = peerAddress.replace(/^\[(.*)\]:\d+$/, '$1');
  const ipv4 = /^(?:::ffff:)?(\d+\.\d+\.\d+\.\d+)(?::\d+)?$/.exec(text)?.[1];
  return ipv4 ?? (/^[0-9a-f]*:[0-9a-f:]+(?:%\w+)?$/i.test(text) ? text : '');
}

function userOf({ kind, name }: Caller): string {
  if (name !== '') return name;
  if (kind === 'administrator') return 'socket';
  return kind === 'user' ? 'link' : kind;
}

export interface Outcome extends Pick<AuditEntry, 'outcome' | 'errorCode'> {
  /** What was asked, and the missing right. Unlike other errors, these quote only names. */
  readonly reason?: string;
}

export const ALLOWED: Outcome = { outcome: 'allowed', errorCode: '' };

export function outcomeOf(thrown: unknown): Outcome {
  const errorCode = thrown instanceof SkepError ? thrown.code : 'INTERNAL';
  const isRefused = errorCode === 'PERMISSION_DENIED' || errorCode === 'UNAUTHENTICATED';
  const reason =
    thrown instanceof SkepError && errorCode === 'PERMISSION_DENIED' ? { reason: thrown.message } : {};
  return { outcome: isRefused ? 'refused' : 'failed', errorCode, ...reason };
}

export interface EntryFacts extends Outcome, Pick<AuditEntry, 'id' | 'timeMs' | 'node' | 'verb' | 'way'> {
  readonly caller: Caller;
  readonly subject: Omit<Subject, 'isReference'>;
  readonly changes?: readonly AuditChange[];
  readonly omittedChanges?: number;
}

function cleanDetails(details: Labels): Labels {
  return Object.fromEntries(Object.entries(details).map(([name, value]) => [name, clean(value)]));
}

export function entryOf(facts: EntryFacts): AuditEntry {
  const { caller, subject, reason, changes: all = [], omittedChanges = 0 } = facts;
  const changes = fitting(all);
  return {
    timeMs: facts.timeMs,
    id: facts.id,
    node: clean(facts.node),
    user: clean(userOf(caller)),
    callerKind: clean(caller.kind),
    proof: clean(caller.proof ?? ''),
    address: clientAddressOf(caller.address ?? '').slice(0, MAX_TEXT_LENGTH),
    way: clean(facts.way),
    verb: subject.verb ?? facts.verb,
    object: subject.name === '' ? subject.kind : `${subject.kind}/${clean(subject.name)}`,
    stack: clean(subject.stack),
    service: clean(subject.service),
    outcome: facts.outcome,
    errorCode: facts.errorCode,
    details: cleanDetails(
      reason === undefined || caller.kind === 'stranger' ? subject.details : { ...subject.details, reason },
    ),
    changes,
    omittedChanges: omittedChanges + all.length - changes.length,
    count: 1,
  };
}
