import { setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net';

/** Enough for a distant host, even if the first packet is lost. */
const ATTEMPT_TIMEOUT_MS = 2_500;

/**
 * Gives each address of a host name more time, for all connections of this thread. Node.js gives up all but the last
 * after 250 ms, and the last is often one of IPv6 that the machine cannot reach.
 */
export function waitForDistantHosts(): void {
  setDefaultAutoSelectFamilyAttemptTimeout(ATTEMPT_TIMEOUT_MS);
}
