import { invalidArgument } from '../errors.ts';
import { encodeBase36 } from '../identifiers.ts';
import type { Random } from '../seams.ts';

const PREFIX = 'SWMTKN-1';
/** 256 bits need 49.5 digits of base 36. */
const HASH_LENGTH = 50;
/** 128 bits need 24.8 digits of base 36. */
const SECRET_LENGTH = 25;
const SECRET_BYTES = 16;
const TOKEN_PATTERN = new RegExp(`^${PREFIX}-([0-9a-z]{${HASH_LENGTH}})-([0-9a-z]{${SECRET_LENGTH}})$`);

/** A token that lets a node join a cluster and verify the cluster's identity. */
export interface JoinToken {
  /** SHA-256 of the root certificate's DER, 50 digits of base 36. */
  readonly rootHash: string;
  /** 25 digits of base 36; different for workers and managers. */
  readonly secret: string;
}

/** Encodes the SHA-256 digest (32 bytes) of a root certificate's DER as 50 digits. */
export function formatRootHash(sha256: Uint8Array): string {
  return encodeBase36(sha256, HASH_LENGTH);
}

/** Returns a new join secret: 25 digits of base 36, 128 random bits. */
export function newJoinSecret(random: Random): string {
  return encodeBase36(random.bytes(SECRET_BYTES), SECRET_LENGTH);
}

/** Formats a token as swarmkit does (`ca/config.go`). */
export function formatJoinToken(token: JoinToken): string {
  return `${PREFIX}-${token.rootHash}-${token.secret}`;
}

/** Parses a join token. Throws INVALID_ARGUMENT; the message omits the text, which may contain most of a secret. */
export function parseJoinToken(text: string): JoinToken {
  const match = TOKEN_PATTERN.exec(text.trim());
  if (match === null) {
    throw invalidArgument(`invalid join token: ${describeMistake(text.trim())}`, {
      help: 'print the token again on a manager: skep swarm join-token worker',
    });
  }
  const [, rootHash = '', secret = ''] = match;
  return { rootHash, secret };
}

function describeMistake(text: string): string {
  if (text === '') return 'it is empty';
  if (!text.startsWith(`${PREFIX}-`)) return `it does not begin with ${PREFIX}-`;
  const length = PREFIX.length + HASH_LENGTH + SECRET_LENGTH + 2;
  if (text.length !== length) return `it has ${text.length} characters instead of ${length}`;
  return 'expected two groups of lowercase letters and digits, 50 and 25 characters long';
}
