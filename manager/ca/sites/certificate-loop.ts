import { X509Certificate as ParsedCertificate } from 'node:crypto';
import type { Cluster, SiteCertificate } from '../../../lib/domain/objects.ts';
import { describeError, hasCode } from '../../../lib/errors.ts';
import type { Random } from '../../../lib/seams.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import { createDelayedRun } from '../../../lib/time/timing.ts';
import { pause } from '../../../platform/system-clock.ts';
import { hasWebServer } from '../../store/core/manager-formats.ts';
import { mayAffect, requireCluster, type StoreView } from '../../store/store.ts';
import { certifyNewKey } from '../sign-certificate.ts';
import { SERVER_AUTHENTICATION } from '../x509.ts';
import { openAccount } from './authority-account.ts';
import {
  type CertificateStep,
  type Issued,
  nextStep,
  renewalIn,
  withClusterSignature,
} from './core/certificate-step.ts';
import { renewalIdOf, validityOf } from './issued-certificate.ts';
import { beginOrder, type OrderOptions, removeRecords, runOrder } from './run-order.ts';

/** The validity of certificates that the cluster signs. Clients refuse much longer ones. */
const CLUSTER_SIGNED_EXPIRY_MS = 90 * DAY_MS;
/** The length limit of a common name (RFC 5280, appendix A). */
const MAX_COMMON_NAME_LENGTH = 64;
/** The maximum number of certificates processed at once, because authorities limit the requests of an account. */
const MAX_STEPS_AT_ONCE = 8;
const RETRY_MS = 5_000;
/** The maximum time between checks, because timers have a limit and clocks can be corrected. */
const CHECK_EVERY_MS = 3_600_000;
/** The interval between requests for a certificate's renewal time, unless the authority asks for a longer one. */
const RENEWAL_INFO_EVERY_MS = 12 * 3_600_000;
/** The delay before such a request is repeated after an error. */
const RENEWAL_INFO_RETRY_MS = 3_600_000;

export type CertificateLoopOptions = Omit<OrderOptions, 'signal'>;

interface Runner extends OrderOptions {
  /** When the authority may next be asked when to renew a certificate, by certificate ID. */
  readonly askAtMs: Map<string, number>;
}

/**
 * Runs on the leader: signs the certificates of web sites with the root of the cluster, and orders
 * certificates at authorities such as Let's Encrypt. Each step depends only on stored objects, so that the
 * next leader can continue.
 */
export function startCertificateLoop(options: CertificateLoopOptions): () => void {
  const { store, clock, log } = options;
  const abort = new AbortController();
  const runner: Runner = { ...options, signal: abort.signal, askAtMs: new Map() };
  const busy = new Set<string>();
  const next = createDelayedRun(clock, () => check());

  const begin = (certificate: SiteCertificate, step: CertificateStep): void => {
    const { id } = certificate;
    busy.add(id);
    takeStep(runner, certificate, step)
      .catch((thrown: unknown) => {
        if (abort.signal.aborted || hasCode(thrown, 'CANCELLED')) return;
        const [name = ''] = certificate.names;
        log('warn', 'A step for a certificate failed; retrying.', { name, error: describeError(thrown) });
        return pause(clock, RETRY_MS, abort.signal);
      })
      .finally(() => {
        busy.delete(id);
        next.in(0);
      });
  };
  const check = (): void => {
    let untilMs = clock.nowMs() + CHECK_EVERY_MS;
    for (const certificate of store.view().certificates.values()) {
      if (busy.has(certificate.id)) continue;
      const step = stepOf(runner, certificate, store.view());
      if (step.kind === 'wait') untilMs = Math.min(untilMs, step.untilMs);
      else if (busy.size < MAX_STEPS_AT_ONCE) begin(certificate, step);
    }
    next.in(untilMs - clock.nowMs());
  };
  const unwatch = store.watch((changes) => {
    const kinds = ['certificate', 'cluster', 'node'] as const;
    if (kinds.some((kind) => mayAffect(changes, kind))) next.in(0);
  });
  next.in(0);
  return () => {
    unwatch();
    next.close();
    abort.abort();
  };
}

function stepOf({ clock, askAtMs }: Runner, certificate: SiteCertificate, view: StoreView): CertificateStep {
  return nextStep(certificate, requireCluster(view), {
    nowMs: clock.nowMs(),
    askAtMs: askAtMs.get(certificate.id) ?? 0,
    hasWebServer: hasWebServer(view),
  });
}

async function takeStep(runner: Runner, certificate: SiteCertificate, step: CertificateStep): Promise<void> {
  const { store } = runner;
  switch (step.kind) {
    case 'sign':
      return signCertificate(runner, certificate);
    case 'order': {
      await beginOrder(runner, certificate, step.server);
      const updated = store.view().certificates.get(certificate.id);
      return updated === undefined ? undefined : runOrder(runner, updated, true);
    }
    case 'continue':
      return runOrder(runner, certificate, false);
    case 'abandon':
      return abandonOrder(runner, certificate);
    case 'ask':
      return askAboutRenewal(runner, certificate);
    case 'wait':
  }
}

/** Signs with the root of the cluster, if that is still the next step. */
async function signCertificate(runner: Runner, certificate: SiteCertificate): Promise<void> {
  const { store, clock, random } = runner;
  const { rootAuthority } = requireCluster(store.view());
  const issued = await signForSites(rootAuthority, certificate.names, { nowMs: clock.nowMs(), random });
  await store.update((view) => {
    const current = view.certificates.get(certificate.id);
    const cluster = requireCluster(view);
    if (current === undefined || cluster.rootAuthority !== rootAuthority) return [];
    if (stepOf(runner, current, view).kind !== 'sign') return [];
    return [{ kind: 'put', object: withClusterSignature(current, issued, clock.nowMs()) }];
  });
}

/** Signs a certificate for web sites. The certificate expires no later than the root, which is part of its chain. */
async function signForSites(
  authority: Cluster['rootAuthority'],
  names: readonly string[],
  { nowMs, random }: { readonly nowMs: number; readonly random: Random },
): Promise<Issued> {
  const root = new ParsedCertificate(authority.certificatePem);
  const [name = ''] = names;
  const { certificatePem, keyPem } = await certifyNewKey({
    authority,
    nowMs,
    random,
    hosts: names,
    subject: [{ CN: [name.length > MAX_COMMON_NAME_LENGTH ? 'web site' : name] }],
    usages: [SERVER_AUTHENTICATION],
    expiryMs: Math.min(CLUSTER_SIGNED_EXPIRY_MS, validityOf(root).notAfterMs - nowMs),
  });
  return {
    chainPem: `${certificatePem}${authority.certificatePem}`,
    keyPem,
    ...validityOf(new ParsedCertificate(certificatePem)),
  };
}

/** Removes an order that is no longer needed. */
async function abandonOrder(runner: Runner, { id, order }: SiteCertificate): Promise<void> {
  const { store } = runner;
  if (order === undefined) return;
  await removeRecords(runner, { order, acme: store.view().cluster?.spec.acme });
  await store.update((view) => {
    const current = view.certificates.get(id);
    if (current?.order?.startedAtMs !== order.startedAtMs) return [];
    const { order: _, ...rest } = current;
    return [{ kind: 'put', object: rest }];
  });
}

/** Stores when the authority wants a certificate to be renewed. */
async function askAboutRenewal(
  runner: Runner,
  { id, chainPem, server = '' }: SiteCertificate,
): Promise<void> {
  const { store, clock, random, ask, signal, askAtMs, log } = runner;
  const { acme } = requireCluster(store.view()).spec;
  askAtMs.set(id, clock.nowMs() + RENEWAL_INFO_RETRY_MS);
  if (acme === undefined) return;
  try {
    const client = await openAccount({ store, acme, server, ask, nowMs: clock.nowMs, signal });
    const answer = await client.renewalInfo(renewalIdOf(chainPem));
    const delayMs = Math.min(DAY_MS, Math.max(RENEWAL_INFO_EVERY_MS, answer?.retryAfterMs ?? 0));
    askAtMs.set(id, clock.nowMs() + delayMs);
    if (answer === undefined) return;
    const { start, end } = answer.body.suggestedWindow;
    const window = { startMs: Date.parse(start), endMs: Date.parse(end) };
    if (!(window.startMs <= window.endMs)) return;
    const fraction = random.fraction();
    await store.update((view) => {
      const current = view.certificates.get(id);
      // The certificate was replaced during the request.
      if (current?.chainPem !== chainPem) return [];
      const renewAtMs = renewalIn(current, window, fraction);
      return renewAtMs === current.renewAtMs ? [] : [{ kind: 'put', object: { ...current, renewAtMs } }];
    });
  } catch (thrown) {
    if (signal.aborted) throw thrown;
    log('info', 'Cannot get the renewal time of a certificate.', { server, reason: describeError(thrown) });
  }
}
