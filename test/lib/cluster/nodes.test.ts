import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { downSinceMs, quorumOf, refuseManagerLoss } from '../../../lib/cluster/nodes.ts';
import type { ManagerStatus, Node } from '../../../lib/domain/objects.ts';
import { node } from '../../manager/api/cluster-samples.ts';
import { nodeDescription } from '../../samples/node.ts';

type Reachability = ManagerStatus['reachability'];

function manager(id: string, reachability: Reachability | 'not joined' = 'reachable'): Node {
  const status = { raftId: 1, address: '', raftAddress: '', leader: false };
  const joined = reachability === 'not joined' ? {} : { manager: { ...status, reachability } };
  return node(id, { spec: { role: 'manager' }, ...joined });
}

function refusal(leaving: Node, others: readonly Node[], managersVote = true) {
  return refuseManagerLoss({ leaving, nodes: [leaving, ...others], verb: 'demoted', managersVote });
}

describe('refuseManagerLoss', () => {
  it('allows the loss of a manager if the others have a quorum', () => {
    const [a, b, c] = [manager('a'), manager('b'), manager('c')];
    assert.equal(refusal(a, [b, c]), undefined);
    assert.equal(refusal(a, [b]), undefined);
    assert.equal(refusal(manager('a', 'unreachable'), [b, c]), undefined);
  });

  it('does not leave the quorum to a manager with a full disk', () => {
    const full = {
      ...manager('c'),
      description: nodeDescription('c', { fullDisk: { percent: 95, sinceMs: 0 } }),
    };
    assert.match(
      refusal(manager('a'), [manager('b'), full])?.message ?? '',
      /depend on c, where the disk is full/,
    );
    assert.equal(refusal(manager('a', 'unreachable'), [manager('b'), full]), undefined);
    assert.equal(refusal(full, [manager('a'), manager('b')]), undefined);
  });

  it('refuses the loss of the last manager', () => {
    assert.match(refusal(manager('a'), [])?.message ?? '', /"a" is the last manager/);
    assert.match(refusal(manager('a'), [manager('b', 'not joined')])?.message ?? '', /last manager/);
    assert.match(refusal(manager('a', 'not joined'), [])?.message ?? '', /last manager/);
  });

  it('allows the loss of a manager that never joined', () => {
    assert.equal(refusal(manager('a', 'not joined'), [manager('b'), manager('c', 'unreachable')]), undefined);
  });

  it('refuses a loss without a quorum, with the numbers and names of managers', () => {
    const error = refusal(manager('a'), [manager('b'), manager('c', 'unreachable')]);
    assert.equal(error?.code, 'FAILED_PRECONDITION');
    assert.equal(
      error?.message,
      'node "a" cannot be demoted: only 1 of the 2 remaining managers is reachable, and a quorum needs 2',
    );
    assert.equal(error?.help, 'first bring back or demote c');
    const none = refusal(manager('a'), [manager('b', 'unreachable'), manager('c', 'unreachable')]);
    assert.match(none?.message ?? '', /only 0 of the 2 remaining managers are reachable/);
    assert.notEqual(refusal(manager('a'), [manager('b'), manager('c', 'unknown')]), undefined);
  });

  it('only considers the last manager if etcd stores the state', () => {
    assert.equal(refusal(manager('a'), [manager('b', 'unreachable')], false), undefined);
    assert.match(refusal(manager('a'), [], false)?.message ?? '', /last manager/);
  });

  it('allows a loss only if a majority of the other managers is reachable', async () => {
    await fc.assert(
      fc.property(fc.array(fc.boolean(), { minLength: 1, maxLength: 9 }), (answers) => {
        const others = answers.map((isUp, index) => manager(`n${index}`, isUp ? 'reachable' : 'unreachable'));
        const majority = answers.filter(Boolean).length * 2 > answers.length;
        assert.equal(refusal(manager('a'), others) === undefined, majority);
        assert.ok(quorumOf(answers.length) * 2 > answers.length);
        assert.ok((quorumOf(answers.length) - 1) * 2 <= answers.length);
      }),
    );
  });
});

const LOST_MS = Date.UTC(2026, 0, 2, 3, 4, 5);

describe('downSinceMs', () => {
  const status = { state: 'down', message: 'no heartbeat', address: '' } as const;
  const lost = { ...node('n1'), updatedAtMs: LOST_MS + 9_000, status };

  it('returns when the node went down', () => {
    assert.equal(downSinceMs({ ...lost, status: { ...status, downSinceMs: LOST_MS } }), LOST_MS);
  });

  it('returns the last change of the node if an earlier version did not store this time', () => {
    assert.equal(downSinceMs(lost), LOST_MS + 9_000);
  });
});
