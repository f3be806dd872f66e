import type { Server } from 'node:https';
import { MIN_TLS_VERSION } from '../../lib/defaults.ts';
import type { RootAuthority } from '../../lib/domain/objects.ts';
import type { Clock, Random } from '../../lib/seams.ts';
import { certifyDockerServer } from './docker-access.ts';

/** A manager switches to a new certificate this long before the old one expires. */
const RENEW_BEFORE_MS = 30 * 24 * 3_600_000;

/**
 * Returns a function that gives the server a new certificate when the signing root or the host names change, or when
 * the certificate is about to expire. Without a root, handshakes fail.
 */
export function createCertifier(
  server: Pick<Server, 'setSecureContext'>,
  { clock, random }: { readonly clock: Clock; readonly random: Random },
): (authority: RootAuthority | undefined, names: readonly string[]) => Promise<void> {
  let loaded = { key: '', renewAtMs: 0 };
  return async (authority, names) => {
    const nowMs = clock.nowMs();
    const ca = authority?.certificatePem ?? '';
    const hosts = [...new Set(['localhost', '127.0.0.1', ...names])];
    const key = [ca, ...hosts].join(' ');
    if (loaded.key === key && nowMs < loaded.renewAtMs) return;
    if (authority === undefined) {
      server.setSecureContext({ minVersion: MIN_TLS_VERSION });
      loaded = { key, renewAtMs: Number.POSITIVE_INFINITY };
      return;
    }
    const issued = await certifyDockerServer({ authority }, { hosts, nowMs, random });
    server.setSecureContext({
      ca,
      cert: issued.certificatePem,
      key: issued.keyPem,
      minVersion: MIN_TLS_VERSION,
    });
    loaded = { key, renewAtMs: issued.expiresAtMs - RENEW_BEFORE_MS };
  };
}
