import { describeError, SkepError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { callerOfAccount } from '../../manager/access/core/callers.ts';
import { findToken } from '../../manager/access/tokens.ts';
import type { Store } from '../../manager/store/store.ts';
import { createCall } from '../../proto/gate.ts';
import type { Caller } from '../../proto/messages.ts';
import { DEFAULT_CALL_TIMEOUT_MS } from '../../proto/method.ts';
import type { GuardedNode } from '../../proto/node-services.ts';

/** Each report of a use is an entry in the log of the managers. */
const USE_INTERVAL_MS = 10 * 60_000;

export interface TokenCallersOptions {
  /** Returns undefined when this node is not a manager. */
  readonly currentManager: () => { readonly nodeId: string; readonly store: Store } | undefined;
  readonly stoppedManager: () => { readonly refusal: SkepError } | undefined;
  readonly control: Pick<GuardedNode['control'], 'noteTokenUse'>;
  readonly clock: Clock;
  readonly log: Log;
}

/** Returns the caller that a token stands for. Throws UNAUTHENTICATED, or FAILED_PRECONDITION on a worker. */
export type IdentifyToken = (secret: string) => Caller;

export function createTokenCallers({
  currentManager,
  stoppedManager,
  control,
  clock,
  log,
}: TokenCallersOptions): IdentifyToken {
  const reporting = new Set<string>();
  const reportUse = (name: string, nodeId: string): void => {
    reporting.add(name);
    const signal = AbortSignal.timeout(DEFAULT_CALL_TIMEOUT_MS);
    const arrival = { peerCertificate: null, peerAddress: '', signal, header: () => undefined };
    control
      .noteTokenUse({ reference: name }, createCall({ kind: 'system', name: 'tokens', nodeId }, arrival))
      .catch((thrown: unknown) =>
        log('warn', 'Cannot store the use of a token.', { name, error: describeError(thrown) }),
      )
      .finally(() => reporting.delete(name));
  };
  return (secret) => {
    const manager = currentManager();
    const stopped = stoppedManager();
    if (stopped !== undefined) throw stopped.refusal;
    if (manager === undefined) {
      throw new SkepError(
        'FAILED_PRECONDITION',
        'this node is not a manager, and only managers know tokens',
        {
          help: 'call a manager, or unset SKEP_TOKEN',
        },
      );
    }
    const [view, nowMs] = [manager.store.view(), clock.nowMs()];
    const { name, createdAtMs, lastUsedAtMs = 0 } = findToken(view, secret, nowMs);
    if (nowMs - lastUsedAtMs >= USE_INTERVAL_MS && !reporting.has(name)) reportUse(name, manager.nodeId);
    return callerOfAccount(view, { kind: 'token', name, createdAtMs, groups: [] }, manager.nodeId, nowMs);
  };
}
