// The rules for channels. No error repeats an address, because it is a secret.

import type {
  AlertChannel,
  Alerting,
  Change,
  ChannelFailure,
  Problem,
} from '../../../../lib/domain/objects.ts';
import { notFound, SkepError, tryOr } from '../../../../lib/errors.ts';
import { requireName } from '../../../../lib/text/names.ts';
import { invalid, listOr, quote, requireOneOf } from '../../../../lib/text/requirements.ts';
import { isSameName } from '../../../../lib/text/same-name.ts';
import type { AddChannelRequest } from '../../../../proto/messages.ts';
import { requireAbility } from '../../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../../store/store.ts';

const CHANNEL_KINDS = ['webhook', 'slack', 'discord', 'telegram', 'ntfy', 'mail', 'heartbeat'];
const MAX_CHANNELS = 20;
const MAX_STACKS = 100;
const MAX_RECIPIENTS = 50;
const MAX_ADDRESS_LENGTH = 2_048;
const BOT_TOKEN = /^\d+:[\w-]+$/;
const MAIL_ADDRESS = /^[^\s@<>(),;:"\\\p{Cc}]{1,64}@[^\s@<>(),;:"\\\p{Cc}]{1,255}$/u;

export function alertingOf({ cluster }: Pick<StoreView, 'cluster'>): Alerting {
  return cluster?.alerting ?? { channels: [], silences: [] };
}

/** Without channels and silences the field is absent, so that earlier releases can take over. */
export function changeAlerting(view: StoreView, changed: Partial<Alerting>): readonly Change[] {
  const { alerting: before, ...cluster } = requireCluster(view);
  const alerting = { ...alertingOf(view), ...changed };
  const isEmpty = alerting.channels.length + alerting.silences.length === 0;
  if (before === undefined) requireAbility(view, 'alerts', 'alerts');
  return [{ kind: 'put', object: isEmpty ? cluster : { ...cluster, alerting } }];
}

/** Telegram's address may be the token of a bot alone. */
function addressOf(subject: string, { kind, address }: AddChannelRequest): string {
  if (address.length > MAX_ADDRESS_LENGTH)
    throw invalid(subject, `the address is longer than ${MAX_ADDRESS_LENGTH} characters`);
  const text =
    kind === 'telegram' && BOT_TOKEN.test(address) ? `https://api.telegram.org/bot${address}` : address;
  const url = /\s/.test(text) ? undefined : tryOr(() => new URL(text), undefined);
  const schemes = kind === 'mail' ? ['smtp:', 'smtps:'] : ['https:', 'http:'];
  if (url === undefined || url.hostname === '' || !schemes.includes(url.protocol)) {
    const expected = `a URL that begins with ${listOr(schemes.map((scheme) => `${scheme}//`))}`;
    throw invalid(
      subject,
      `the address must be ${kind === 'telegram' ? `the token of a bot, or ${expected}` : expected}`,
      'in a password, write characters such as / and # as %2F and %23',
    );
  }
  if (tryOr(() => decodeURIComponent(`${url.username}:${url.password}`), undefined) === undefined)
    throw invalid(
      subject,
      'the user or password in the address has a % without two hexadecimal digits',
      'write % as %25',
    );
  if (kind === 'ntfy' && url.pathname === '/') throw invalid(subject, 'the address must end with the topic');
  if (kind === 'telegram' && !url.pathname.endsWith('/sendMessage'))
    url.pathname = `${url.pathname.replace(/\/$/, '')}/sendMessage`;
  return url.href;
}

function requireRecipients(subject: string, { kind, recipients, sender }: AddChannelRequest): void {
  if (kind !== 'mail' && sender !== '') throw invalid(subject, 'only mail has --from');
  if (kind === 'telegram') {
    if (recipients.length === 1 && /^(?:-?\d{1,20}|@\w{1,64})$/.test(recipients[0] ?? '')) return;
    throw invalid(subject, 'Telegram needs one chat', 'add --to with its number, or with @NAME of a channel');
  }
  if (kind !== 'mail') {
    if (recipients.length > 0) throw invalid(subject, 'only mail and Telegram have --to');
    return;
  }
  if (recipients.length === 0 || sender === '') throw invalid(subject, 'mail needs --from and --to');
  if (recipients.length > MAX_RECIPIENTS)
    throw invalid(subject, `it has more than ${MAX_RECIPIENTS} recipients`);
  const wrong = [sender, ...recipients].find((text) => !MAIL_ADDRESS.test(text));
  if (wrong !== undefined)
    throw invalid(
      subject,
      `${quote(wrong)} is not a mail address`,
      'give each as NAME@DOMAIN, with a flag of its own',
    );
}

function requirePlainTextFits(subject: string, address: string): void {
  const { protocol, username } = new URL(address);
  if (protocol !== 'smtp:') throw invalid(subject, 'only mail to smtp:// has --plain-text');
  if (username !== '')
    throw invalid(subject, 'a password is not sent in plain text', 'leave out --plain-text, or the login');
}

function requireFilterFits(view: StoreView, subject: string, { kind, filter }: AddChannelRequest): void {
  if (filter === undefined) return;
  if (kind === 'heartbeat') throw invalid(subject, 'a heartbeat has no --stack and no --severity');
  requireOneOf(subject, 'severity', filter.severity, ['warning', 'critical']);
  if (filter.stacks.length > MAX_STACKS) throw invalid(subject, `it has more than ${MAX_STACKS} stacks`);
  for (const stack of filter.stacks) requireName('stack', stack);
  requireAbility(view, 'stackAlerts', 'channels with --stack or --severity');
}

export function passesFilter({ filter }: AlertChannel, { stack, severity }: Problem): boolean {
  if (filter === undefined) return true;
  if (filter.severity === 'critical' && severity !== 'critical') return false;
  return filter.stacks.length === 0 || filter.stacks.some((one) => isSameName(one, stack));
}

export function addChannel(
  view: StoreView,
  request: AddChannelRequest,
  id: string,
  nowMs: number,
): readonly Change[] {
  const { name, kind, recipients, sender, filter, isPlainText = false } = request;
  requireName('channel', name);
  const subject = `channel "${name}"`;
  requireOneOf(subject, 'kind', kind, CHANNEL_KINDS);
  const address = addressOf(subject, request);
  requireRecipients(subject, request);
  requireFilterFits(view, subject, request);
  if (isPlainText) requirePlainTextFits(subject, address);
  const { channels } = alertingOf(view);
  if (channels.some((other) => isSameName(other.name, name)))
    throw new SkepError('ALREADY_EXISTS', `${subject} exists`, {
      help: `remove it first with skep alert channel rm ${name}`,
    });
  if (channels.length >= MAX_CHANNELS) throw invalid(subject, `a swarm has at most ${MAX_CHANNELS} channels`);
  const channel = {
    id,
    name,
    kind,
    address,
    recipients,
    sender,
    createdAtMs: nowMs,
    ...(filter && { filter }),
  };
  return changeAlerting(view, {
    channels: [...channels, isPlainText ? { ...channel, isPlainText } : channel],
  });
}

export function findChannel(view: StoreView, name: string): AlertChannel {
  const channel = alertingOf(view).channels.find((one) => isSameName(one.name, name));
  if (channel !== undefined) return channel;
  throw notFound(`no such channel: ${name}`, { help: 'skep alert channel ls lists the channels' });
}

export function removeChannel(view: StoreView, name: string): readonly Change[] {
  const channel = findChannel(view, name);
  return changeAlerting(view, { channels: alertingOf(view).channels.filter((other) => other !== channel) });
}

/** Records the result of a request, if it differs from that of the last one. `problem` is undefined after a success. */
export function recordResult(
  view: StoreView,
  id: string,
  problem: string | undefined,
  nowMs: number,
): readonly Change[] {
  const { channels } = alertingOf(view);
  const channel = channels.find((one) => one.id === id);
  if (channel === undefined || channel.failure?.message === problem) return [];
  const { failure: before, ...others } = channel;
  const failure: ChannelFailure | undefined =
    problem === undefined ? undefined : { sinceMs: before?.sinceMs ?? nowMs, message: problem };
  const changed = failure === undefined ? others : { ...others, failure };
  return changeAlerting(view, { channels: channels.map((one) => (one === channel ? changed : one)) });
}
