import assert from 'node:assert/strict';
import path from 'node:path';
import { describe, it } from 'node:test';
import { type Member, startMember } from '../../../../manager/raft/member/member.ts';
import { eventually } from '../../../harness/eventually.ts';
import { withFolder } from '../../../harness/folder.ts';
import { freePort } from '../../../harness/free-port.ts';
import { KEY } from '../raft-samples.ts';
import { createRoots, type Identity, peersAt, type Roots, tlsOf } from './roots.ts';

/** Starts two founding members, the second with the given identity. Returns whether they elect a leader. */
async function hasLeader(roots: Roots, second: Identity, hasTime: () => boolean): Promise<boolean> {
  const ports = [await freePort(), await freePort()];
  const peers = peersAt(ports);
  const identities = [await roots.identity('node-1', 'manager'), second];
  const members: Member[] = [];
  let refusals = 0;
  let result = false;
  await withFolder(async (root) => {
    try {
      for (const [place, identity] of identities.entries()) {
        const member = await startMember({
          folder: path.join(root, String(place)),
          key: KEY,
          id: place + 1,
          peers,
          bootstrapVoters: [1, 2],
          transport: { listen: `127.0.0.1:${ports[place]}`, tls: tlsOf(roots, identity) },
          tickMs: 20,
          apply: () => {},
          snapshot: () => [],
          restore: () => ({ add: () => {}, finish: () => {} }),
          log: (_level, message) => {
            if (message === 'Cannot reach a member.') refusals++;
          },
        });
        members.push(member);
      }
      result = await eventually('a leader, or a refusal', () => {
        if (members.some((member) => member.isLeader())) return { leads: true };
        return refusals >= 2 && !hasTime() ? { leads: false } : undefined;
      }).then(({ leads }) => leads);
      if (result) await members.find((member) => member.isLeader())?.propose(Buffer.from('entry'));
    } finally {
      await Promise.all(members.map((member) => member.close()));
    }
  });
  return result;
}

describe('members with TLS', () => {
  it('accept managers of the same cluster', async () => {
    const roots = await createRoots();
    assert.equal(await hasLeader(roots, await roots.identity('node-2', 'manager'), () => true), true);
  });

  it('refuse workers, managers with the name of another member, and other authorities', async () => {
    const roots = await createRoots();
    const elsewhere = await createRoots();
    for (const identity of [
      await roots.identity('node-2', 'worker'),
      await roots.identity('node-3', 'manager'),
      await elsewhere.identity('node-2', 'manager'),
    ]) {
      // This is the time of twenty elections, in which no leader must be elected.
      const untilMs = Date.now() + 1_000;
      assert.equal(await hasLeader(roots, identity, () => Date.now() < untilMs), false);
    }
  });
});
