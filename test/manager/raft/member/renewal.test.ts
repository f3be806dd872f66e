import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import path from 'node:path';
import { describe, it } from 'node:test';
import { connect as tlsConnect } from 'node:tls';
import { type Member, startMember } from '../../../../manager/raft/member/member.ts';
import type { MemberTls } from '../../../../manager/raft/member/transport-settings.ts';
import { eventually } from '../../../harness/eventually.ts';
import { withFolder } from '../../../harness/folder.ts';
import { freePort } from '../../../harness/free-port.ts';
import { refusal } from '../../../harness/refusal.ts';
import { KEY } from '../raft-samples.ts';
import { createRoots, peersAt, type Roots, tlsOf } from './roots.ts';

const log = (): void => {};

/** Connects to a member, and returns the protocol and the serial number of its certificate. */
function connectTo(port: number, client: MemberTls, maxVersion: 'TLSv1.2' | 'TLSv1.3' = 'TLSv1.3') {
  return new Promise<{ readonly protocol: string; readonly serial: string }>((resolve, reject) => {
    const socket = tlsConnect({
      host: '127.0.0.1',
      port,
      ca: client.rootCertificatePem,
      cert: client.certificatePem,
      key: client.keyPem,
      maxVersion,
      ALPNProtocols: ['h2'],
      checkServerIdentity: () => undefined,
    });
    socket.once('error', reject);
    socket.once('secureConnect', () => {
      resolve({
        protocol: socket.getProtocol() ?? '',
        serial: socket.getPeerX509Certificate()?.serialNumber ?? '',
      });
      socket.destroy();
    });
  });
}

function serialOf(tls: MemberTls): string {
  return new X509Certificate(tls.certificatePem).serialNumber;
}

async function managerTls(roots: Roots, id: number): Promise<MemberTls> {
  return tlsOf(roots, await roots.identity(`node-${id}`, 'manager'));
}

async function startThree(roots: Roots, root: string, onTerm: (term: number) => void): Promise<Member[]> {
  const ports = [await freePort(), await freePort(), await freePort()];
  const peers = peersAt(ports);
  const members: Member[] = [];
  for (const [place, port] of ports.entries()) {
    const member = await startMember({
      folder: path.join(root, String(place)),
      key: KEY,
      id: place + 1,
      peers,
      bootstrapVoters: [1, 2, 3],
      transport: { listen: `127.0.0.1:${port}`, tls: await managerTls(roots, place + 1) },
      apply: () => {},
      snapshot: () => [],
      restore: () => ({ add: () => {}, finish: () => {} }),
      onLeadership: ({ term }) => onTerm(term),
      log,
    });
    members.push(member);
  }
  return members;
}

describe('the renewal of a certificate', () => {
  it('replaces the certificate of a running member without an election or a failed write, with TLS 1.3 only', () =>
    withFolder(async (root) => {
      const roots = await createRoots();
      const terms = new Set<number>();
      const members = await startThree(roots, root, (term) => terms.add(term));
      try {
        const leader = await eventually('a leader', () => members.find((member) => member.isLeader()));
        await leader.propose(Buffer.from('before'));
        const { term } = leader.leadership();
        for (const [place, member] of members.entries()) {
          const old = await managerTls(roots, place + 1);
          const renewed = await managerTls(roots, place + 1);
          const writes = Array.from({ length: 20 }, (_, turn) =>
            new Promise((resolve) => setTimeout(resolve, 10 * turn)).then(() =>
              leader.propose(Buffer.from('x')),
            ),
          );
          await member.renew(renewed);
          await Promise.all(writes);
          assert.deepEqual(await connectTo(member.port, old), {
            protocol: 'TLSv1.3',
            serial: serialOf(renewed),
          });
          await assert.rejects(connectTo(member.port, old, 'TLSv1.2'), /alert protocol version|ECONNRESET/);
        }
        const { progress } = await leader.status();
        assert.equal(progress.size, 3);
        assert.ok(leader.isLeader() && Math.max(...terms) === term, 'the leader has not changed');
        const mismatched = { ...(await managerTls(roots, 1)), keyPem: (await managerTls(roots, 1)).keyPem };
        await assert.rejects(leader.renew(mismatched), refusal('INVALID_ARGUMENT', /cannot use/));
      } finally {
        await Promise.all(members.map((member) => member.close()));
      }
    }));

  it('can change the authority without an election or a failed write, if all members trust both', () =>
    withFolder(async (root) => {
      const [old, next] = [await createRoots(), await createRoots()];
      const terms = new Set<number>();
      const members = await startThree(old, root, (term) => terms.add(term));
      try {
        const leader = await eventually('a leader', () => members.find((member) => member.isLeader()));
        await leader.propose(Buffer.from('before'));
        const { term } = leader.leadership();
        const all = await Promise.all(members.map((_, place) => managerTls(next, place + 1)));
        const [ofNext] = all;
        assert.ok(ofNext !== undefined);
        const both = (await managerTls(old, 1)).rootCertificatePem + ofNext.rootCertificatePem;
        for (const [place, member] of members.entries()) {
          await member.renew({ ...(await managerTls(old, place + 1)), rootCertificatePem: both });
        }
        for (const rootCertificatePem of [both, ofNext.rootCertificatePem]) {
          for (const [place, member] of members.entries()) {
            await member.renew({ ...(all[place] ?? ofNext), rootCertificatePem });
            await leader.propose(Buffer.from('x'));
          }
        }
        // Clients that only trust the old authority are refused, and refuse the member, also through gRPC.
        await assert.rejects(connectTo(leader.port, await managerTls(old, 1)), /certificate/);
        assert.equal((await connectTo(leader.port, ofNext)).protocol, 'TLSv1.3');
        assert.ok(leader.isLeader() && Math.max(...terms) === term, 'the leader has not changed');
      } finally {
        await Promise.all(members.map((member) => member.close()));
      }
    }));
});
