import type { CertificateChallenge, CertificateOrder } from '../../../../lib/domain/objects.ts';

/** An error of an authority (RFC 7807). */
export interface AuthorityProblem {
  readonly type?: string;
  readonly detail?: string;
  readonly subproblems?: readonly AuthorityProblem[];
}

/** An order as the authority describes it (RFC 8555, section 7.1.3). */
export interface AuthorityOrder {
  readonly status: string;
  readonly identifiers: readonly { readonly type: string; readonly value: string }[];
  readonly authorizations: readonly string[];
  readonly finalize: string;
  readonly certificate?: string;
  readonly error?: AuthorityProblem;
}

export interface AuthorityChallenge {
  readonly type: string;
  readonly url: string;
  readonly token: string;
  readonly status: string;
  readonly error?: AuthorityProblem;
}

/** The validation of one host name (RFC 8555, section 7.1.4). */
export interface Authorization {
  readonly identifier: { readonly value: string };
  readonly status: string;
  readonly challenges: readonly AuthorityChallenge[];
}

export type ChallengeType = 'http-01' | 'dns-01';

/** A challenge that the nodes or the DNS servers have to answer. */
export interface OpenChallenge {
  readonly host: string;
  readonly token: string;
}

export type OrderStep =
  /** Store the answers to the challenges, so that the nodes or DNS servers can serve them. */
  | { readonly kind: 'publish'; readonly challenges: readonly OpenChallenge[] }
  /**
   * Wait until all nodes or DNS servers return the stored answers, then let the authority check them. `failure` is why
   * an earlier check failed, if the authority allows another one (RFC 8555, section 8.2).
   */
  | { readonly kind: 'check'; readonly urls: readonly string[]; readonly failure?: string }
  | { readonly kind: 'finalize' }
  | { readonly kind: 'download'; readonly url: string }
  /** The authority is still working on the order. */
  | { readonly kind: 'wait' }
  | { readonly kind: 'fail'; readonly reason: string };

/** Returns the next step of an order, which another manager may have begun. */
export function nextOrderStep(
  order: AuthorityOrder,
  authorizations: readonly Authorization[],
  type: ChallengeType,
  stored: readonly CertificateChallenge[],
): OrderStep {
  switch (order.status) {
    case 'pending':
      return challengeStep(authorizations, type, stored);
    case 'ready':
      return { kind: 'finalize' };
    case 'processing':
      return { kind: 'wait' };
    case 'valid':
      if (order.certificate !== undefined) return { kind: 'download', url: order.certificate };
      return { kind: 'fail', reason: 'the authority has no certificate for the order' };
    default:
      return { kind: 'fail', reason: reasonOf(order, authorizations) };
  }
}

function challengeStep(
  authorizations: readonly Authorization[],
  type: ChallengeType,
  stored: readonly CertificateChallenge[],
): OrderStep {
  const open = authorizations.filter(({ status }) => status === 'pending');
  const challenges = open.flatMap(({ identifier, challenges: offered }) =>
    offered
      .filter((challenge) => challenge.type === type)
      .map((challenge) => ({ host: identifier.value, ...challenge })),
  );
  if (challenges.length < open.length) {
    return { kind: 'fail', reason: `the authority does not offer checks of type ${type}` };
  }
  const isStored = (token: string) => stored.some((challenge) => challenge.token === token);
  if (challenges.some(({ token }) => !isStored(token))) {
    return { kind: 'publish', challenges: challenges.map(({ host, token }) => ({ host, token })) };
  }
  const urls = challenges
    .filter(({ status, error }) => status === 'pending' || (status === 'processing' && error !== undefined))
    .map(({ url }) => url);
  if (urls.length === 0) return { kind: 'wait' };
  const failure = failedChecksOf(open);
  return { kind: 'check', urls, ...(failure !== '' && { failure }) };
}

const NO_REASON = 'the authority gave no reason';

export function describeProblem({ detail = '', subproblems = [] }: AuthorityProblem): string {
  const details = subproblems.flatMap((problem) => problem.detail ?? []);
  const text = [detail, ...details].filter((part) => part !== '').join('; ');
  return text.replace(/\s+/g, ' ').slice(0, 500) || NO_REASON;
}

function failedChecksOf(authorizations: readonly Authorization[]): string {
  return authorizations
    .flatMap(({ identifier, challenges }) =>
      challenges.flatMap(({ error }) =>
        error === undefined ? [] : `${identifier.value}: ${describeProblem(error)}`,
      ),
    )
    .join('; ');
}

function reasonOf({ error }: AuthorityOrder, authorizations: readonly Authorization[]): string {
  return failedChecksOf(authorizations) || (error === undefined ? NO_REASON : describeProblem(error));
}

/** Reports whether the order is for exactly these names, and still waits for its signing request. */
export function isOpenOrderFor(order: AuthorityOrder, names: readonly string[]): boolean {
  const ordered = order.identifiers.map(({ value }) => value).sort();
  return ['pending', 'ready'].includes(order.status) && ordered.join() === [...names].sort().join();
}

/** Returns the DNS records that an order needs, with their values. */
export function recordsOf({
  challenges = [],
}: CertificateOrder): readonly { record: string; answer: string }[] {
  return challenges.flatMap(({ record, answer }) => (record === undefined ? [] : [{ record, answer }]));
}
