import type { Call } from '../../proto/rpc.ts';

/** A request through the local socket of a node, which is not cancelled. */
export const LOCAL_CALL: Call = {
  peerCertificate: null,
  peerAddress: 'unix',
  signal: new AbortController().signal,
  header: () => undefined,
};
