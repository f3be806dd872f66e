import type { Socket } from 'node:net';
import type { ManagerClient, ManagerConnection } from '../../agent/swarm/session/manager-links.ts';
import { hasCode, SkepError } from '../../lib/errors.ts';
import { watchConnection } from '../../platform/system-calls.ts';
import type { SessionReference } from '../../proto/messages.ts';
import {
  connect,
  DEFAULT_CALL_TIMEOUT_MS,
  dropCalls,
  type RunningCalls,
  type SharedConnection,
} from '../../proto/rpc.ts';
import { dispatcherMethods, heartbeatsMethods } from '../../proto/services.ts';
import { createSlot } from '../../proto/slot.ts';
import { channelCredentials, PATIENT } from './channel-credentials.ts';
import type { IdentityHolder } from './node-identity.ts';

/** Sends the heartbeats of a session, one at a time, over a stream that ends with their signal. */
function streamHeartbeats(
  { call, callsOf }: SharedConnection<typeof dispatcherMethods>,
  onTimeout: () => void,
): ManagerClient['heartbeat'] {
  const open = (signal: AbortSignal) => {
    const requests = createSlot<SessionReference>();
    const answers = callsOf(heartbeatsMethods).exchange(requests.values, { signal })[Symbol.asyncIterator]();
    signal.addEventListener('abort', () => void answers.return?.().catch(() => undefined), { once: true });
    return { signal, requests, answers };
  };
  let stream: ReturnType<typeof open> | undefined;
  let isEarlierRelease = false;
  return async (request, settings) => {
    if (isEarlierRelease || settings?.signal === undefined) return call.heartbeat(request, settings);
    if (stream?.signal !== settings.signal) stream = open(settings.signal);
    const timer = setTimeout(onTimeout, settings.timeoutMs ?? DEFAULT_CALL_TIMEOUT_MS);
    try {
      void stream.requests.put(request);
      const answer = await stream.answers.next();
      if (answer.done === true) throw new SkepError('UNAVAILABLE', 'the manager ended the heartbeats');
      return answer.value;
    } catch (thrown) {
      if (!hasCode(thrown, 'UNIMPLEMENTED')) throw thrown;
      isEarlierRelease = true;
      return call.heartbeat(request, settings);
    } finally {
      clearTimeout(timer);
    }
  };
}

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
      stopWatching = watchConnection(socket, timeoutMs, () => close('the connection is lost'));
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
    call: {
      ...connection.call,
      heartbeat: streamHeartbeats(connection, () => close('a heartbeat got no answer')),
    },
    watch,
    isBroken: () => isClosed || socket?.destroyed === true,
    close: () => close('the connection was closed'),
  };
}
