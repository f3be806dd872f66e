import { SkepError } from '../../../lib/errors.ts';
import { openLogin } from '../../../proto/sealed-login.ts';
import type { ImageBrokerLink } from '../transfer/image-broker-link.ts';
import type { LoginOf } from './image-supply.ts';

const LOGIN_TIMEOUT_MS = 10_000;

/**
 * Asks the leader for the registry login of a task's service. The login arrives encrypted for this node's certificate
 * and is kept only for the pull. `keyPem` returns the node's current private key.
 */
export function createLoginOf(broker: Pick<ImageBrokerLink, 'current'>, keyPem: () => string): LoginOf {
  return async (taskId, signal) => {
    const session = broker.current();
    if (session === null) {
      throw new SkepError(
        'UNAVAILABLE',
        'this node is not connected to a manager, so it cannot get the login for the registry',
      );
    }
    const { calls, sessionId } = session;
    // Read the key first: if the certificate is renewed during the call, the session ends and the call fails.
    const key = keyPem();
    const { sealed } = await calls.taskLogin({ sessionId, taskId }, { signal, timeoutMs: LOGIN_TIMEOUT_MS });
    return sealed === undefined ? null : openLogin(sealed, taskId, key);
  };
}
