import { createHash } from 'node:crypto';
import { accessOf } from '../../lib/access/accounts.ts';
import type { Token } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Random } from '../../lib/seams.ts';
import type { StoreView } from '../store/store.ts';

/** Lets scanners of repositories recognize a token. */
const PREFIX = 'skep_';
const SECRET_BYTES = 32;

/** The secret is random and long, so a fast hash is enough. */
function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}

export function newTokenSecret(random: Random): { readonly secret: string; readonly hash: string } {
  const secret = `${PREFIX}${Buffer.from(random.bytes(SECRET_BYTES)).toString('base64url')}`;
  return { secret, hash: hashOf(secret) };
}

/** Returns the token that a client has sent. Throws UNAUTHENTICATED. */
export function findToken({ cluster }: Pick<StoreView, 'cluster'>, secret: string, nowMs: number): Token {
  const hash = hashOf(secret);
  const token = accessOf(cluster).tokens.find((candidate) => candidate.hash === hash);
  const help = 'an admin creates one with skep token create';
  if (token === undefined)
    throw new SkepError('UNAUTHENTICATED', 'the token is not one of this swarm, or was removed', {
      help: `after a login, run skep cluster login again; otherwise ${help}`,
    });
  const { name, expiresAtMs, owner } = token;
  if (expiresAtMs === undefined || nowMs < expiresAtMs) return token;
  throw new SkepError(
    'UNAUTHENTICATED',
    `the token "${name}" expired at ${new Date(expiresAtMs).toISOString()}`,
    {
      subject: owner?.name ?? name,
      help: owner === undefined ? help : 'sign in again with skep cluster login',
    },
  );
}
