// The tokens of people who have logged in. They are stored, so that all managers know them and an admin can end them.

import { accessOf } from '../../lib/access/accounts.ts';
import type { TokenOwner } from '../../lib/domain/objects.ts';
import { ignoreNotFound, SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import { createCall } from '../../proto/gate.ts';
import type { CreatedToken } from '../../proto/messages.ts';
import type { GuardedNode } from '../../proto/node-services.ts';
import type { LocalManager } from './page-connections.ts';

const TIMEOUT_MS = 20_000;
const POLL_MS = 20;

export type LoginTokens = ReturnType<typeof createLoginTokens>;

export function createLoginTokens(options: {
  readonly currentManager: () => LocalManager | undefined;
  readonly control: Pick<GuardedNode['control'], 'createLogin' | 'removeToken'>;
  readonly clock: Clock;
}) {
  const { currentManager, control, clock } = options;
  const newCall = () =>
    createCall(
      { kind: 'system', name: 'logins', nodeId: currentManager()?.nodeId ?? '' },
      {
        peerCertificate: null,
        peerAddress: '',
        signal: AbortSignal.timeout(TIMEOUT_MS),
        header: () => undefined,
      },
    );
  const isStored = (name: string) =>
    accessOf(currentManager()?.store.view().cluster).tokens.some((token) => token.name === name);
  return {
    /** Resolves when this manager knows the token. See the message CreateLoginRequest for `proof`. */
    async create(owner: TokenOwner, proof: string): Promise<CreatedToken> {
      const call = newCall();
      const created = await control.createLogin({ owner, proof }, call);
      while (!isStored(created.token.name)) {
        if (call.signal.aborted)
          throw new SkepError('UNAVAILABLE', 'this manager is behind the others', { help: 'try again' });
        await pause(clock, POLL_MS);
      }
      return created;
    },
    async remove(name: string): Promise<void> {
      await control.removeToken({ reference: name }, newCall()).catch(ignoreNotFound);
    },
  };
}
