import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { contextsOf } from '../../../lib/containers/security-modules.ts';
import { checkHost, NO_SWARM, type SwarmFacts } from '../../../lib/host-check/check-host.ts';
import type { Finding } from '../../../lib/host-check/finding.ts';
import type { HostFacts } from '../../../lib/host-check/host-facts.ts';
import type { PeerFacts } from '../../../lib/host-check/peer-check.ts';

const GIB = 1024 ** 3;
const HOST: HostFacts = {
  isRoot: true,
  kernel: {
    release: '6.1.0-28-amd64',
    features: { overlay: 'here', veth: 'here', vxlan: 'here', nftables: 'here', wireguard: 'here' },
    hasModules: true,
  },
  controlGroups: { version: 2, controllers: ['cpuset', 'cpu', 'io', 'memory', 'pids'] },
  isClockSynchronized: true,
  disk: {
    folder: '/var/lib/skep',
    fileSystem: 'ext4',
    isReadOnly: false,
    sizeBytes: 100 * GIB,
    freeBytes: 60 * GIB,
    files: 1_000,
    freeFiles: 900,
  },
  portHolders: [],
  firewall: { nftVersion: '1.0.6', hasIptables: true, chains: [], hasUfw: false },
  otherPrograms: { docker: false, networkdRemovesRules: false, networkManagerTakesInterfaces: false },
  appArmor: null,
  selinux: null,
  haproxyVersion: '2.6.12',
  hasRsync: true,
  hasRestic: true,
  routes: ['192.168.1.0/24'],
};
const PEER: PeerFacts = {
  hostname: 'h2',
  address: '192.168.1.2',
  there: [{ port: 7946, reached: true }],
  back: [{ port: 7946, reached: true }],
  wasAsked: true,
  smallPacket: true,
  largePacket: true,
  largeBytes: 1450,
  clockAheadMs: 0,
};
const HOLDER = { protocol: 'tcp', port: 2377, address: '', pid: 7, program: 'nginx', isSkep: false } as const;
const DROPPING = { name: 'FORWARD', hook: 'forward', policy: 'drop' } as const;

/** Returns the findings that are not fine as `subject: state`, and whether they have a remedy. */
function problems(host: Partial<HostFacts>, swarm: Partial<SwarmFacts> = {}): readonly string[] {
  return checkHost({ ...HOST, ...host }, { ...NO_SWARM, ...swarm })
    .filter(({ state }) => state !== 'fine')
    .map(({ subject, state, remedy }) => `${subject}: ${state}${remedy === '' ? '' : ', with a remedy'}`);
}

function about(findings: readonly Finding[], subject: string): string {
  const found = findings.find((finding) => finding.subject === subject);
  assert.ok(found !== undefined, subject);
  return `${found.text} → ${found.remedy}`;
}

describe('checkHost', () => {
  it('finds no problems on a normal server', () => {
    assert.deepEqual(problems({}), []);
    assert.deepEqual(problems({}, { peers: [PEER] }), []);
  });

  it('reports missing kernel features and their effects', () => {
    const without = (feature: string) => ({
      kernel: { ...HOST.kernel, features: { ...HOST.kernel.features, [feature]: 'missing' as const } },
    });
    assert.deepEqual(problems(without('vxlan')), ['vxlan: fails, with a remedy']);
    assert.deepEqual(problems(without('wireguard')), ['wireguard: worse, with a remedy']);
    assert.deepEqual(problems({ kernel: { ...HOST.kernel, release: '5.10.0-30-amd64' } }), [
      'kernel: fails, with a remedy',
    ]);
    assert.deepEqual(problems({ kernel: { ...HOST.kernel, release: '5.15.0-91-generic' } }), [
      'kernel: worse, with a remedy',
    ]);
  });

  it('advises to install rsync and restic, without an error', () => {
    const without = { hasRsync: false, hasRestic: false };
    assert.deepEqual(problems(without), [
      'volume moves: worse, with a remedy',
      'backups: worse, with a remedy',
    ]);
    assert.match(about(checkHost({ ...HOST, ...without }), 'volume moves'), /→ apt-get install rsync$/);
  });

  it('suggests a reboot if the modules of the running kernel were replaced', () => {
    const kernel = {
      ...HOST.kernel,
      features: { ...HOST.kernel.features, vxlan: 'missing' },
      hasModules: false,
    } as const;
    assert.match(about(checkHost({ ...HOST, kernel }), 'vxlan'), /→ reboot$/);
  });

  it('reports which limits are not supported', () => {
    const controlGroups = { version: 2, controllers: ['cpuset', 'cpu', 'io', 'pids'] } as const;
    const finding = about(checkHost({ ...HOST, controlGroups }), 'control groups');
    assert.match(finding, /without memory.*--limit-memory.*cgroup_enable=memory/);
    assert.deepEqual(problems({ controlGroups: { version: null, controllers: [] } }), [
      'control groups: fails, with a remedy',
    ]);
  });

  it('refuses disks that are full, read-only, or do not support overlay mounts', () => {
    for (const change of [
      { freeBytes: 1_000 },
      { isReadOnly: true },
      { fileSystem: 'nfs4' },
      { freeFiles: 0 },
    ]) {
      assert.deepEqual(problems({ disk: { ...HOST.disk, ...change } }), ['disk: fails, with a remedy']);
    }
    assert.deepEqual(problems({ disk: { ...HOST.disk, fileSystem: 'tmpfs' } }), [
      'disk: worse, with a remedy',
    ]);
    assert.deepEqual(problems({ disk: { ...HOST.disk, freeBytes: 5 * GIB } }), [
      'disk: worse, with a remedy',
    ]);
  });

  it('reports missing support for the security modules of the kernel', () => {
    const contexts = contextsOf('process = "u:r:container_t:s0"\nfile = "u:r:container_file_t:s0"\n') ?? null;
    assert.deepEqual(problems({ appArmor: { hasLoader: true }, selinux: { contexts, canStart: true } }), []);
    const loader = { appArmor: { hasLoader: false } };
    assert.deepEqual(problems(loader), ['AppArmor: worse, with a remedy']);
    assert.match(about(checkHost({ ...HOST, ...loader }), 'AppArmor'), /apparmor_parser .*→ apt-get install/);
    for (const selinux of [
      { contexts: null, canStart: false },
      { contexts, canStart: false },
    ])
      assert.deepEqual(problems({ selinux }), ['SELinux: worse, with a remedy']);
    const without = checkHost({ ...HOST, selinux: { contexts: null, canStart: false } });
    assert.match(about(without, 'SELinux'), /no label for containers.*→ .*selinux\.sh load/);
  });

  it('reports which program uses a port, with a lower severity on a worker for ports of managers', () => {
    assert.match(about(checkHost({ ...HOST, portHolders: [HOLDER] }), 'port 2377/tcp'), /in use by nginx/);
    assert.deepEqual(problems({ portHolders: [HOLDER] }), ['port 2377/tcp: fails, with a remedy']);
    assert.deepEqual(problems({ portHolders: [HOLDER] }, { isWorker: true }), [
      'port 2377/tcp: worse, with a remedy',
    ]);
  });

  it('accepts ports that Skep or VXLAN in the kernel uses', () => {
    const kernels = {
      protocol: 'udp',
      port: 4789,
      address: '',
      pid: null,
      program: '',
      isSkep: false,
    } as const;
    assert.deepEqual(problems({ portHolders: [{ ...HOLDER, isSkep: true }, kernels] }), []);
  });

  it('reports firewall rules that drop packets, except those that skepd can change', () => {
    const firewall = (chain: object) => ({
      firewall: { ...HOST.firewall, chains: [{ ...DROPPING, family: 'ip', table: 'filter', ...chain }] },
    });
    assert.deepEqual(problems(firewall({})), []);
    assert.deepEqual(problems({ firewall: { ...firewall({}).firewall, hasIptables: false } }), [
      'firewall: fails, with a remedy',
    ]);
    const own = firewall({ family: 'inet', table: 'mine', name: 'forward' });
    assert.match(about(checkHost({ ...HOST, ...own }), 'firewall'), /nft 'add rule inet mine forward/);
    for (const nftVersion of [null, '0.9.8']) {
      const old = { firewall: { ...HOST.firewall, nftVersion } };
      assert.deepEqual(problems(old), ['firewall: fails, with a remedy']);
    }
    for (const nftVersion of ['1.0.10', '1.1.3', '2.0', ''])
      assert.deepEqual(problems({ firewall: { ...HOST.firewall, nftVersion } }), []);
  });

  it('blames no firewall for a node that is down, or that only drops the test of the overlay', () => {
    const end = (name: string) => ({ nodeId: name, hostname: name, address: '192.0.2.1', largeBytes: 1450 });
    const peers = [{ ...end('b'), there: [], back: [], wasAsked: true, smallPacket: false }];
    const found = (changes: object) =>
      about(checkHost(HOST, { ...NO_SWARM, own: end('a'), peers, ...changes }), 'node b');
    assert.match(found({}), /no overlay packet/);
    assert.match(found({ downNodes: ['b'] }), /it is down/);
    const reports = [{ origin: end('b'), paths: [{ ...end('a'), smallPacket: true, largePacket: true }] }];
    assert.match(found({ others: { reports, untested: [] } }), /both nodes reach each other/);
  });

  it('reports programs that undo changes by Skep', () => {
    const otherPrograms = { docker: true, networkdRemovesRules: true, networkManagerTakesInterfaces: true };
    assert.deepEqual(problems({ otherPrograms }), [
      'systemd-networkd: worse, with a remedy',
      'NetworkManager: worse, with a remedy',
    ]);
  });

  it('reports routes that cover all address pools or hide a network', () => {
    assert.deepEqual(problems({ routes: ['10.1.0.0/16'] }), []);
    assert.deepEqual(problems({ routes: ['10.0.0.0/8'] }), ['addresses: fails, with a remedy']);
    const networks = [{ name: 'front', subnet: '10.0.1.0/24' }];
    assert.deepEqual(problems({ routes: ['10.0.0.0/16'] }, { networks }), [
      'addresses: worse, with a remedy',
    ]);
    const nodes = [{ name: 'h2', subnet: '10.255.0.2/32', isNode: true }];
    assert.deepEqual(problems({ routes: ['10.255.0.0/24'] }, { networks: nodes }), [
      'addresses: worse, with a remedy',
    ]);
  });

  it('reports connections between nodes that are blocked in one direction', () => {
    const closed = [{ port: 7946, reached: false }];
    const peer = (change: Partial<PeerFacts>) => problems({}, { peers: [{ ...PEER, ...change }] });
    for (const change of [
      { there: closed },
      { back: closed },
      { smallPacket: false, largePacket: false },
      { largePacket: false },
      { clockAheadMs: -600_000 },
    ]) {
      assert.deepEqual(peer(change), ['node h2: fails, with a remedy'], JSON.stringify(change));
    }
    assert.deepEqual(peer({ clockAheadMs: 60_000 }), ['node h2: worse, with a remedy']);
    assert.deepEqual(peer({ there: closed, back: closed }).length, 2);
  });
});
