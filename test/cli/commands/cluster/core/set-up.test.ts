import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type EncryptionFacts,
  wantsEncryption,
} from '../../../../../cli/commands/cluster/core/encryption.ts';
import {
  chooseAddress,
  findPath,
  type Neighbor,
  type PortState,
  readChosenAddresses,
} from '../../../../../cli/commands/cluster/core/paths.ts';
import { type Member, planSetUp } from '../../../../../cli/commands/cluster/core/roles.ts';
import {
  portRefusalOf,
  readServerFacts,
  refusalOf,
  type ServerFacts,
} from '../../../../../cli/commands/cluster/core/server-facts.ts';
import { parseSshTarget } from '../../../../../cli/remote/ssh.ts';
import { PORTS_BESIDE_DOCKER } from '../../../../../lib/network/beside-docker.ts';
import { DEFAULT_PORTS } from '../../../../../lib/network/ports.ts';

const READY: ServerFacts = {
  ...{
    hostname: 'a',
    architecture: 'amd64',
    kernel: '6.1.0-18-amd64',
    hasApt: true,
    hasSystemd: true,
    version: '',
  },
  ...{
    freeKibibytes: 10_000_000,
    ufwIsActive: false,
    hasWireguard: true,
    addresses: ['192.0.2.1'],
    holders: [],
  },
};

describe('the facts of a server', () => {
  it('are read from between other output', () => {
    const output = [
      'Welcome to a!',
      ...[
        'skep:hostname=a',
        'skep:architecture=arm64\r',
        'skep:kernel=6.1.0',
        'skep:apt=yes',
        'skep:systemd=yes',
      ],
      ...[
        'skep:version=',
        'skep:free=500',
        'skep:address=10.0.0.1',
        'skep:address=192.0.2.1',
        'skep:address=10.0.0.1',
      ],
      'skep:holder=2377 dockerd',
    ].join('\n');
    assert.deepEqual(readServerFacts(output), {
      ...{
        hostname: 'a',
        architecture: 'arm64',
        kernel: '6.1.0',
        hasApt: true,
        hasSystemd: true,
        version: '',
      },
      ...{
        freeKibibytes: 500,
        ufwIsActive: false,
        hasWireguard: false,
        addresses: ['10.0.0.1', '192.0.2.1'],
      },
      holders: [{ port: 2377, program: 'dockerd' }],
    });
    assert.equal(readServerFacts('Welcome to a!'), undefined);
  });

  const refused: readonly (readonly [Partial<ServerFacts>, RegExp | undefined])[] = [
    [{}, undefined],
    [{ hasApt: false }, /apt-get is not installed/],
    [{ hasSystemd: false }, /systemd is not running/],
    [{ kernel: '5.10.0' }, /5\.10\.0 is older/],
    [{ kernel: '5.15.0' }, undefined],
    [{ freeKibibytes: 100 }, /less than 1 GB/],
  ];
  for (const [change, reason] of refused) {
    it(`${JSON.stringify(change)} are ${reason === undefined ? 'sufficient' : 'refused'}`, () => {
      const refusal = refusalOf({ ...READY, ...change });
      if (reason === undefined) assert.equal(refusal, undefined);
      else assert.match(refusal?.reason ?? '', reason);
    });
  }
});

describe('the ports of a server', () => {
  const heldBy = (program: string, port: number) => ({ ...READY, holders: [{ port, program }] });

  it('only have to be free if its swarm uses them', () => {
    assert.equal(portRefusalOf(heldBy('etcd', 2378), DEFAULT_PORTS)?.reason, 'etcd uses port 2378');
    assert.equal(portRefusalOf(heldBy('etcd', 2388), PORTS_BESIDE_DOCKER)?.reason, 'etcd uses port 2388');
    assert.equal(portRefusalOf(heldBy('etcd', 2388), DEFAULT_PORTS), undefined);
    assert.equal(portRefusalOf({ ...heldBy('etcd', 2378), version: '0.3.0' }, DEFAULT_PORTS), undefined);
  });

  it("must not include that of Docker's overlay, even while it is free", () => {
    const worker = heldBy('dockerd', 7946);
    for (const dataPath of [4787, 4789])
      assert.match(portRefusalOf(worker, { ...DEFAULT_PORTS, dataPath })?.reason ?? '', /4789\/udp/);
    assert.equal(portRefusalOf(worker, { ...DEFAULT_PORTS, dataPath: 5000 }), undefined);
    assert.equal(portRefusalOf(worker, PORTS_BESIDE_DOCKER), undefined);
  });
});

describe('the address of a server', () => {
  const neighbor = (name: string, addresses: string[], paths: Record<string, PortState> = {}): Neighbor => ({
    name,
    facts: { addresses, ufwIsActive: false },
    paths: new Map(Object.entries(paths)),
  });

  it('is the private one if all other servers reach it', () => {
    const server = neighbor('a', ['192.0.2.1', '10.0.0.1']);
    const near = neighbor('b', ['10.0.0.2'], { '10.0.0.1': 'closed', '192.0.2.1': 'closed' });
    const far = neighbor('c', ['192.0.2.3'], { '10.0.0.1': 'blocked', '192.0.2.1': 'open' });
    assert.deepEqual(chooseAddress(server, [server, near]), { address: '10.0.0.1', blocked: [] });
    assert.deepEqual(chooseAddress(server, [server, near, far]), { address: '192.0.2.1', blocked: [] });
  });

  it('is found for the only server', () => {
    const server = neighbor('a', ['192.0.2.1', '10.0.0.1']);
    assert.deepEqual(chooseAddress(server, []), { address: '10.0.0.1', blocked: [] });
  });

  it('is never one that several servers have', () => {
    const server = neighbor('a', ['172.17.0.1', '192.0.2.1']);
    const other = neighbor('b', ['172.17.0.1'], { '192.0.2.1': 'blocked' });
    assert.deepEqual(chooseAddress(server, [server, other]), { address: '192.0.2.1', blocked: ['b'] });
  });

  it('is the one that ssh used if the others reach no address of its interfaces', () => {
    const server = { ...neighbor('a', ['10.0.0.1']), sshAddress: '192.0.2.1' };
    const other = (state: PortState) =>
      neighbor('b', ['10.0.0.2'], { '10.0.0.1': state, '192.0.2.1': 'closed' });
    assert.equal(chooseAddress(server, [server, other('blocked')])?.address, '192.0.2.1');
    assert.equal(chooseAddress(server, [server, other('closed')])?.address, '10.0.0.1');
    const forwarded = { ...server, sshAddress: '127.0.0.1' };
    assert.deepEqual(chooseAddress(forwarded, [forwarded, other('blocked')]), {
      address: '10.0.0.1',
      blocked: ['b'],
    });
  });

  const blocked = { '192.168.1.2': 'blocked', '192.168.2.2': 'blocked' } as const;
  const cloud = neighbor('cloud', ['192.0.2.1'], blocked);
  const office = neighbor('office', ['192.168.1.2'], { ...blocked, '192.0.2.1': 'closed' });

  it('may be behind a router only with encryption, and only if it reaches all others', () => {
    assert.deepEqual(findPath(office, [cloud, office], true, 2377), {
      address: '192.168.1.2',
      isReachable: false,
    });
    assert.match(JSON.stringify(findPath(office, [cloud, office], false, 2377)), /refusal.*needs --encrypt/);
    const home = neighbor('home', ['192.168.2.2'], { ...blocked, '192.0.2.1': 'closed' });
    assert.match(
      JSON.stringify(findPath(home, [cloud, office, home], true, 2377)),
      /refusal.*one has to reach the other/,
    );
  });

  it('stays for a node, so a new server that cannot reach it is refused', () => {
    const first = {
      ...neighbor('a', ['10.0.0.1']),
      sshAddress: '192.0.2.9',
      fixedAddress: '10.0.0.1',
      isMember: true,
    };
    const added = neighbor('b', ['192.0.2.2'], { '10.0.0.1': 'blocked', '192.0.2.9': 'open' });
    assert.match(
      JSON.stringify(findPath(added, [first, added], true, 2377)),
      /refusal.*of a with --advertise-addr 192\.0\.2\.9/,
    );
  });

  it('does not keep new servers out if it is that of a worker behind a router', () => {
    const members = [cloud, office].map((each) => ({
      ...each,
      isMember: true,
      fixedAddress: each.facts.addresses[0],
    }));
    const added = neighbor('b', ['192.0.2.2'], { ...blocked, '192.0.2.1': 'open' });
    assert.deepEqual(findPath(added, [...members, added], true, 2377), {
      address: '192.0.2.2',
      isReachable: true,
    });
  });

  it('can be named, with or without the user', () => {
    const names = ['root@a', 'root@b'];
    assert.deepEqual([...readChosenAddresses(['a=192.0.2.1', 'root@b=10.0.0.2'], names).keys()], names);
    for (const entry of ['192.0.2.1', 'c=192.0.2.1', 'a=eth0', 'a=127.0.0.1', 'a=192.0.2.1; true'])
      assert.throws(() => readChosenAddresses([entry], names), /invalid value/);
  });
});

describe('the encryption of a cluster', () => {
  const [near, near2, far, far2] = ['10.0.0.1', '10.0.0.2', '192.0.2.1', '192.0.2.2'];
  const cases: readonly (readonly [string, Partial<EncryptionFacts>, boolean])[] = [
    ['new servers with public addresses', { joining: [far, far2] }, true],
    ['the same with --encrypt=false', { joining: [far, far2], requested: false }, false],
    ['a private network', { joining: [near, near2] }, false],
    ['the same with --encrypt', { joining: [near, near2], requested: true }, true],
    ['a single server', { joining: [far] }, false],
    ['the second server of a public one', { existing: [far], joining: [far2] }, true],
    ['the first public server of a private network', { existing: [near, near2], joining: [far] }, true],
    ['a swarm that was left plain on the internet', { existing: [far, far2], joining: ['192.0.2.3'] }, false],
    ['a swarm that encrypts', { existing: [near], joining: [near2], isOn: true }, true],
  ];
  for (const [name, facts, expected] of cases) {
    it(`is ${expected ? 'on' : 'off'} for ${name}`, () => {
      assert.equal(
        wantsEncryption({ requested: undefined, isOn: false, existing: [], joining: [], ...facts }),
        expected,
      );
    });
  }
});

describe('the roles of servers', () => {
  const server = (name: string, swarmState = 'inactive', role = '', clusterId = 'one'): Member => ({
    name,
    info: { swarmState, role, clusterId, error: '' } as Member['info'],
  });
  const names = (servers: readonly Member[]) => servers.map(({ name }) => name);
  const outcome = (servers: readonly Member[], managers?: number) => {
    const { first, joining, promoted, refused } = planSetUp(servers, managers);
    return {
      first: first?.name,
      joining: joining.map((each) => `${each.server.name} ${each.role}`),
      promoted: names(promoted),
      refused: names(refused.map((each) => each.server)),
    };
  };
  const NOTHING = { first: undefined, joining: [], promoted: [], refused: [] };

  it('are three managers for three or more new servers, and one manager for two', () => {
    const four = ['a', 'b', 'c', 'd'].map((name) => server(name));
    assert.deepEqual(outcome(four), {
      ...NOTHING,
      first: 'a',
      joining: ['b manager', 'c manager', 'd worker'],
    });
    assert.deepEqual(outcome(four.slice(0, 2)), { ...NOTHING, first: 'a', joining: ['b worker'] });
    assert.deepEqual(outcome(four, 1).joining, ['b worker', 'c worker', 'd worker']);
  });

  it('are never that of a manager for a server that others cannot reach', () => {
    const routed = { ...server('a'), isReachable: false };
    assert.deepEqual(outcome([routed, server('b'), server('c')]), {
      ...NOTHING,
      first: 'b',
      joining: ['a worker', 'c worker'],
    });
    const member = { ...server('a', 'active', 'worker'), isReachable: false };
    assert.deepEqual(outcome([member, server('b', 'active', 'manager'), server('c'), server('d')]), {
      ...NOTHING,
      joining: ['c manager', 'd manager'],
    });
  });

  it('start no second swarm while a node of the first one does not answer', () => {
    assert.throws(
      () => planSetUp([server('b')], undefined, ['a']),
      /no manager of the cluster answers: cannot reach a$/,
    );
    assert.equal(
      planSetUp([server('a'), server('b')], undefined, ['a']).first?.name,
      'a',
      'a has left its swarm',
    );
  });

  it('are listed as managers only if they have that role in the end', () => {
    assert.deepEqual(names(planSetUp([server('a'), server('b', 'active', 'manager')]).managers), ['b']);
    const three = [server('a', 'active', 'worker'), server('b', 'active', 'manager'), server('c')];
    assert.deepEqual(names(planSetUp(three).managers), ['b', 'c', 'a']);
  });

  it('stay the same in a complete cluster', () => {
    const complete = [server('a', 'active', 'manager'), server('b', 'active', 'worker')];
    assert.deepEqual(outcome(complete), NOTHING);
  });

  it('are completed by promoting workers before new servers become managers', () => {
    const incomplete = [server('a', 'active', 'worker'), server('b', 'active', 'manager'), server('c')];
    assert.deepEqual(outcome(incomplete), { ...NOTHING, joining: ['c manager'], promoted: ['a'] });
  });

  it('exclude nodes of another swarm and nodes with errors', () => {
    const mixed = [
      server('a', 'active', 'manager'),
      server('b', 'active', 'manager', 'other'),
      server('c', 'locked'),
    ];
    assert.deepEqual(outcome(mixed), { ...NOTHING, refused: ['b', 'c'] });
  });
});

describe('an SSH address', () => {
  const read = [
    ['root@a', 'root@a', undefined],
    ['ssh://root@a.example.com:2222/', 'root@a.example.com', '2222'],
    ['root@[2001:db8::1]:22', 'root@2001:db8::1', '22'],
    ['inside', 'inside', undefined],
  ] as const;
  for (const [text, destination, port] of read) {
    it(`can be ${text}`, () => {
      const target = parseSshTarget(text);
      assert.deepEqual([target.destination, target.port], [destination, port]);
    });
  }

  for (const text of ['', '-oProxyCommand=x', 'root@-x', 'a b', 'root@a,root@b', 'root@a:x']) {
    it(`cannot be "${text}"`, () => {
      assert.throws(() => parseSshTarget(text), /invalid server/);
    });
  }
});
