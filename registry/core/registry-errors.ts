import { type ErrorCode, SkepError } from '../../lib/errors.ts';
import { MS_PER_SECOND } from '../../lib/text/units.ts';

export interface RefusedAnswer {
  readonly status: number;
  readonly body: Uint8Array;
  readonly retryAfterMs: number | null;
}

export interface RequestContext {
  /** The request: `get the manifest of library/web:1`. */
  readonly what: string;
  /** The host as users write it. */
  readonly registry: string;
  readonly hasLogin: boolean;
}

const MAX_QUOTED_LENGTH = 200;

function oneLine(text: string): string {
  // Keeps only printable characters, because the text is shown in a terminal.
  const line = text.replace(/[\p{Cc}\p{Cf}\s]+/gu, ' ').trim();
  return line.length > MAX_QUOTED_LENGTH ? `${line.slice(0, MAX_QUOTED_LENGTH)}…` : line;
}

function messageOfError(entry: unknown): string {
  if (typeof entry !== 'object' || entry === null) return '';
  const { code, message, detail } = entry as Record<string, unknown>;
  const [text = ''] = [message, code].filter((value) => typeof value === 'string' && value !== '');
  return typeof detail === 'string' && detail !== '' ? `${text}: ${detail}` : String(text);
}

/** Returns the messages of a registry's `errors` document, or of a token server. */
export function messageOf(body: Uint8Array): string {
  let document: unknown;
  try {
    document = JSON.parse(new TextDecoder().decode(body));
  } catch {
    return '';
  }
  if (typeof document !== 'object' || document === null) return '';
  const {
    errors,
    details,
    message,
    error,
    error_description: description,
  } = document as Record<string, unknown>;
  const listed = Array.isArray(errors) ? errors.map(messageOfError).filter((text) => text !== '') : [];
  if (listed.length > 0) return oneLine(listed.slice(0, 3).join('; '));
  const single = [description, details, message, error].find(
    (text) => typeof text === 'string' && text !== '',
  );
  return typeof single === 'string' ? oneLine(single) : '';
}

function codeOf(status: number): ErrorCode {
  if (status === 401) return 'UNAUTHENTICATED';
  if (status === 403) return 'PERMISSION_DENIED';
  if (status === 404) return 'NOT_FOUND';
  if (status === 429 || status === 413) return 'RESOURCE_EXHAUSTED';
  return status >= 500 || status === 408 ? 'UNAVAILABLE' : 'FAILED_PRECONDITION';
}

function helpOf({ status, retryAfterMs }: RefusedAnswer, { registry, hasLogin }: RequestContext): string {
  const wait = retryAfterMs === null ? '' : ` in ${Math.ceil(retryAfterMs / MS_PER_SECOND)} s`;
  if (status === 401) {
    return hasLogin
      ? `the login may be wrong or have no access; log in again with "skep login ${registry}"`
      : `the repository may not exist, or it needs a login; log in with "skep login ${registry}"`;
  }
  if (status === 403) return hasLogin ? 'log in as a user who has access' : `try "skep login ${registry}"`;
  if (status === 404) return 'check the name and the tag';
  if (status === 429) return `the registry has a rate limit; try again${wait === '' ? ' later' : wait}`;
  return status >= 500 ? `try again${wait === '' ? ' later' : wait}` : '';
}

/** Describes an error answer in one line: the request, the registry, its message, and what would help. */
export function errorOfAnswer(answer: RefusedAnswer, context: RequestContext): SkepError {
  const message = messageOf(answer.body);
  const reason =
    message === '' ? `answered with status ${answer.status}` : `says "${message}" (${answer.status})`;
  return new SkepError(
    codeOf(answer.status),
    `cannot ${context.what}: registry ${context.registry} ${reason}`,
    { help: helpOf(answer, context) },
  );
}

const NO_RESPONSE_CODES = ['ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH', 'UND_ERR_CONNECT_TIMEOUT'];

/** Returns a message and a hint for a common connection failure; undefined for any other failure. */
function describeCommonFailure(
  registry: string,
  failureCode: string,
): readonly [message: string, help: string] | undefined {
  if (failureCode === 'ECONNREFUSED')
    return [
      `registry ${registry} refused the connection`,
      'check that it is running and reachable from this node',
    ];
  if (failureCode === 'ENOTFOUND' || failureCode === 'EAI_AGAIN')
    return [`registry ${registry} was not found`, 'check the name and the DNS settings of this node'];
  if (failureCode === 'ETIMEOUT')
    return [
      `registry ${registry} was not found: no name server answered`,
      'check the DNS settings of this node',
    ];
  if (NO_RESPONSE_CODES.includes(failureCode))
    return [`registry ${registry} did not answer`, 'check that it is running and reachable from this node'];
  return undefined;
}

/** Describes a connection failure. `failureCode` comes from the system or the HTTP client. */
export function errorOfFailure(
  failure: Error,
  failureCode: string,
  { registry, what }: RequestContext,
): SkepError {
  const plain = describeCommonFailure(registry, failureCode);
  if (plain !== undefined) return new SkepError('UNAVAILABLE', plain[0], { help: plain[1] });
  let help = 'check that it is running and reachable from this node';
  if (/^(ERR_TLS|CERT_|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO_)/.test(failureCode)) {
    help = `save the certificate of its CA as /etc/skep/certs.d/${registry}/ca.crt`;
  } else if (failureCode === 'EPROTO' || failureCode.startsWith('ERR_SSL')) {
    help = `if it uses plain HTTP, start skepd with --insecure-registry ${registry}`;
  }
  return new SkepError('UNAVAILABLE', `cannot reach registry ${registry} to ${what}`, {
    help,
    cause: new Error(oneLine(failure.message === '' ? failureCode : failure.message)),
  });
}
