import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { hostname } from 'node:os';
import { domainToASCII } from 'node:url';
import type { AlertChannel } from '../../../lib/domain/objects.ts';
import { systemCodeOf } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { MS_PER_SECOND } from '../../../lib/text/units.ts';
import { isLoopback } from '../../../registry/core/endpoints.ts';
import { createTransport, NoAnswer, secureContextOf } from '../../../registry/transport.ts';
import { type Message, partsOf, problemOfAnswer, requestOf, textOf, titleOf } from './core/messages.ts';

const TIMEOUT_MS = 15_000;
/** Mail servers delay their greeting against spam, and scan a mail before they confirm it. */
const MAIL_TIMEOUT_MS = 120_000;
const GREETING_TIMEOUT_MS = 60_000;
/** Of a longer answer, only the status counts. */
const MAX_ANSWER_BYTES = 4_096;
const SMTP_PORTS = { 'smtp:': 587, 'smtps:': 465 } as const;

/** Why a receiver did not accept a message. `problem` has nothing of the address but its host. */
export interface Refusal {
  readonly problem: string;
  /** The pause that the receiver asks for; 0 for none. */
  readonly retryAfterMs: number;
  /** The recipients of a mail for whom the server has accepted it nevertheless. */
  readonly reached?: readonly string[];
  /** How many notices a webhook has accepted before the refused one. */
  readonly acceptedNotices?: number;
}

/** Resolves with undefined if the receiver accepted the message. Never rejects, and each request has a time limit. */
export type SendMessage = (
  channel: AlertChannel,
  message: Message,
  signal: AbortSignal,
) => Promise<Refusal | undefined>;

function withStatus(status: number | undefined): string {
  return status === undefined ? '' : ` with status ${status}`;
}

function refusedFor(recipients: readonly string[], status: number | undefined): string {
  return `refused the mail for ${shortList(recipients)}${withStatus(status)}`;
}

function retryAfterMsOf(header = ''): number {
  const pauseMs = /^[\d.]+$/.test(header) ? Number(header) * MS_PER_SECOND : Date.parse(header) - Date.now();
  return Math.max(pauseMs || 0, 0);
}

async function sendRequest(
  certificateFolders: readonly string[],
  channel: AlertChannel,
  message: Message,
  signal: AbortSignal,
): Promise<Refusal | undefined> {
  const transport = createTransport({ insecure: [], mirrors: [], certificateFolders }, TIMEOUT_MS);
  const request = requestOf(channel, message);
  const url = new URL(request.url);
  try {
    const trust = url.protocol === 'http:' ? 'plain' : 'checked';
    const answer = await transport.send({ ...request, url, trust, signal });
    const body = await answer.collect(MAX_ANSWER_BYTES).catch(() => undefined);
    const problem = problemOfAnswer(channel, answer.status, new TextDecoder().decode(body));
    if (problem === undefined) return undefined;
    return { problem: `${url.host} ${problem}`, retryAfterMs: retryAfterMsOf(answer.header('retry-after')) };
  } finally {
    await transport.close();
  }
}

/** Nodemailer reports addresses in the form in which it has sent them. */
function comparable(mailAddress: string): string {
  const [name = '', domain = ''] = mailAddress.replaceAll('"', '').split('@');
  return `${name}@${domainToASCII(domain) || domain}`;
}

/** Without a full host name, Nodemailer greets as [127.0.0.1], which relays such as Google's refuse. */
function greetingName(sender: string): string {
  const domain = /@([^@>]+)>?$/.exec(sender)?.[1] ?? '';
  return hostname().includes('.') ? hostname() : domainToASCII(domain) || hostname();
}

/**
 * Nodemailer would ask DNS before /etc/hosts, even for localhost, and cannot abandon a mail. `signal` closes the
 * connection.
 */
async function openConnection(host: string, port: number, signal: AbortSignal): Promise<Socket> {
  const socket = connect({ host, port, signal, timeout: TIMEOUT_MS });
  const giveUp = () => socket.destroy(Object.assign(new Error('no connection'), { code: 'ETIMEDOUT' }));
  // Nodemailer has no listener for errors before it begins, or after it has changed to TLS.
  socket.once('timeout', giveUp).on('error', () => undefined);
  await once(socket, 'connect');
  return socket.off('timeout', giveUp).setTimeout(0);
}

async function sendMail(
  certificateFolders: readonly string[],
  { address, sender, recipients, isPlainText = false }: AlertChannel,
  message: Message,
  signal: AbortSignal,
): Promise<Refusal | undefined> {
  const url = new URL(address);
  const auth = { user: decodeURIComponent(url.username), pass: decodeURIComponent(url.password) };
  const hasLogin = auth.user !== '';
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
  const port = Number(url.port) || SMTP_PORTS[url.protocol as keyof typeof SMTP_PORTS];
  const { default: nodemailer } = await import('nodemailer');
  const secureContext = await secureContextOf(url.host, certificateFolders);
  const connection = await openConnection(host, port, signal);
  // A relay on the node itself has no certificate for its address.
  const skipsStartTls = isPlainText || (isLoopback(url.host) && isLoopback(connection.remoteAddress ?? ''));
  const mailer = nodemailer.createTransport({
    ...{ connection, host, port },
    name: greetingName(sender),
    secure: url.protocol === 'smtps:',
    requireTLS: !skipsStartTls,
    ignoreTLS: skipsStartTls,
    tls: { secureContext },
    ...(hasLogin ? { auth } : {}),
    connectionTimeout: GREETING_TIMEOUT_MS,
    greetingTimeout: GREETING_TIMEOUT_MS,
  });
  try {
    const mail = {
      from: sender,
      to: [...recipients],
      subject: titleOf(message),
      text: textOf(message, 'mail'),
    };
    const sent = await mailer.sendMail({ ...mail, headers: { 'Auto-Submitted': 'auto-generated' } });
    const accepted = new Set(sent.accepted.map(comparable));
    const reached = recipients.filter((recipient) => accepted.has(comparable(recipient)));
    const refused = recipients.filter((recipient) => !reached.includes(recipient));
    if (refused.length === 0) return undefined;
    const problem = `${url.host} ${refusedFor(refused, sent.rejectedErrors?.[0]?.responseCode)}`;
    return { problem, retryAfterMs: 0, reached };
  } finally {
    mailer.close();
  }
}

/** TLS begins at once on port 465, and after STARTTLS on the other usual ports. */
function portAdvice({ protocol, port }: URL): string {
  if (protocol === 'smtp:' && port === '465') return '; port 465 usually needs smtps://';
  return protocol === 'smtps:' && ['25', '587'].includes(port) ? `; port ${port} usually needs smtp://` : '';
}

/** Returns the same text for the same failure, without words of the server. */
function describeFailure(thrown: unknown, { address, recipients }: AlertChannel): string {
  const code = thrown instanceof NoAnswer ? thrown.failureCode : systemCodeOf(thrown);
  const {
    responseCode,
    command,
    message = '',
  } = thrown as { responseCode?: number; command?: string; message?: string };
  if (code === 'EAUTH') return `refused the login${withStatus(responseCode)}`;
  if (code === 'ETLS' && responseCode !== undefined) {
    if (responseCode < 500) return `cannot start TLS at the moment${withStatus(responseCode)}`;
    const choice = new URL(address).username === '' ? ', or add the channel again with --plain-text' : '';
    return `does not offer STARTTLS, so nothing was sent; use smtps:// or another port${choice}`;
  }
  if (command === 'RCPT TO') return refusedFor(recipients, responseCode);
  if (responseCode !== undefined) return `refused the mail${withStatus(responseCode)}`;
  const reason = ['ESOCKET', 'ETLS', ''].includes(code) ? message.slice(0, 200).trim() : code;
  return `cannot be reached: ${reason}${portAdvice(new URL(address))}`;
}

function createPartSender(certificateFolders: readonly string[]): SendMessage {
  return async (channel, message, stop) => {
    const { host } = new URL(channel.address);
    const abort = new AbortController();
    const end = () => abort.abort();
    const timeoutMs = channel.kind === 'mail' ? MAIL_TIMEOUT_MS : TIMEOUT_MS;
    const timer = setTimeout(end, timeoutMs);
    stop.addEventListener('abort', end);
    const late = new Promise<Refusal>((resolve) => {
      const problem = `${host} did not answer within ${timeoutMs / MS_PER_SECOND} s`;
      abort.signal.addEventListener('abort', () => resolve({ problem, retryAfterMs: 0 }));
    });
    if (stop.aborted) end();
    const sending =
      channel.kind === 'mail'
        ? sendMail(certificateFolders, channel, message, abort.signal)
        : sendRequest(certificateFolders, channel, message, abort.signal);
    const failed = (thrown: unknown) => ({
      problem: `${host} ${describeFailure(thrown, channel)}`,
      retryAfterMs: 0,
    });
    try {
      return await Promise.race([late, sending.catch(failed)]);
    } finally {
      end();
      clearTimeout(timer);
      stop.removeEventListener('abort', end);
    }
  };
}

/** Receivers are reached like registries: through the proxies of the environment, and with the same trusted roots. */
export function createSender(certificateFolders: readonly string[]): SendMessage {
  const sendPart = createPartSender(certificateFolders);
  return async (channel, message, stop) => {
    for (const [index, part] of partsOf(channel, message, Date.now()).entries()) {
      const refusal = await sendPart(channel, part, stop);
      if (refusal !== undefined) return index === 0 ? refusal : { ...refusal, acceptedNotices: index };
    }
    return undefined;
  };
}
