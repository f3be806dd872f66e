import { createHash } from 'node:crypto';
import type {
  AcmeSpec,
  CertificateChallenge,
  CertificateOrder,
  SiteCertificate,
} from '../../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../../lib/errors.ts';
import type { Seams } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { Store, StoreView } from '../../store/store.ts';
import { storeResult } from '../../store/store-result.ts';
import { type AcmeClient, type AskAuthority, AuthorityRefusal } from './acme-client.ts';
import { forgetAccount, newKeyPem, openAccount } from './authority-account.ts';
import { type Issued, withIssued } from './core/certificate-step.ts';
import { type OrderFailure, unfinishedAt, withFailure } from './core/next-attempt.ts';
import {
  type Authorization,
  isOpenOrderFor,
  nextOrderStep,
  type OpenChallenge,
  type OrderStep,
  recordsOf,
} from './core/order-step.ts';
import type { ChangeRecord } from './dns-provider.ts';
import { InvalidOrder, renewalIdOf, requireIssued, signingRequestFor } from './issued-certificate.ts';

/** An attempt that takes longer has failed. */
const ORDER_TIMEOUT_MS = 30 * 60_000;
/** How long requests are repeated while the authority does not respond. */
const RETRY_TIMEOUT_MS = 2 * 60_000;
/** How long to wait until all nodes can answer a challenge. A slower node is probably down, so it is ignored. */
const CONFIRM_TIMEOUT_MS = 60_000;
const CHECK_AGAIN_MS = 100;
const POLL_MS = 500;
const MAX_POLL_MS = 60_000;
/** The pause between two looks at an order is this part of the time for which nothing has happened. */
const POLL_PART_OF_WAIT = 1 / 4;
/** The pause before a failed check is repeated, if the authority allows that, and the checks of one attempt. */
const RECHECK_AFTER_MS = 20_000;
const MAX_CHECKS = 4;
const UNKNOWN_ACCOUNT = 'urn:ietf:params:acme:error:accountDoesNotExist';

export interface OrderOptions extends Seams {
  readonly store: Store;
  readonly ask: AskAuthority;
  readonly changeRecord: ChangeRecord;
  /** Reports whether all nodes can answer a challenge. */
  readonly isAnswered: (token: string) => boolean;
  readonly signal: AbortSignal;
}

/** An order (RFC 8555) while this manager works on it. */
interface OrderRun extends OrderOptions {
  readonly id: string;
  readonly startedAtMs: number;
  /** When this attempt fails. */
  readonly untilMs: number;
  /** True until the first request to the authority about this order. */
  isNew: boolean;
  /** When the authority was asked to check a challenge, by its URL. */
  readonly checksAtMs: Map<string, readonly number[]>;
  /** The values of DNS records that were created. */
  readonly records: Set<string>;
}

interface StoredOrder {
  readonly certificate: SiteCertificate;
  readonly order: CertificateOrder;
  readonly acme: AcmeSpec;
}

/** Throws CANCELLED if the order is no longer needed. */
function requireOrder({ certificates, cluster }: StoreView, { id, startedAtMs }: OrderRun): StoredOrder {
  const certificate = certificates.get(id);
  const acme = cluster?.spec.acme;
  if (certificate?.order?.startedAtMs === startedAtMs && acme !== undefined) {
    return { certificate, order: certificate.order, acme };
  }
  throw new SkepError('CANCELLED', 'the order is no longer needed');
}

const currentOrder = (run: OrderRun): StoredOrder => requireOrder(run.store.view(), run);

async function updateCertificate(
  run: OrderRun,
  next: (stored: StoredOrder) => SiteCertificate,
): Promise<void> {
  await storeResult(run, (view) => [{ kind: 'put', object: next(requireOrder(view, run)) }]);
}

const updateOrder = (run: OrderRun, changes: Partial<CertificateOrder>): Promise<void> =>
  updateCertificate(run, ({ certificate, order }) => ({ ...certificate, order: { ...order, ...changes } }));

/** Stores the unfinished order or a new one with its key, before the first request to the authority. */
export async function beginOrder(
  { store, clock }: Pick<OrderOptions, 'store' | 'clock'>,
  certificate: SiteCertificate,
  server: string,
): Promise<void> {
  const { id } = certificate;
  const order: CertificateOrder = unfinishedAt(certificate, server) ?? {
    server,
    url: '',
    startedAtMs: clock.nowMs(),
    keyPem: await newKeyPem(),
  };
  await store.update((view) => {
    const current = view.certificates.get(id);
    return current === undefined || current.order !== undefined
      ? []
      : [{ kind: 'put', object: { ...current, order } }];
  });
}

/**
 * Completes the stored order, which an earlier leader may have begun, and stores the certificate or the failure. `isNew`
 * is true when the authority cannot know the order yet.
 */
export async function runOrder(
  options: OrderOptions,
  { id, order }: SiteCertificate,
  isNew: boolean,
): Promise<void> {
  if (order === undefined) return;
  const { log, clock, random, signal } = options;
  const { startedAtMs, server } = order;
  const run: OrderRun = {
    ...options,
    id,
    startedAtMs,
    untilMs: clock.nowMs() + ORDER_TIMEOUT_MS,
    isNew,
    checksAtMs: new Map(),
    records: new Set(),
  };
  const [name = ''] = currentOrder(run).certificate.names;
  try {
    const issued = await retryWhileUnavailable(run, () => completeOrder(run));
    await removeRecords(run, currentOrder(run));
    await updateCertificate(run, ({ certificate, acme }) =>
      withIssued(certificate, issued, acme, clock.nowMs()),
    );
    log('info', 'An authority signed a certificate.', { name, server });
  } catch (thrown) {
    if (signal.aborted || hasCode(thrown, 'CANCELLED')) throw thrown;
    const failure = failureOf(thrown);
    await removeRecords(run, currentOrder(run));
    const fraction = random.fraction();
    await updateCertificate(run, ({ certificate, acme }) =>
      withFailure(certificate, failure, { acme, nowMs: clock.nowMs(), fraction }),
    );
    log('warn', 'An order of a certificate failed.', { name, server, reason: failure.message });
  }
}

function failureOf(thrown: unknown): OrderFailure {
  const { retryAfterMs = 0, isFinal = thrown instanceof InvalidOrder } =
    thrown instanceof AuthorityRefusal ? thrown : {};
  return { message: describeError(thrown), retryAfterMs, isFinal };
}

/** Repeats the work while the authority does not respond or does not know the account, for a limited time. */
async function retryWhileUnavailable<Result>(run: OrderRun, work: () => Promise<Result>): Promise<Result> {
  const { clock, signal, store } = run;
  const untilMs = clock.nowMs() + RETRY_TIMEOUT_MS;
  for (let pauseMs = POLL_MS; ; pauseMs *= 2) {
    try {
      return await work();
    } catch (thrown) {
      const { type = '', retryAfterMs = 0 } = thrown instanceof AuthorityRefusal ? thrown : {};
      const waitMs = Math.max(pauseMs, retryAfterMs);
      if (signal.aborted || clock.nowMs() + waitMs >= untilMs) throw thrown;
      if (type === UNKNOWN_ACCOUNT) {
        await forgetAccount(store, currentOrder(run).order.server);
        await updateOrder(run, { url: '' });
      } else if (!hasCode(thrown, 'UNAVAILABLE')) throw thrown;
      await pause(clock, waitMs, signal);
    }
  }
}

/** Returns the URL of the order at the authority, which may know it from an earlier attempt. */
async function orderUrl(run: OrderRun, client: AcmeClient): Promise<string> {
  const { certificate, order } = currentOrder(run);
  if (order.url !== '') return order.url;
  const { names, server, chainPem } = certificate;
  const existingUrl = run.isNew ? undefined : await findOpenOrder(client, names);
  run.isNew = false;
  const replaces = server === order.server ? renewalIdOf(chainPem) : '';
  const url = existingUrl ?? (await createOrder(client, names, replaces));
  await updateOrder(run, { url });
  return url;
}

/** The list of orders only saves an order, so it does not matter if the authority refuses to show it. */
async function findOpenOrder(client: AcmeClient, names: readonly string[]): Promise<string | undefined> {
  try {
    return await client.findOrder((candidate) => isOpenOrderFor(candidate, names));
  } catch (thrown) {
    if (thrown instanceof AuthorityRefusal && thrown.isFinal) return undefined;
    throw thrown;
  }
}

/**
 * Creates an order, as a replacement if possible. An authority refuses that if another order already replaces the
 * certificate (RFC 9773, section 5), if another account ordered the certificate, or if it cannot find it.
 */
async function createOrder(client: AcmeClient, names: readonly string[], replaces: string): Promise<string> {
  try {
    return await client.newOrder(names, replaces);
  } catch (refusal) {
    if (replaces === '' || !(refusal instanceof AuthorityRefusal) || refusal.isLimit) throw refusal;
    return client.newOrder(names, '').catch((thrown: unknown) => {
      // A limit for ordinary orders must not delay a replacement that can succeed soon.
      throw refusal.isFinal ? thrown : refusal;
    });
  }
}

/** Takes all steps of the order until the authority has signed the certificate. */
async function completeOrder(run: OrderRun): Promise<Issued> {
  const { store, clock, ask, signal } = run;
  const { acme, order: storedOrder } = currentOrder(run);
  const { server, keyPem } = storedOrder;
  const client = await openAccount({ store, acme, server, ask, nowMs: clock.nowMs, signal });
  const url = await orderUrl(run, client);
  const type = acme.dnsProvider === undefined ? 'http-01' : 'dns-01';
  let actedAtMs = clock.nowMs();
  while (clock.nowMs() < run.untilMs) {
    const { body, retryAfterMs } = await client.order(url);
    const isChecked = body.status === 'ready' || body.status === 'processing' || body.status === 'valid';
    const authorizations: Authorization[] = [];
    for (const authorizationUrl of isChecked ? [] : body.authorizations)
      authorizations.push(await client.authorization(authorizationUrl));
    const { certificate, order } = currentOrder(run);
    const step = nextOrderStep(body, authorizations, type, order.challenges ?? []);
    if (step.kind === 'fail') throw new InvalidOrder(step.reason);
    if (step.kind === 'download')
      return requireIssued(await client.download(step.url), keyPem, clock.nowMs());
    if (step.kind === 'publish') {
      await updateOrder(run, {
        challenges: step.challenges.map((challenge) => answerChallenge(challenge, client, type === 'dns-01')),
      });
      continue;
    }
    if (step.kind === 'check' && (await requestChecks(run, client, step))) actedAtMs = clock.nowMs();
    if (step.kind === 'finalize') {
      const signingRequest = await signingRequestFor(certificate.names, keyPem);
      const isReady = async () => (await client.order(url)).body.status === 'ready';
      await requestOnce(() => client.finalize(body.finalize, signingRequest), isReady);
      actedAtMs = clock.nowMs();
    }
    const pollMs = Math.max(POLL_MS, retryAfterMs, (clock.nowMs() - actedAtMs) * POLL_PART_OF_WAIT);
    await pause(clock, Math.min(pollMs, MAX_POLL_MS), signal);
    if (signal.aborted) throw new SkepError('CANCELLED', 'this manager is no longer the leader');
  }
  throw new SkepError('DEADLINE_EXCEEDED', `${new URL(server).host} did not finish the order in time`);
}

/**
 * Sends a request that the authority accepts only once. A refusal is not an error if the authority no longer expects
 * the request, because then an earlier leader has already sent it.
 */
async function requestOnce(
  send: () => Promise<void>,
  isStillExpected: () => Promise<boolean>,
): Promise<void> {
  try {
    await send();
  } catch (thrown) {
    if (!(thrown instanceof AuthorityRefusal) || (await isStillExpected())) throw thrown;
  }
}

function answerChallenge(
  { host, token }: OpenChallenge,
  client: AcmeClient,
  isInDns: boolean,
): CertificateChallenge {
  const answer = client.keyAuthorization(token);
  if (!isInDns) return { token, answer };
  const digest = createHash('sha256').update(answer).digest('base64url');
  return { token, answer: digest, record: `_acme-challenge.${host}` };
}

/**
 * Lets the authority check the challenges once all nodes or DNS servers return the answers, and again some time after a
 * check has failed. Returns false if nothing was due.
 */
async function requestChecks(
  run: OrderRun,
  client: AcmeClient,
  { urls, failure }: Extract<OrderStep, { kind: 'check' }>,
): Promise<boolean> {
  const { clock, checksAtMs } = run;
  const checksOf = (url: string) => checksAtMs.get(url) ?? [];
  const open = urls.filter((url) => {
    const lastMs = checksOf(url).at(-1);
    return lastMs === undefined || (failure !== undefined && clock.nowMs() >= lastMs + RECHECK_AFTER_MS);
  });
  if (open.length === 0) return false;
  if (failure !== undefined && open.some((url) => checksOf(url).length >= MAX_CHECKS)) {
    throw new InvalidOrder(failure);
  }
  const { order, acme } = currentOrder(run);
  if (acme.dnsProvider === undefined) await waitUntilAnswered(run, order);
  else await createRecords(run, acme.dnsProvider, order);
  for (const url of open) {
    await requestOnce(
      () => client.check(url),
      async () => (await client.challenge(url)).status === 'pending',
    );
    checksAtMs.set(url, [...checksOf(url), clock.nowMs()]);
  }
  return true;
}

async function waitUntilAnswered(
  { clock, isAnswered, signal, log }: OrderRun,
  { challenges = [] }: CertificateOrder,
): Promise<void> {
  const untilMs = clock.nowMs() + CONFIRM_TIMEOUT_MS;
  while (!challenges.every(({ token }) => isAnswered(token))) {
    if (signal.aborted) return;
    if (clock.nowMs() >= untilMs) {
      log('warn', 'Some nodes did not confirm the answer for an authority in time.');
      return;
    }
    await pause(clock, CHECK_AGAIN_MS, signal);
  }
}

async function createRecords(run: OrderRun, provider: string, order: CertificateOrder): Promise<void> {
  for (const { record, answer: value } of recordsOf(order)) {
    if (run.records.has(value)) continue;
    await run.changeRecord(provider, { operation: 'set', record, value });
    run.records.add(value);
  }
}

/** Removes the DNS records of an order. Errors are only logged, because a leftover record does no harm. */
export async function removeRecords(
  { changeRecord, log }: Pick<OrderOptions, 'changeRecord' | 'log'>,
  { order, acme }: { readonly order: CertificateOrder; readonly acme: AcmeSpec | undefined },
): Promise<void> {
  if (acme?.dnsProvider === undefined) return;
  for (const { record, answer: value } of recordsOf(order)) {
    await changeRecord(acme.dnsProvider, { operation: 'remove', record, value }).catch((thrown: unknown) => {
      log('warn', 'A DNS record was not removed.', { record, reason: describeError(thrown) });
    });
  }
}
