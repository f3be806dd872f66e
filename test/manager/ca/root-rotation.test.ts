import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { formatJoinToken } from '../../../lib/cluster/join-token.ts';
import type { Change, Cluster, Node } from '../../../lib/domain/objects.ts';
import {
  beginRotation,
  decideRotation,
  otherSigners,
  rootsForNodes,
  rotationStatus,
  signingRoot,
  trustedRootsPem,
} from '../../../manager/ca/core/root-rotation.ts';
import { refusal } from '../../harness/refusal.ts';
import { clusterObject, descriptionOf, nodeObject } from '../dispatcher/cluster-fixture.ts';

const NOW_MS = 1_000;
const VALID_UNTIL_MS = 1_000_000;

/** In this test, a digit represents a root, and the digit with a line break its certificate. */
const hashOf = (root: string): string => root.trim().repeat(50);
const rootOf = (root: string) => ({
  authority: { certificatePem: `${root}\n`, keyPem: `key ${root}` },
  hash: hashOf(root),
});
const tokenOf = (pem: string): string => formatJoinToken({ rootHash: hashOf(pem), secret: 's'.repeat(25) });

function clusterOf(root: string): Cluster {
  const { authority } = rootOf(root);
  return clusterObject(authority, {
    worker: tokenOf(authority.certificatePem),
    manager: tokenOf(authority.certificatePem),
  });
}

/** Returns a node that reports which roots it trusts and which one signed its certificate. */
function nodeOf(id: string, trusted: string, certified: string, change: Partial<Node> = {}): Node {
  const trustedRoots = [...trusted].map(hashOf);
  return nodeObject(id, {
    status: { state: 'ready', message: '', address: '' },
    description: {
      ...descriptionOf(id),
      ...(trustedRoots.length === 0 ? {} : { trustedRoots, certificateRoot: hashOf(certified) }),
    },
    certificateExpiresAtMs: VALID_UNTIL_MS,
    ...change,
  });
}

const viewOf = (cluster: Cluster, ...nodes: readonly Node[]) => ({
  cluster,
  nodes: new Map(nodes.map((node) => [node.id, node])),
});

/** Returns the cluster after these changes. */
function after(cluster: Cluster, changes: readonly Change[]): Cluster {
  for (const change of changes) {
    if (change.kind === 'put' && change.object.kind === 'cluster') return change.object;
  }
  return cluster;
}

const rotated = (view: ReturnType<typeof viewOf>, root: string): Cluster =>
  after(view.cluster, beginRotation(view, rootOf(root)));
const decided = (view: ReturnType<typeof viewOf>, nowMs = NOW_MS): Cluster =>
  after(view.cluster, decideRotation(view, nowMs, tokenOf));

describe('the rotation of the root certificate', () => {
  it('signs with the new root when all nodes trust it, and removes the old one when it is unused', () => {
    const started = rotated(viewOf(clusterOf('1'), nodeOf('a', '1', '1')), '2');
    assert.equal(trustedRootsPem(started), '1\n2\n');
    assert.equal(signingRoot(started).certificatePem, '1\n');
    assert.equal(decided(viewOf(started, nodeOf('a', '12', '1'), nodeOf('b', '1', '1'))), started);

    const signing = decided(viewOf(started, nodeOf('a', '12', '1'), nodeOf('b', '12', '1')));
    assert.equal(signingRoot(signing).certificatePem, '2\n');
    assert.equal(rootsForNodes(signing, 2).signingRoot, hashOf('2'));
    assert.equal(decided(viewOf(signing, nodeOf('a', '12', '2'), nodeOf('b', '12', '1'))), signing);

    const done = decided(viewOf(signing, nodeOf('a', '12', '2'), nodeOf('b', '12', '2')));
    assert.equal(trustedRootsPem(done), '2\n');
    assert.equal(done.rootRotation, undefined);
    assert.equal(done.joinTokens.worker, tokenOf('2'));
    assert.deepEqual(done.formerRoots, [hashOf('1')]);
  });

  it('waits for a node that is down until its certificate expires', () => {
    const started = rotated(viewOf(clusterOf('1')), '2');
    const away = nodeOf('away', '1', '1', { status: { state: 'down', message: '', address: '' } });
    const view = viewOf(started, away);
    assert.equal(decided(view), started);
    const [awaited] = rotationStatus(started, view, NOW_MS).awaited;
    assert.match(awaited?.reason ?? '', /does not respond.*valid, 1 more day.*skep node rm --force away/);
    assert.equal(decided(viewOf(started, away), VALID_UNTIL_MS).rootRotation?.isSigning, true);
  });

  it('waits for a worker of an earlier version, and reports a solution', () => {
    const view = viewOf(clusterOf('1'), nodeOf('new', '12', '1'), nodeOf('old', '', ''));
    const started = rotated(view, '2');
    const waiting = { ...view, cluster: started };
    assert.equal(decided(waiting), started);
    const { isRunning, nodes, trusting, certified, awaited } = rotationStatus(started, waiting, NOW_MS);
    assert.deepEqual([isRunning, nodes, trusting, certified], [true, 2, 1, 0]);
    assert.deepEqual(
      awaited.map(({ name, reason }) => [name, reason]),
      [['old', 'it runs an earlier version of Skep that only supports one root: upgrade it']],
    );
  });

  it('is refused while a manager runs an earlier version', () => {
    const manager = nodeOf('old', '', '', { spec: { role: 'manager', availability: 'active', labels: {} } });
    assert.throws(
      () => beginRotation(viewOf(clusterOf('1'), manager), rootOf('2')),
      refusal('FAILED_PRECONDITION', /managers run an earlier version of Skep.*"old"/),
    );
  });

  it('can be replaced by another one, and keeps trusting certificates that were already signed', () => {
    const signing = decided(viewOf(rotated(viewOf(clusterOf('1')), '2')));
    const again = rotated(viewOf(signing, nodeOf('a', '12', '2')), '3');
    assert.equal(trustedRootsPem(again), '1\n3\n2\n');
    assert.equal(signingRoot(again).certificatePem, '1\n');
    // A root that has not signed anything yet is removed.
    assert.equal(trustedRootsPem(rotated(viewOf(again), '4')), '1\n4\n2\n');
    // A second rotation to the same root changes nothing.
    assert.deepEqual(rotated(viewOf(signing), '2').rootRotation, signing.rootRotation);
  });

  it('can return to the previous root', () => {
    const signing = decided(viewOf(rotated(viewOf(clusterOf('1')), '2')));
    const back = decided(viewOf(rotated(viewOf(signing), '1'), nodeOf('a', '12', '2')));
    assert.equal(signingRoot(back).certificatePem, '1\n');
    const done = decided(viewOf(back, nodeOf('a', '12', '1')));
    assert.equal(trustedRootsPem(done), '1\n');
    assert.equal(done.formerRoots, undefined);
  });
});

/** The certificates of a machine, which can differ from what the managers know. */
interface Machine {
  readonly trusted: ReadonlySet<string>;
  readonly certified: string;
}

interface World {
  cluster: Cluster;
  readonly machines: Map<string, Machine>;
  readonly nodes: Map<string, Node>;
}

const rootsIn = (pem: string): readonly string[] => pem.split('\n').filter((root) => root !== '');

/** Events that can occur in any order. `root` is the target of the next rotation, `id` a machine. */
const STEPS: Readonly<Record<string, (world: World, id: string, root: string) => void>> = {
  rotate(world, _, root) {
    world.cluster = rotated(world, root);
  },
  decide(world) {
    world.cluster = decided(world);
  },
  join(world, id) {
    if (world.machines.has(id)) return;
    const trusted = new Set(rootsIn(trustedRootsPem(world.cluster)));
    world.machines.set(id, { trusted, certified: signingRoot(world.cluster).certificatePem.trim() });
    world.nodes.set(id, nodeObject(id, { certificateExpiresAtMs: VALID_UNTIL_MS }));
  },
  hear(world, id) {
    const machine = world.machines.get(id);
    if (machine === undefined) return;
    const trusted = new Set([...rootsIn(trustedRootsPem(world.cluster)), machine.certified]);
    world.machines.set(id, { ...machine, trusted });
  },
  describe(world, id) {
    const machine = world.machines.get(id);
    if (machine === undefined) return;
    world.nodes.set(id, nodeOf(id, [...machine.trusted].join(''), machine.certified));
  },
  renew(world, id) {
    const machine = world.machines.get(id);
    if (machine === undefined) return;
    const isRefused = otherSigners(world.cluster).some((pem) => !machine.trusted.has(pem.trim()));
    if (isRefused) return;
    const certified = signingRoot(world.cluster).certificatePem.trim();
    world.machines.set(id, { ...machine, certified });
  },
};

function requireMutualTrust({ cluster, machines }: World): void {
  const valid = new Set(rootsIn(trustedRootsPem(cluster)));
  for (const [id, { certified }] of machines) {
    assert.ok(valid.has(certified), `the managers refuse ${id}, signed by ${certified}`);
    for (const [other, { trusted }] of machines) {
      assert.ok(trusted.has(certified), `${other} refuses ${id}, signed by ${certified}`);
    }
  }
}

describe('during any sequence of rotations', () => {
  const steps = fc.array(
    fc.tuple(
      fc.constantFrom(...Object.keys(STEPS)),
      fc.constantFrom('a', 'b', 'c'),
      fc.constantFrom('1', '2', '3'),
    ),
    { maxLength: 60 },
  );

  it('all nodes and managers trust each other', async () => {
    await fc.assert(
      fc.property(steps, (taken) => {
        const world: World = { cluster: clusterOf('1'), machines: new Map(), nodes: new Map() };
        for (const [name, id, root] of taken) {
          STEPS[name]?.(world, id, root);
          requireMutualTrust(world);
        }
      }),
      { seed: 7, numRuns: 600 },
    );
  });

  it('the root of the last rotation is finally the only one', async () => {
    await fc.assert(
      fc.property(steps, fc.constantFrom('1', '2', '3'), (taken, last) => {
        const world: World = { cluster: clusterOf('1'), machines: new Map(), nodes: new Map() };
        for (const [name, id, root] of [...taken, ['rotate', '', last] as const])
          STEPS[name]?.(world, id, root);
        for (let round = 0; round < 3; round++) {
          for (const id of world.machines.keys()) {
            for (const name of ['hear', 'renew', 'describe']) STEPS[name]?.(world, id, '');
          }
          STEPS.decide?.(world, '', '');
        }
        assert.equal(trustedRootsPem(world.cluster), `${last}\n`);
        for (const { certified } of world.machines.values()) assert.equal(certified, last);
      }),
      { seed: 7, numRuns: 200 },
    );
  });
});
