import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ResetLoss, resetQuestion, swarmWarnings } from '../../../../cli/commands/system/reset.ts';

type Info = NonNullable<ResetLoss['info']>;

const alone: Info = { swarmState: 'inactive', role: '', nodeId: '', containersRunning: 2 };
const worker: Info = { ...alone, swarmState: 'active', role: 'worker' };

function manager(voters: number, storeAddress = ''): Info {
  const members = Array.from({ length: voters }, (_, place) => ({
    raftId: place + 1,
    nodeId: `n${place}`,
    raftAddress: '192.0.2.1:2378',
    voter: true,
  }));
  const quorum = { storeAddress, raftId: 1, term: 1, appliedIndex: 1, leaderId: 'n0', members };
  return { ...worker, role: 'manager', quorum };
}

describe('the warnings before a reset', () => {
  const cases: readonly (readonly [string, Info | null, RegExp | undefined])[] = [
    ['a node without a daemon', null, undefined],
    ['a node outside a swarm', alone, undefined],
    ['a worker', worker, /leaves its swarm/],
    ['the only manager', manager(1), /the swarm is lost, with all services, secrets and configs\. Save them/],
    [
      'one of two managers',
      manager(2),
      /without it, the others lose the quorum\. Demote it first: skep node/,
    ],
    ['one of three managers', manager(3), /one of 3 managers: .* loss of 0 more. Demote it first/],
    ['one of five managers', manager(5), /loss of 1 more/],
    [
      'a manager whose state is in etcd',
      manager(0, 'etcd://e:1'),
      /This node is a manager; the state of its swarm remains in etcd:\/\/e:1\./,
    ],
    ['a locked manager', { ...worker, swarmState: 'locked' }, /locked/],
  ];
  for (const [what, info, warning] of cases) {
    it(`${warning === undefined ? 'do not mention a swarm' : 'explain the effect on the swarm'}: ${what}`, () => {
      const warnings = swarmWarnings({ info });
      if (warning === undefined) assert.deepEqual(warnings, []);
      else assert.match(warnings.join(), warning);
    });
  }

  it('list the volumes to delete, or the folder in which they remain', () => {
    const loss = { info: alone, dataRoot: '/data', volumes: ['db', 'web'] };
    assert.match(resetQuestion({ ...loss, removesVolumes: true }), /deletes 2 volumes .*: db, web\./);
    assert.match(resetQuestion({ ...loss, removesVolumes: false }), /2 volumes remain in \/data\/volumes/);
  });
});
