import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { handshakeWarnings } from '../../../cli/commands/swarm/new-member.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { Node, NodeDescription } from '../../../lib/domain/objects.ts';
import type { ControlApi } from '../../../manager/api/control-api.ts';
import { decideEncryption } from '../../../manager/orchestrator/encryption.ts';
import { FOURTH_FORMAT } from '../../../proto/log-format.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import { openApi } from '../../manager/api/api-store.ts';
import { cluster, node } from '../../manager/api/cluster-samples.ts';
import { type DaemonDouble, withDaemon } from '../daemon-double.ts';
import { sampleInfo } from '../sample-objects.ts';

function member(id: string, address: string, seen = address): Node {
  const encryptionKeys = [{ publicKey: id, port: 4790 }];
  return node(id, {
    spec: { role: id === 'a' ? 'manager' : 'worker' },
    status: { state: 'ready', message: '', address: seen },
    description: { hostname: id, logFormat: FOURTH_FORMAT, dataPathAddress: address, encryptionKeys },
  });
}

const NODES = [member('a', '203.0.113.1'), member('b', '203.0.113.2')];

/** Runs commands with the real rules and controller. Each time the nodes are listed, they report the current stage. */
async function withSwarm(
  { nodes = NODES, unreached = [] as readonly string[] },
  use: (run: DaemonDouble['run'], api: ControlApi) => Promise<void>,
): Promise<void> {
  const { api, store } = await openApi(cluster(), ...nodes);
  const listNodes = async () => {
    await store.update((view) => decideEncryption(view, { nowMs: 0, newId: () => '' }).changes);
    await store.update((view) =>
      [...view.nodes.values()].map((each) => {
        const encryption = { stage: view.cluster?.encryptionStage ?? 'off', unreachedNodeIds: unreached };
        const description = { ...(each.description as NodeDescription), encryption };
        return { kind: 'put', object: { ...each, description } };
      }),
    );
    return api.listNodes();
  };
  const { getCluster, updateCluster } = api;
  await withDaemon({ control: { getCluster, updateCluster, listNodes } }, ({ run }) => use(run, api));
}

const ON = ['swarm', 'update', '--encrypt'];
const OFF = ['swarm', 'update', '--encrypt=false'];

describe('skep swarm update --encrypt', () => {
  it('shows the stages until all nodes encrypt, and only cuts off a node behind a router with --force', async () => {
    await withSwarm({ nodes: [...NODES, member('c', '192.168.1.5', '198.51.100.7')] }, async (run, api) => {
      const on = await run(ON);
      assert.match(
        on.stdout,
        /stage accepted: .*\nstage used: .*\nstage required: .*\nTraffic .* is encrypted.\n$/,
      );
      assert.deepEqual([on.exitCode, on.stderr], [0, '']);
      const refused = await run(OFF);
      assert.match(refused.stderr, /encryption stays on.*c \(192.168.1.5, seen as 198.51.100.7\)/);
      assert.deepEqual([refused.exitCode, (await api.getCluster()).spec.encrypt], [1, true]);
      const off = await run([...OFF, '--force']);
      assert.match(
        off.stderr,
        /^Warning: without encryption, .* including requests that arrived by HTTPS\n$/,
      );
      assert.match(off.stdout, /is no longer encrypted.\n$/);
    });
  });

  it('fails with the nodes and ports if a firewall blocks it, and says that nothing is encrypted', async () => {
    await withSwarm({ unreached: ['b'] }, async (run, api) => {
      assert.match((await run([...ON, '--detach'])).stdout, /switching on; traffic is still unencrypted/);
      // The first command moves the swarm to the stage at which it stays.
      await run([...ON, '--timeout', '0s']);
      const { exitCode, stderr } = await run([...ON, '--timeout', '0s']);
      assert.equal(exitCode, 1);
      assert.match(
        stderr,
        /still unencrypted; .* between a \(203.0.113.1\) and b \(203.0.113.2\).*4790,4791\/udp/,
      );
      assert.equal((await api.getCluster()).encryptionStage, 'accepted');
    });
  });

  it('fails if earlier managers drop the setting, and changes nothing after a wrong flag', async () => {
    await withSwarm({}, async (run, api) => {
      assert.notEqual((await run([...ON, '--timeout', 'soon'])).exitCode, 0);
      assert.match((await run(['swarm', 'update', '--detach'])).stderr, /only be used with --encrypt/);
      const before = await api.getCluster();
      assert.deepEqual(before.spec.encrypt, DEFAULT_CLUSTER_SPEC.encrypt);
      const control = { getCluster: async () => before, updateCluster: async () => before };
      await withDaemon({ control }, async (earlier) => {
        const { exitCode, stderr } = await earlier.run(ON);
        assert.deepEqual([exitCode, /not encrypted.*ignored --encrypt/.test(stderr)], [1, true]);
      });
    });
  });
});

describe('a node that enters a swarm', () => {
  const JOIN = ['swarm', 'join', '--token', 't', 'manager'];
  async function warningsOf(argv: readonly string[], infos: readonly Partial<NodeInfo>[], encrypts = false) {
    const left = [...infos];
    const local = {
      info: async () => sampleInfo(left.length > 1 ? left.shift() : left[0]),
      swarmInit: async () => ({ nodeId: 'n', workerToken: 't', managerAddress: 'm', unlockKey: '' }),
      swarmJoin: async () => ({ nodeId: 'n', role: 'worker', encrypts }),
    };
    let warnings = '';
    await withDaemon({ local }, async ({ run }) => {
      const { exitCode, stderr } = await run(argv);
      assert.equal(exitCode, 0);
      warnings = stderr;
    });
    return warnings;
  }

  it('warns about public addresses on the path of the overlay, and about no others', async () => {
    const warning = /public address 203.0.113.1 without encryption.*skep swarm update --encrypt/;
    const own = { advertiseAddress: '203.0.113.1:2377' };
    assert.match(await warningsOf(['swarm', 'init'], [own]), warning);
    assert.match(
      await warningsOf(JOIN, [{ managers: [{ nodeId: '', address: '203.0.113.1:2377' }] }]),
      warning,
    );
    assert.equal(await warningsOf(JOIN, [{ ...own, dataPathAddress: '10.0.0.1' }]), '');
    assert.equal(await warningsOf(['swarm', 'init'], [{}]), '');
  });

  it('waits for its handshakes, and names the nodes that it cannot reach', async () => {
    const peer = { nodeId: 'a', hostname: 'a', hasKey: true, endpoint: '203.0.113.1:4790' };
    const status = (reached: boolean) => ({
      stage: 'required',
      hasWireguard: true,
      peers: [{ ...peer, reached, silentPorts: reached ? [] : [4790, 4791] }],
    });
    assert.equal(
      await warningsOf(JOIN, [{}, { encryption: status(false) }, { encryption: status(true) }], true),
      '',
    );
    assert.match(handshakeWarnings(status(false)).join(), /to a \(203.0.113.1\): .* blocks 4790,4791\/udp/);
  });
});
