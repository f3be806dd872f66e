import { randomBytes } from 'node:crypto';
import type { NodeRole } from '../../../../lib/domain/objects.ts';
import type { Random } from '../../../../lib/seams.ts';
import { createRootAuthority } from '../../../../manager/ca/root-authority.ts';
import { UNIT_OF_ROLE } from '../../../../manager/ca/sign-certificate.ts';
import type { MemberTls } from '../../../../manager/raft/member/transport-settings.ts';
import { certifyNode } from '../../../samples/node-certificate.ts';

const CLUSTER_ID = 'cluster-of-the-test';
const random: Random = { bytes: (length) => randomBytes(length), fraction: Math.random };

export type Identity = Pick<MemberTls, 'certificatePem' | 'keyPem'>;

/** A certificate authority of a cluster. */
export interface Roots {
  readonly rootCertificatePem: string;
  identity(nodeId: string, role: NodeRole): Promise<Identity>;
}

export async function createRoots(): Promise<Roots> {
  const nowMs = Date.now();
  const authority = await createRootAuthority({ nowMs, random });
  return {
    rootCertificatePem: authority.certificatePem,
    identity: (nodeId, role) => certifyNode(authority, { clusterId: CLUSTER_ID, nodeId, role, nowMs }),
  };
}

/** Returns the TLS settings of a manager with this identity. */
export function tlsOf(roots: Roots, identity: Identity): MemberTls {
  return {
    ...identity,
    rootCertificatePem: roots.rootCertificatePem,
    organization: CLUSTER_ID,
    organizationalUnit: UNIT_OF_ROLE.manager,
  };
}

/** Returns members 1, 2, … at these ports, with the names in their certificates. */
export function peersAt(ports: readonly number[]) {
  return Object.fromEntries(
    ports.map((port, place) => [
      String(place + 1),
      { address: `127.0.0.1:${port}`, commonName: `node-${place + 1}` },
    ]),
  );
}
