import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Network, NetworkSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type {
  ConnectContainerRequest,
  NodeNetworkMessage,
  PruneNodeNetworksRequest,
} from '../../../proto/messages.ts';
import { type Answers, withDaemon } from '../daemon-double.ts';
import { THEN_MS } from '../sample-objects.ts';

function networkOf(id: string, spec: Partial<NetworkSpec>, changes: Partial<Network> = {}): Network {
  const base = { labels: {}, driver: 'bridge', internal: false, attachable: false, ingress: false } as const;
  return {
    kind: 'network',
    id: id.padEnd(25, '0'),
    version: 1,
    createdAtMs: THEN_MS,
    updatedAtMs: THEN_MS,
    spec: { name: id, ...base, ...spec },
    subnet: '172.18.0.0/16',
    ...changes,
  };
}

const RED = networkOf('red', {}, { subnet6: 'fd00::/64' });
const WIDE = networkOf('wide', { driver: 'overlay', labels: { tier: 'gold' } }, { subnet: '10.0.1.0/24' });
const MEMBER = { containerId: 'c1', name: 'web', address: '172.18.0.2', address6: 'fd00::ac12:2' };

function nodeNetworks(): readonly NodeNetworkMessage[] {
  const bare = { ...WIDE, spec: { ...WIDE.spec, labels: {} } };
  return [
    { network: networkOf('bridge', {}), members: [] },
    { network: networkOf('host', { driver: 'host' }, { subnet: '' }), members: [] },
    { network: RED, members: [MEMBER] },
    { network: bare, members: [] },
  ];
}

const notManager = async () => {
  throw new SkepError('FAILED_PRECONDITION', 'this node is not a swarm manager: it is a worker');
};

/** A node with the network red, in a swarm with the network wide. Records its requests. */
function networksDaemon(isManager = true) {
  const asked = {
    node: [] as NetworkSpec[],
    swarm: [] as NetworkSpec[],
    removed: [] as string[],
    pruned: [] as PruneNodeNetworksRequest[],
    connected: [] as ConnectContainerRequest[],
  };
  const info = { swarmState: isManager ? 'active' : 'inactive' };
  const answers: Answers = {
    local: { info: async () => info as never },
    networks: {
      list: async () => ({ networks: nodeNetworks() }),
      create: async ({ spec }) => {
        asked.node.push(spec);
        return { network: networkOf('made', spec), members: [] };
      },
      inspect: async ({ reference }) => {
        throw new SkepError('NOT_FOUND', `no such network: ${reference}`);
      },
      remove: async ({ reference }) => {
        asked.removed.push(`node ${reference}`);
        return {};
      },
      prune: async (request) => {
        asked.pruned.push(request);
        return { names: ['red'] };
      },
      connect: async (request) => {
        asked.connected.push(request);
        return {};
      },
      disconnect: async () => ({}),
    },
    control: isManager
      ? {
          listNetworks: async () => ({ networks: [WIDE] }),
          createNetwork: async ({ spec }) => {
            asked.swarm.push(spec);
            return networkOf('made', spec);
          },
          networkUse: async () => ({
            network: { ...WIDE, problem: 'all 253 addresses are in use' },
            subnets: [{ subnet: '10.0.1.0/24', usable: 253, used: 253 }],
            services: [{ id: 's1', name: 'web', vip: '10.0.1.2', tasks: 1 }],
            users: [
              { kind: 'task', id: 't1', name: 'web.1', nodeId: 'n1', serviceId: 's1', address: '10.0.1.3' },
              { kind: 'container', id: 'c9', name: 'far', nodeId: 'n2', serviceId: '', address: '10.0.1.4' },
            ],
            userCount: 2,
          }),
          removeNetwork: async ({ reference }) => {
            asked.removed.push(`swarm ${reference}`);
            return {};
          },
        }
      : { listNetworks: notManager, networkUse: notManager, createNetwork: notManager },
  };
  return { answers, asked };
}

async function runLine(daemon: ReturnType<typeof networksDaemon>, line: string, input?: string) {
  let outcome = { exitCode: -1, stdout: '', stderr: '' };
  await withDaemon(daemon.answers, async ({ run }) => {
    outcome = await run(line.split(' '), input === undefined ? {} : { input });
  });
  return outcome;
}

async function outputOf(line: string, daemon = networksDaemon()): Promise<string> {
  const { exitCode, stdout, stderr } = await runLine(daemon, line);
  assert.equal(exitCode, 0, stderr);
  return stdout;
}

describe('skep network', () => {
  it("lists networks of the node and the swarm by name, with Docker's columns", async () => {
    assert.equal(
      await outputOf('network ls'),
      'NETWORK ID     NAME      DRIVER    SCOPE\n' +
        'bridge000000   bridge    bridge    local\n' +
        'host00000000   host      host      local\n' +
        'red000000000   red       bridge    local\n' +
        'wide00000000   wide      overlay   swarm\n',
    );
    assert.equal(await outputOf('network ls -q --no-trunc --filter name=red'), `${RED.id}\n`);
    assert.equal(
      await outputOf('network ls --filter name=wi --format {{.Name}}:{{.Labels}}'),
      'wide:tier=gold\n',
    );
  });

  it('filters by driver, ID, label, name, scope and type', async () => {
    const names = async (filter: string) =>
      (await outputOf(`network ls --format {{.Name}} --filter ${filter}`)).trim().split('\n');
    assert.deepEqual(await names('driver=overlay'), ['wide']);
    assert.deepEqual(await names('id=red0'), ['red']);
    assert.deepEqual(await names('label=tier=gold'), ['wide']);
    assert.deepEqual(await names('scope=local'), ['bridge', 'host', 'red']);
    assert.deepEqual(await names('type=custom'), ['red', 'wide']);
    assert.deepEqual(await names('type=builtin'), ['bridge', 'host']);
  });

  it('shows swarm networks on a worker, and warns only if the result is incomplete', async () => {
    const list = await runLine(networksDaemon(false), 'network ls');
    assert.match(list.stdout, /wide +overlay +swarm/);
    assert.equal(list.stderr, '');
    const labelled = await runLine(networksDaemon(false), 'network ls --filter label=tier');
    assert.match(labelled.stderr, /Only managers know the labels of swarm networks\./);
    const inspected = await runLine(networksDaemon(false), 'network inspect wide');
    assert.equal(inspected.exitCode, 0);
    assert.match(inspected.stderr, /only managers know its containers on other nodes\./);
  });

  it('inspects containers, addresses and problems, and with -v all nodes', async () => {
    const [red, wide] = JSON.parse(await outputOf('network inspect red wide'));
    assert.deepEqual(red.Containers, {
      c1: { Name: 'web', IPv4Address: '172.18.0.2/16', IPv6Address: 'fd00::ac12:2/64' },
    });
    assert.deepEqual(
      [red.Scope, red.EnableIPv6, red.IPAM.Config],
      ['local', true, [{ Subnet: '172.18.0.0/16', Gateway: '172.18.0.1' }, { Subnet: 'fd00::/64' }]],
    );
    assert.deepEqual(wide.IPAM.Config, [{ Subnet: '10.0.1.0/24', Gateway: '10.0.1.1', Used: 253, Free: 0 }]);
    assert.equal(wide.Problem, 'all 253 addresses are in use');
    assert.equal(wide.Services, undefined);
    const [verbose] = JSON.parse(await outputOf('network inspect -v wide'));
    assert.equal(verbose.Services.web.Tasks[0].EndpointIP, '10.0.1.3');
    assert.equal(verbose.Attached[0].Name, 'far');
    assert.equal(await outputOf('network inspect -f {{.Driver}} red'), 'bridge\n');
  });

  it('creates overlays in a swarm and bridges elsewhere, unless flags select another type', async () => {
    const daemon = networksDaemon();
    await outputOf('network create a', daemon);
    await outputOf('network create --scope local b', daemon);
    await outputOf('network create -d macvlan -o parent=eth0.7 --subnet 10.7.0.0/24 c', daemon);
    assert.deepEqual(
      [...daemon.asked.swarm, ...daemon.asked.node].map(({ name, driver }) => `${name} ${driver}`),
      ['a overlay', 'b bridge', 'c macvlan'],
    );
    assert.deepEqual(daemon.asked.node[1]?.options, { parent: 'eth0.7' });
    const alone = networksDaemon(false);
    await outputOf('network create d', alone);
    assert.equal(alone.asked.node[0]?.driver, 'bridge');
  });

  it('accepts all flags for an overlay', async () => {
    const daemon = networksDaemon();
    const flags =
      '--subnet 10.5.0.0/16 --subnet fd00:5::/64 --gateway 10.5.0.9 --ip-range 10.5.1.0/24 --aux-address p=10.5.0.3';
    await outputOf(`network create ${flags} --internal --attachable --opt encrypted --label a=b n`, daemon);
    const [spec] = daemon.asked.swarm;
    assert.deepEqual(
      [spec?.subnet, spec?.subnet6, spec?.ipv6, spec?.gateway, spec?.ipRange, spec?.auxAddresses],
      ['10.5.0.0/16', 'fd00:5::/64', true, '10.5.0.9', '10.5.1.0/24', { p: '10.5.0.3' }],
    );
    assert.deepEqual(
      [spec?.internal, spec?.attachable, spec?.encrypted, spec?.labels],
      [true, true, true, { a: 'b' }],
    );
  });

  const refusals: readonly (readonly [string, RegExp])[] = [
    ['create -d host h', /the network host already exists on every node, and there can be only/],
    ['create -d weave w', /use overlay, bridge or macvlan/],
    [
      'create -d overlay --scope local o',
      /--scope local conflicts with the driver overlay, whose networks have/,
    ],
    [
      'create -d bridge --scope swarm o',
      /--scope swarm conflicts with the driver bridge, whose networks have/,
    ],
    ['create -o mtu=9000 o', /unknown option mtu for networks with the driver overlay/],
    ['create --subnet 10.1.0.0/24 --subnet 10.2.0.0/24 o', /one IPv4 and one IPv6 subnet/],
    ['create --gateway fd00::1 o', /always fe80::1/],
    ['create --ipv6=false --subnet fd00::/64 o', /--ipv6=false conflicts with --subnet fd00::\/64/],
    ['connect --link db red web', /find each other by name/],
    ['connect --driver-opt a=b red web', /no driver has options for containers/],
    ['prune --force --filter name=x', /use until=, label= or label!=/],
    ['inspect nowhere', /no such network: nowhere/],
  ];
  for (const [line, message] of refusals) {
    it(`refuses network ${line}`, async () => {
      const { exitCode, stderr } = await runLine(networksDaemon(), `network ${line}`);
      assert.notEqual(exitCode, 0);
      assert.match(stderr, message);
    });
  }

  it('removes networks of the node and the swarm', async () => {
    const daemon = networksDaemon();
    assert.equal(await outputOf('network rm red wide', daemon), 'red\nwide\n');
    assert.deepEqual(daemon.asked.removed, [`node ${RED.id}`, `swarm ${WIDE.id}`]);
  });

  it('prunes the node and the swarm after confirmation, with filters', async () => {
    const daemon = networksDaemon();
    const no = await runLine(daemon, 'network prune', 'n\n');
    assert.equal(daemon.asked.pruned.length, 0);
    assert.match(no.stdout, /not used by at least one container/);
    const yes = await outputOf('network prune --force --filter label=tier=gold --filter label!=old', daemon);
    assert.equal(yes, 'Deleted Networks:\nred\nwide\n\n');
    assert.deepEqual(daemon.asked.pruned[0]?.labels, ['tier=gold', 'old!']);
    assert.deepEqual(daemon.asked.removed, [`swarm ${WIDE.id}`]);
    assert.equal(
      await outputOf('network prune --force --filter label=tier=iron', daemon),
      'Deleted Networks:\nred\n\n',
    );
  });

  it('connects a container with addresses and aliases', async () => {
    const daemon = networksDaemon();
    await outputOf('network connect --ip 172.18.0.9 --ip6 fd00::9 --alias a --alias b red web', daemon);
    assert.deepEqual(daemon.asked.connected, [
      {
        ...{ network: 'red', container: 'web', address: '172.18.0.9', address6: 'fd00::9' },
        ...{ aliases: ['a', 'b'], links: [], driverOpts: {} },
      },
    ]);
    await outputOf('network disconnect --force red web', daemon);
  });
});
