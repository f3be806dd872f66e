import { ERROR_CODES, type ErrorCode, SkepError } from '../lib/errors.ts';
import { detailToError, errorToDetail } from './error-detail.ts';
import { errorDetailCodec } from './messages.ts';

/** The trailer with the complete error, in addition to the gRPC status. */
export const ERROR_HEADER = 'skep-error-bin';

export const STATUS_OF_CODE: Readonly<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 3,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  CONFLICT: 10,
  FAILED_PRECONDITION: 9,
  PERMISSION_DENIED: 7,
  UNAUTHENTICATED: 16,
  UNAVAILABLE: 14,
  NOT_LEADER: 14,
  DEADLINE_EXCEEDED: 4,
  RESOURCE_EXHAUSTED: 8,
  CANCELLED: 1,
  UNIMPLEMENTED: 12,
  DATA_LOSS: 15,
  INTERNAL: 13,
};

/** Encodes an error as the value of the ERROR_HEADER trailer. */
export function encodeError(error: SkepError): Uint8Array {
  return errorDetailCodec.encode(errorToDetail(error));
}

export interface ReceivedStatus {
  readonly code?: number;
  readonly details?: string;
  readonly metadata?: { get(name: string): readonly unknown[] };
}

export function codeOfStatus(code: number | undefined): ErrorCode {
  return ERROR_CODES.find((candidate) => STATUS_OF_CODE[candidate] === code) ?? 'INTERNAL';
}

/** The message of the gRPC server for an unknown method, whose name is the last part of the path. */
const UNKNOWN_METHOD = /does not implement the method \S*\/(\w+)/;

export class ConnectionError extends SkepError {
  /** False when the call certainly did not reach the other side; otherwise it may have been executed. */
  readonly wasSent: boolean;

  constructor(message: string, wasSent: boolean) {
    super('UNAVAILABLE', message);
    this.wasSent = wasSent;
  }
}

/** The error of a connection to a server whose certificate has an untrusted root. */
export const UNKNOWN_ROOT = 'its certificate has a root that this node does not trust';

/** Returns the other side's error, or one about the connection to `address`. */
export function statusToError(thrown: unknown, address: string, wasSent = true): SkepError {
  if (thrown instanceof SkepError) return thrown;
  const received = thrown as ReceivedStatus;
  const header = received.metadata?.get(ERROR_HEADER)[0];
  if (Buffer.isBuffer(header)) return detailToError(errorDetailCodec.decode(header));
  const code = codeOfStatus(received.code);
  if (received.details?.includes(UNKNOWN_ROOT) === true) {
    return new SkepError(
      'UNAUTHENTICATED',
      `cannot trust ${address}: ${UNKNOWN_ROOT}; the root of the swarm was replaced while this node was offline, or it is another swarm`,
      { help: 'on this node: skep swarm leave --force, then skep swarm join' },
    );
  }
  if (code === 'UNAVAILABLE') {
    const reason = received.details ?? 'connection failed';
    return new ConnectionError(`cannot reach ${address}: ${reason}`, wasSent);
  }
  if (code === 'DEADLINE_EXCEEDED') {
    return new SkepError(code, `no answer from ${address} in time`);
  }
  const unknown = UNKNOWN_METHOD.exec(received.details ?? '');
  if (unknown !== null) {
    // The socket may be a tunnel, whose path tells nobody the node.
    const node = address.startsWith('unix:') ? 'the node that got the command' : address;
    return new SkepError(
      code,
      `${node} runs an earlier version of Skep, which does not support ${unknown[1]}`,
      { help: 'upgrade that node' },
    );
  }
  return new SkepError(code, received.details ?? String(thrown));
}
