import { type Accounts, usersOf } from '../../lib/access/accounts.ts';
import type { User } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { type FailureTable, isBlocked, recordFailure } from '../../manager/ca/core/failure-limit.ts';
import { matchesPasswordHash } from '../../manager/ca/dashboard-users.ts';
import { createSerialQueue } from '../../platform/slots.ts';

export type CheckPassword = (name: string, password: string, address: string) => Promise<User>;

/** A dummy hash for unknown users. Checking it takes as long as a real hash, so timing does not reveal user names. */
const UNKNOWN_USER_HASH = `scrypt$32768$8$3$${'A'.repeat(22)}$${'A'.repeat(43)}`;

/** Identifies users by name and password, one at a time. Throws UNAUTHENTICATED or RESOURCE_EXHAUSTED. */
export function createPasswordCheck(accounts: () => Accounts | undefined, clock: Clock): CheckPassword {
  const attempts = createLoginAttempts();
  const runSerially = createSerialQueue();
  return async (name, password, address) => {
    const attempt = { name, address };
    const refusal = beginAttempt(attempts, attempt, clock.nowMs());
    if (refusal !== undefined) throw new SkepError('RESOURCE_EXHAUSTED', refusal);
    const user = usersOf(accounts()).find((candidate) => candidate.name === name);
    const hash = user?.passwordHash ?? UNKNOWN_USER_HASH;
    const matches = await runSerially(() => matchesPasswordHash(password, hash)).catch(() => false);
    const isCorrect = matches && user !== undefined;
    endAttempt(attempts, attempt, isCorrect, clock.nowMs());
    if (!isCorrect) throw new SkepError('UNAUTHENTICATED', 'Wrong name or password.');
    return user;
  };
}

/** The maximum number of passwords that wait to be checked. Each check takes a quarter of a second. */
const MAX_WAITING = 20;
/** The limit for each client address, so that one client cannot block the others. */
const MAX_WAITING_FROM_ADDRESS = 4;

/**
 * Login attempts. Failures are counted per pair of name and address, so that an attacker cannot lock out a user. Only
 * functions in this file modify the tables.
 */
interface LoginAttempts {
  readonly failures: FailureTable;
  readonly waiting: Map<string, number>;
}

interface Attempt {
  readonly name: string;
  readonly address: string;
}

function callerOf({ name, address }: Attempt): string {
  return `${address} ${name}`;
}

export function createLoginAttempts(): LoginAttempts {
  return { failures: new Map(), waiting: new Map() };
}

/**
 * Starts a login attempt. Returns the reason if the attempt is refused. Otherwise returns undefined, and the caller
 * must check the password and call {@link endAttempt}.
 */
export function beginAttempt(
  { failures, waiting }: LoginAttempts,
  attempt: Attempt,
  nowMs: number,
): string | undefined {
  if (isBlocked(failures, callerOf(attempt), nowMs))
    return 'There were too many wrong passwords: wait a minute.';
  const fromAddress = waiting.get(attempt.address) ?? 0;
  const all = [...waiting.values()].reduce((sum, count) => sum + count, 0);
  if (fromAddress >= MAX_WAITING_FROM_ADDRESS || all >= MAX_WAITING)
    return 'Too many logins are in progress: try again in a moment.';
  waiting.set(attempt.address, fromAddress + 1);
  return undefined;
}

export function endAttempt(
  { failures, waiting }: LoginAttempts,
  attempt: Attempt,
  isCorrect: boolean,
  nowMs: number,
): void {
  const fromAddress = (waiting.get(attempt.address) ?? 1) - 1;
  if (fromAddress === 0) waiting.delete(attempt.address);
  else waiting.set(attempt.address, fromAddress);
  if (isCorrect) failures.delete(callerOf(attempt));
  else recordFailure(failures, callerOf(attempt), nowMs);
}
