// The message for some alerts, in the format of each kind of channel. Names and causes stay plain text in all of them.

import type { Alert, AlertChannel } from '../../../../lib/domain/objects.ts';
import { counted, formatAge } from '../../../../lib/text/units.ts';

export type Notice = Pick<Alert, 'problem' | 'endedAtMs' | 'closedBy'>;

export interface Message {
  /** The name by which people know the swarm. */
  readonly swarm: string;
  /** Empty for a test. */
  readonly notices: readonly Notice[];
}

export interface WebRequest {
  readonly method: 'GET' | 'POST';
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** The limits of the receivers, with room for the line that counts what is left out. */
const MAX_BYTES = { discord: 1_900, slack: 3_900, telegram: 3_900, ntfy: 3_900, mail: 100_000 } as const;
const MAX_TITLE_LENGTH = 150;
/** The flag of a message at Discord that hides the previews of links. */
const SUPPRESS_EMBEDS = 4;

const isOpen = ({ endedAtMs }: Notice): boolean => endedAtMs === undefined;
const isCritical = (notice: Notice): boolean => isOpen(notice) && notice.problem.severity === 'critical';
const byteLength = (text: string): number => new TextEncoder().encode(text).length;

function ordered(notices: readonly Notice[]): readonly Notice[] {
  const rank = (notice: Notice) => Number(isOpen(notice)) + Number(isCritical(notice));
  return notices.toSorted((left, right) => rank(right) - rank(left));
}

function closingText({ problem, closedBy }: Notice): string {
  return `${problem.object.replace('/', ' ')} was ${closedBy === 'drain' ? 'drained' : 'removed'}`;
}

function headline(notice: Notice): string {
  const { problem, endedAtMs, closedBy } = notice;
  if (endedAtMs === undefined)
    return `${problem.severity === 'critical' ? 'CRITICAL' : 'Warning'}: ${problem.summary}`;
  const age = formatAge(endedAtMs - problem.sinceMs).toLowerCase();
  const ending =
    closedBy === undefined ? `Ended after ${age}` : `Closed after ${age}, because ${closingText(notice)}`;
  return `${ending}: ${problem.summary}`;
}

function paragraph(notice: Notice): string {
  const { cause, help } = notice.problem;
  const details = [
    ...(cause === '' ? [] : [`Cause: ${cause}`]),
    ...(isOpen(notice) ? [`Next: ${help}`] : []),
  ];
  return [headline(notice), ...details].join('\n');
}

export function titleOf({ swarm, notices }: Message): string {
  const [first] = ordered(notices);
  const line = [...(first === undefined ? 'Test' : headline(first))].slice(0, MAX_TITLE_LENGTH).join('');
  return `[${swarm}] ${line}${notices.length > 1 ? `, and ${notices.length - 1} more` : ''}`;
}

/** Returns as many paragraphs as fit, the most serious first. `quote` keeps the receiver from reading markup. */
export function textOf(
  { swarm, notices }: Message,
  kind: keyof typeof MAX_BYTES,
  quote = (text: string) => text,
): string {
  let text = quote(`Swarm ${swarm}`);
  if (notices.length === 0) return `${text}\n\nThis is a test. Skep can send its alerts here.`;
  const all = ordered(notices);
  for (const [index, notice] of all.entries()) {
    const fitting = [paragraph(notice), ...(index === 0 ? [headline(notice)] : [])]
      .map((part) => `${text}\n\n${quote(part)}`)
      .find((longer) => byteLength(longer) <= MAX_BYTES[kind]);
    if (fitting === undefined)
      return `${text}\n\n${counted(all.length - index, 'more alert')}: skep alert ls`;
    text = fitting;
  }
  return text;
}

/** The FNV-1a hash, with the 16 digits of Alertmanager's fingerprints. */
function fingerprintOf(text: string): string {
  let hash = 0xcbf29ce484222325n;
  for (const byte of new TextEncoder().encode(text))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash.toString(16).padStart(16, '0');
}

const TEST_NOTICE: Notice = {
  problem: {
    ...{ key: 'test', kind: 'channel-failed', severity: 'warning', object: 'swarm', stack: '', sinceMs: 0 },
    ...{ summary: 'This is a test. Skep can send its alerts here.', cause: '', help: '' },
  },
};

/**
 * Returns the messages that a channel gets in place of one. Receivers of webhooks open and close an incident by the key
 * and status of a whole message, so each problem gets its own, and a test is followed by its end.
 */
export function partsOf({ kind }: AlertChannel, message: Message, nowMs: number): readonly Message[] {
  if (kind !== 'webhook') return [message];
  const problem = { ...TEST_NOTICE.problem, sinceMs: nowMs };
  const notices = message.notices.length > 0 ? message.notices : [{ problem }, { problem, endedAtMs: nowMs }];
  return notices.map((notice) => ({ ...message, notices: [notice] }));
}

/** Version 4 of the webhook of Prometheus Alertmanager. */
function alertmanagerBody({ swarm, notices: [notice = TEST_NOTICE] }: Message, receiver: string): object {
  const { key, kind, severity, object, stack, summary, cause, help, sinceMs } = notice.problem;
  const alert = {
    status: isOpen(notice) ? 'firing' : 'resolved',
    labels: {
      alertname: key === 'test' ? key : kind,
      severity,
      swarm,
      object,
      ...(stack === '' ? {} : { stack }),
    },
    annotations: {
      summary,
      description: cause,
      help,
      ...(notice.closedBy && { closed: closingText(notice) }),
    },
    startsAt: new Date(sinceMs).toISOString(),
    endsAt:
      notice.endedAtMs === undefined ? '0001-01-01T00:00:00Z' : new Date(notice.endedAtMs).toISOString(),
    generatorURL: '',
    fingerprint: fingerprintOf(`${swarm} ${key}`),
  };
  return {
    version: '4',
    groupKey: `{}:{problem=${JSON.stringify(key)}, swarm=${JSON.stringify(swarm)}}`,
    truncatedAlerts: 0,
    status: alert.status,
    receiver,
    groupLabels: { swarm, object },
    commonLabels: alert.labels,
    commonAnnotations: alert.annotations,
    externalURL: '',
    alerts: [alert],
  };
}

function base64Of(text: string): string {
  return btoa(String.fromCharCode(...new TextEncoder().encode(text)));
}

function quoteForSlack(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}

function quoteForDiscord(text: string): string {
  return text.replace(/[\\*_~`|<>[\]#@]/g, '\\$&');
}

function contentOf(channel: AlertChannel, message: Message): Pick<WebRequest, 'headers' | 'body'> {
  const json = (value: object) => ({
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(value),
  });
  switch (channel.kind) {
    case 'slack':
      return json({ text: textOf(message, 'slack', quoteForSlack), mrkdwn: false, unfurl_links: false });
    case 'discord': {
      const content = textOf(message, 'discord', quoteForDiscord);
      return json({ content, allowed_mentions: { parse: [] }, flags: SUPPRESS_EMBEDS });
    }
    case 'telegram': {
      const text = textOf(message, 'telegram');
      return json({ chat_id: channel.recipients[0], text, link_preview_options: { is_disabled: true } });
    }
    case 'ntfy': {
      const title = titleOf(message);
      const headers = {
        'content-type': 'text/plain; charset=utf-8',
        'x-title': /^[ -~]*$/.test(title) && !title.includes('=?') ? title : `=?UTF-8?B?${base64Of(title)}?=`,
        'x-priority': message.notices.some(isCritical) ? 'high' : 'default',
      };
      return { headers, body: textOf(message, 'ntfy') };
    }
    case 'heartbeat':
      return { headers: {} };
    default:
      return json(alertmanagerBody(message, channel.name));
  }
}

/** Returns the request for a result of `partsOf`, except for mail. A user and password in the address become a header. */
export function requestOf(channel: AlertChannel, message: Message): WebRequest {
  const url = new URL(channel.address);
  const login = decodeURIComponent(`${url.username}:${url.password}`);
  url.username = '';
  url.password = '';
  // Otherwise Discord answers before it knows whether it can save the message.
  if (channel.kind === 'discord') url.searchParams.set('wait', 'true');
  const { headers, ...content } = contentOf(channel, message);
  return {
    method: channel.kind === 'heartbeat' ? 'GET' : 'POST',
    url: url.href,
    headers: login === ':' ? headers : { ...headers, authorization: `Basic ${base64Of(login)}` },
    ...content,
  };
}

function adviceFor({ kind }: AlertChannel, status: number, body: string): string {
  const chat = kind === 'telegram' ? /"migrate_to_chat_id":\s*(-?\d{1,20})/.exec(body)?.[1] : undefined;
  if (chat !== undefined) return `; the group has a new number, so add the channel again with --to=${chat}`;
  if (status >= 300 && status < 400) return '; Skep follows no redirects';
  return [400, 401, 403, 404, 410].includes(status) ? '; check the address of the channel' : '';
}

/** What healthchecks.io answers with the status 200 to a request that it ignores. */
const IGNORED_PINGS: ReadonlyMap<string, string> = new Map([
  ['OK (not found)', 'does not know the check; check the address of the channel'],
  ['OK (rate limited)', 'ignored the request, because the check gets too many'],
]);

/** Returns why an answer is no acceptance. It quotes no text of the body, because servers repeat the address in it. */
export function problemOfAnswer(channel: AlertChannel, status: number, body: string): string | undefined {
  if (status >= 200 && status < 300) return IGNORED_PINGS.get(body.trim());
  return `answered with status ${status}${adviceFor(channel, status, body)}`;
}
