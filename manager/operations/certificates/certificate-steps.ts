import { X509Certificate as ParsedCertificate } from 'node:crypto';
import type { Cluster, SiteCertificate } from '../../../lib/domain/objects.ts';
import { describeError, tryOr } from '../../../lib/errors.ts';
import type { Random } from '../../../lib/seams.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import { certifyNewKey } from '../../ca/sign-certificate.ts';
import { getRenewalInfo } from '../../ca/sites/acme-client.ts';
import {
  askAgainInMs,
  type CertificateStep,
  type Issued,
  nextStep,
  rankOf,
  renewalIn,
  withClusterSignature,
} from '../../ca/sites/core/certificate-step.ts';
import { renewalIdOf, validityOf } from '../../ca/sites/issued-certificate.ts';
import { beginOrder, type OrderOptions, removeRecords, runOrder } from '../../ca/sites/run-order.ts';
import { SERVER_AUTHENTICATION } from '../../ca/x509.ts';
import { isSuspended, recoveryOf } from '../../rules/swarm/recovery.ts';
import { hasWebServer } from '../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import { startRunner } from '../runner.ts';

/** The validity of certificates that the cluster signs. Clients refuse much longer ones. */
const CLUSTER_SIGNED_EXPIRY_MS = 90 * DAY_MS;
/** The length limit of a common name (RFC 5280, appendix A). */
const MAX_COMMON_NAME_LENGTH = 64;
/** The maximum number of certificates processed at once, because authorities limit the requests of an account. */
const MAX_STEPS_AT_ONCE = 8;
const RETRY_MS = 5_000;
/** The delay before a request for a certificate's renewal time is repeated after an error. */
const RENEWAL_INFO_RETRY_MS = 3_600_000;

export type CertificateLoopOptions = Omit<OrderOptions, 'signal'>;

/** What this leader remembers of its last request for the renewal time of a certificate. */
interface RenewalQuestion {
  readonly chainPem: string;
  readonly renewalId: string;
  readonly againAtMs: number;
}

interface StepContext extends OrderOptions {
  /** By certificate ID. */
  readonly asked: Map<string, RenewalQuestion>;
}

/**
 * Runs on the leader: signs the certificates of web sites with the root of the cluster, and orders
 * certificates at authorities such as Let's Encrypt. Each step depends only on stored objects, so that the
 * next leader can continue.
 */
export function startCertificateLoop(options: CertificateLoopOptions): () => void {
  const asked = new Map<string, RenewalQuestion>();
  return startRunner(options, {
    failure: 'A step for a certificate failed; retrying.',
    kinds: ['certificate', 'cluster', 'node'],
    limit: MAX_STEPS_AT_ONCE,
    retryMs: RETRY_MS,
    pending(view, nowMs) {
      for (const id of asked.keys()) if (!view.certificates.has(id)) asked.delete(id);
      const jobs = [...view.certificates.values()].map((certificate) => {
        const step = stepOf({ clock: options.clock, asked }, certificate, view);
        return {
          id: certificate.id,
          rank: rankOf(certificate, step, nowMs),
          ...(step.kind === 'wait' ? { dueAtMs: step.untilMs } : {}),
          fields: { name: certificate.names[0] ?? '' },
          run: (signal: AbortSignal) => takeStep({ ...options, signal, asked }, certificate, step),
        };
      });
      return jobs.sort((left, right) => left.rank - right.rank);
    },
  }).close;
}

function lastQuestion({ asked }: Pick<StepContext, 'asked'>, { id, chainPem }: SiteCertificate) {
  const question = asked.get(id);
  return question?.chainPem === chainPem ? question : undefined;
}

function stepOf(
  context: Pick<StepContext, 'clock' | 'asked'>,
  certificate: SiteCertificate,
  view: StoreView,
): CertificateStep {
  return nextStep(certificate, requireCluster(view), {
    nowMs: context.clock.nowMs(),
    askAtMs: lastQuestion(context, certificate)?.againAtMs ?? 0,
    hasWebServer: hasWebServer(view),
    isSuspended: recoveryOf(view).rehearsal?.isWhole === true || isSuspended(view, certificate.id),
  });
}

async function takeStep(
  context: StepContext,
  certificate: SiteCertificate,
  step: CertificateStep,
): Promise<void> {
  const { store } = context;
  switch (step.kind) {
    case 'sign':
      return signCertificate(context, certificate);
    case 'order': {
      await beginOrder(context, certificate, step.server);
      const updated = store.view().certificates.get(certificate.id);
      return updated === undefined ? undefined : runOrder(context, updated, true);
    }
    case 'continue':
      return runOrder(context, certificate, false);
    case 'abandon':
      return abandonOrder(context, certificate);
    case 'ask':
      return askAboutRenewal(context, certificate);
    case 'wait':
  }
}

/** Signs with the root of the cluster, if that is still the next step. */
async function signCertificate(context: StepContext, certificate: SiteCertificate): Promise<void> {
  const { store, clock, random } = context;
  const { rootAuthority } = requireCluster(store.view());
  const issued = await signForSites(rootAuthority, certificate.names, { nowMs: clock.nowMs(), random });
  await store.update((view) => {
    const current = view.certificates.get(certificate.id);
    const cluster = requireCluster(view);
    if (current === undefined || cluster.rootAuthority !== rootAuthority) return [];
    if (stepOf(context, current, view).kind !== 'sign') return [];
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
async function abandonOrder(context: StepContext, { id, order }: SiteCertificate): Promise<void> {
  const { store } = context;
  if (order === undefined) return;
  await removeRecords(context, { order, acme: store.view().cluster?.spec.acme });
  await store.update((view) => {
    const current = view.certificates.get(id);
    if (current?.order?.startedAtMs !== order.startedAtMs) return [];
    const { order: _, ...rest } = current;
    return [{ kind: 'put', object: rest }];
  });
}

/** Stores when the authority wants a certificate to be renewed. */
async function askAboutRenewal(context: StepContext, certificate: SiteCertificate): Promise<void> {
  const { store, clock, random, ask, signal, asked, log } = context;
  const { id, chainPem, server = '' } = certificate;
  const renewalId = lastQuestion(context, certificate)?.renewalId ?? tryOr(() => renewalIdOf(chainPem), '');
  const askAgainIn = (delayMs: number) =>
    asked.set(id, { chainPem, renewalId, againAtMs: clock.nowMs() + delayMs });
  try {
    const answer = await getRenewalInfo({ server, ask, nowMs: clock.nowMs, signal }, renewalId);
    askAgainIn(askAgainInMs(answer?.retryAfterMs ?? 0));
    if (answer === undefined) return;
    const { start, end } = answer.body.suggestedWindow;
    const window = { startMs: Date.parse(start), endMs: Date.parse(end) };
    if (!(window.startMs <= window.endMs)) return;
    const fraction = random.fraction();
    await store.update((view) => {
      const current = view.certificates.get(id);
      // The certificate was replaced during the request, or a user asked for its renewal.
      if (current?.chainPem !== chainPem || current.renewAtMs !== certificate.renewAtMs) return [];
      const renewAtMs = renewalIn(current, window, fraction);
      return renewAtMs === current.renewAtMs ? [] : [{ kind: 'put', object: { ...current, renewAtMs } }];
    });
  } catch (thrown) {
    if (signal.aborted) throw thrown;
    askAgainIn(RENEWAL_INFO_RETRY_MS);
    log('info', 'Cannot get the renewal time of a certificate.', { server, reason: describeError(thrown) });
  }
}
