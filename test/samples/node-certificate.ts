import { createSigningRequest } from '../../daemon/identity/node-identity.ts';
import type { NodeRole, RootAuthority } from '../../lib/domain/objects.ts';
import { signNodeCertificate } from '../../manager/ca/sign-certificate.ts';
import { systemRandom } from '../../platform/system-clock.ts';

const EXPIRY_MS = 3_600_000;

/** The identity in a certificate, and the time of its signature. */
export interface NodeToCertify {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly role: NodeRole;
  readonly nowMs: number;
}

/** Returns a new key with a certificate that is valid for an hour. */
export async function certifyNode(
  authority: RootAuthority,
  node: NodeToCertify,
): Promise<{ readonly keyPem: string; readonly certificatePem: string }> {
  const { keyPem, signingRequestPem } = await createSigningRequest();
  const request = { ...node, authority, signingRequestPem, expiryMs: EXPIRY_MS, random: systemRandom };
  const { certificatePem } = await signNodeCertificate(request);
  return { keyPem, certificatePem };
}
