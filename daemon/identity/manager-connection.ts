import type { Socket } from 'node:net';
import type { ManagerConnection } from '../../agent/swarm/session/manager-links.ts';
import { watchConnection } from '../../platform/system-calls.ts';
import { connect, dropCalls, type RunningCalls } from '../../proto/rpc.ts';
import { dispatcherMethods } from '../../proto/services.ts';
import { channelCredentials, PATIENT } from './channel-credentials.ts';
import type { IdentityHolder } from './node-identity.ts';

export function connectToManager(address: string, identities: IdentityHolder): ManagerConnection {
  const running: RunningCalls = new Set();
  let socket: Socket | undefined;
  let isClosed = false;
  let watchedForMs: number | undefined;
  let stopWatching = (): void => undefined;

  function close(reason: string): void {
    isClosed = true;
    watch(undefined);
    dropCalls(running, reason);
    connection.close();
    socket?.destroy();
  }

  function watch(timeoutMs: number | undefined): void {
    stopWatching();
    stopWatching = () => undefined;
    watchedForMs = timeoutMs;
    if (timeoutMs === undefined || isClosed) return;
    if (socket !== undefined) {
      stopWatching = watchConnection(socket, timeoutMs);
      return;
    }
    const giveUp = (): void => {
      if (socket === undefined) close('its machine does not answer');
    };
    // `setImmediate` lets an answer that has already arrived come first.
    const timer = setTimeout(() => setImmediate(giveUp), timeoutMs);
    stopWatching = () => clearTimeout(timer);
  }

  function onSocket(opened: Socket): void {
    if (isClosed) {
      opened.destroy();
      throw new Error('the connection is no longer needed');
    }
    socket = opened;
    watch(watchedForMs);
  }

  const credentials = channelCredentials(identities, { ...PATIENT, onSocket });
  const connection = connect(dispatcherMethods, address, credentials, {}, running);
  return {
    call: connection.call,
    watch,
    isBroken: () => isClosed || socket?.destroyed === true,
    close: () => close('the connection was closed'),
  };
}
