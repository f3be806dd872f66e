import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { EMPTY_IMAGE_CONFIG } from '../../../../agent/images/store/image-config.ts';
import type { ResolvedImage } from '../../../../agent/images/store/image-store.ts';
import { containerRequest } from '../../../../agent/launch/request/container-request.ts';
import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import type { Task } from '../../../../lib/domain/objects.ts';
import { controlGroup } from '../../../samples/container.ts';
import { image } from '../../../samples/image.ts';
import { sampleTask } from '../../swarm/worker/sample-task.ts';

const IMAGE: ResolvedImage = {
  image: image({
    config: {
      ...EMPTY_IMAGE_CONFIG,
      entrypoint: ['/entry'],
      cmd: ['serve'],
      env: ['PATH=/bin', 'A=image'],
      workingDir: '/srv',
      user: 'nobody',
    },
  }),
  layerFolders: ['/layers/1'],
};
const FACTS = {
  hostname: 'h1',
  resolverAddress: '169.254.1.1',
  hostResolvConf: 'nameserver 9.9.9.9\n',
  logPath: '/log',
};

function withContainer(changes: Partial<ContainerSpec>, task: Partial<Task> = {}): Task {
  const base = sampleTask(task);
  return { ...base, spec: { ...base.spec, container: { ...base.spec.container, ...changes } } };
}

function request(task: Task) {
  return containerRequest(task, IMAGE, { kind: 'none' }, FACTS);
}

describe('the container of a task', () => {
  it('runs the entrypoint of the image with the default arguments', () => {
    assert.deepEqual(request(sampleTask()).argv, ['/entry', 'serve']);
  });

  it('can replace the arguments, or both entrypoint and arguments', () => {
    assert.deepEqual(request(withContainer({ args: ['once'] })).argv, ['/entry', 'once']);
    assert.deepEqual(request(withContainer({ command: ['/other'] })).argv, ['/other']);
  });

  it('has the security options of the service, and the default seccomp profile', () => {
    const plain = request(sampleTask());
    assert.deepEqual([plain.seccompProfile, plain.noNewPrivileges], [undefined, false]);
    const requested = request(withContainer({ seccompProfile: 'unconfined', noNewPrivileges: true }));
    assert.deepEqual([requested.seccompProfile, requested.noNewPrivileges], ['unconfined', true]);
  });

  it('is refused if neither the image nor the service has a command', () => {
    const bare = {
      ...IMAGE,
      image: { ...IMAGE.image, config: { ...IMAGE.image.config, entrypoint: [], cmd: [] } },
    };
    assert.throws(
      () => containerRequest(sampleTask(), bare, { kind: 'none' }, FACTS),
      /no command specified/,
    );
  });

  it('prefers environment variables of the service to those of the image, and expands templates', () => {
    const { env } = request(
      withContainer({ env: ['A=service', 'WHO={{.Task.Name}} on {{.Node.Hostname}}'] }),
    );
    assert.ok(env.includes('PATH=/bin'));
    assert.ok(env.includes('A=service'));
    assert.ok(env.includes('WHO=web.3.task1 on h1'));
  });

  it('is refused if a template has an unknown field', () => {
    assert.throws(
      () => request(withContainer({ env: ['A={{.Nothing}}'] })),
      /invalid template \{\{\.Nothing\}\} in "A=\{\{\.Nothing\}\}": unknown field/,
    );
  });

  it('uses the DNS server of the node, or that of the host on the host network', () => {
    const files = (task: Task, kind: 'none' | 'host') => containerRequest(task, IMAGE, { kind }, FACTS).files;
    const resolv = (kind: 'none' | 'host') =>
      files(sampleTask(), kind).find(({ target }) => target === '/etc/resolv.conf')?.content ?? '';
    assert.match(resolv('none'), /^nameserver 169\.254\.1\.1\n/);
    assert.equal(resolv('host'), FACTS.hostResolvConf);
  });

  it('uses its configured DNS servers, after the node if that resolves names on its networks', () => {
    const servers = (task: Task, kind: 'none' | 'host') =>
      containerRequest(task, IMAGE, { kind }, FACTS)
        .files.find(({ target }) => target === '/etc/resolv.conf')
        ?.content.match(/(?<=^nameserver ).+$/gm);
    const alone = withContainer({ dns: ['9.9.9.10', '9.9.9.11'] });
    const attached = { ...alone, attachments: [{ networkId: 'n', address: '10.0.0.9', aliases: [] }] };
    assert.deepEqual(servers(alone, 'none'), ['9.9.9.10', '9.9.9.11']);
    assert.deepEqual(servers(alone, 'host'), ['9.9.9.10', '9.9.9.11']);
    assert.deepEqual(servers(attached, 'none'), ['169.254.1.1', '9.9.9.10', '9.9.9.11']);
  });

  it('has its own address in /etc/hosts', () => {
    const task = sampleTask({ attachments: [{ networkId: 'n', address: '10.0.0.9', aliases: [] }] });
    const hosts = request(task).files.find(({ target }) => target === '/etc/hosts')?.content ?? '';
    assert.match(hosts, /^10\.0\.0\.9 task1$/m);
  });

  it('has the groups, limits, kernel settings, OOM score and /dev/shm size of the service', () => {
    const requested = {
      groups: ['wheel'],
      ulimits: [{ name: 'nofile', soft: 1, hard: 2 }],
      sysctls: { 'net.core.somaxconn': '1' },
      oomScoreAdj: -5,
      shmSizeBytes: 4_096,
    };
    const { groups, ulimits, sysctls, oomScoreAdj, shmSizeBytes } = request(withContainer(requested));
    assert.deepEqual({ groups, ulimits, sysctls, oomScoreAdj, shmSizeBytes }, requested);
  });

  it('mounts prepared volumes at their targets', () => {
    const task = withContainer({
      mounts: [
        { kind: 'volume', source: 'db', target: '/db', readOnly: true },
        { kind: 'volume', source: '', target: '/own', readOnly: false },
        { kind: 'volume', source: 'db', target: '/part', readOnly: true, subpath: 'a/b' },
      ],
    });
    const volumeFolders = new Map([
      ['/db', '/volumes/db/data'],
      ['/part', '/volumes/db/data'],
      ['/own', '/volumes/task1-1/data'],
    ]);
    const { binds } = containerRequest(task, IMAGE, { kind: 'none' }, { ...FACTS, volumeFolders });
    assert.deepEqual(binds, [
      { source: '/volumes/db/data', target: '/db', readOnly: true, propagation: 'rprivate', isManaged: true },
      {
        source: '/volumes/task1-1/data',
        target: '/own',
        readOnly: false,
        propagation: 'rprivate',
        isManaged: true,
      },
      {
        source: '/volumes/db/data',
        target: '/part',
        readOnly: true,
        propagation: 'rprivate',
        isManaged: true,
        below: 'a/b',
      },
    ]);
    assert.throws(() => request(task), /volume at \/db was not prepared/);
  });

  it('has the hostname of the node with the host UTS namespace, and the defaults of the node', () => {
    const task = withContainer({ utsMode: 'host', ipcMode: 'none' });
    const defaults = { noNewPrivileges: true };
    const { hostname, env, files, utsNamespace, ipcSharing, noNewPrivileges } = containerRequest(
      task,
      IMAGE,
      { kind: 'none' },
      { ...FACTS, defaults },
    );
    assert.deepEqual(
      [hostname, utsNamespace, ipcSharing, noNewPrivileges],
      ['h1', { kind: 'host' }, 'none', true],
    );
    assert.ok(env.includes('HOSTNAME=h1'));
    assert.equal(files.find(({ target }) => target === '/etc/hostname')?.content, 'h1\n');
  });

  it('has a TERM variable with a terminal, which the user can replace', () => {
    const terms = (changes: Partial<ContainerSpec>) =>
      request(withContainer(changes)).env.filter((variable) => variable.startsWith('TERM='));
    assert.deepEqual(terms({ tty: true }), ['TERM=xterm']);
    assert.deepEqual(terms({ tty: true, env: ['TERM=screen'] }), ['TERM=screen']);
    assert.deepEqual(terms({}), []);
  });

  it('has the user and working directory of the image, unless the service sets others', () => {
    assert.equal(request(sampleTask()).user, 'nobody');
    assert.equal(request(sampleTask()).workdir, '/srv');
    assert.equal(request(withContainer({ user: 'root', workdir: '/' })).user, 'root');
  });

  it('has the privileges, devices and control group of its service', () => {
    const limits = controlGroup({ cpuShares: 512 });
    const mapping = { pathOnHost: '/dev/fuse', pathInContainer: '/dev/fuse', permissions: 'rw' };
    const devices = { mappings: [mapping], rules: ['c 10:* r'] };
    const requested = request(withContainer({ privileged: true, devices, controlGroup: limits }));
    assert.equal(requested.privileged, true);
    assert.deepEqual([requested.devices, requested.deviceRules], [[mapping], ['c 10:* r']]);
    assert.deepEqual(requested.controlGroup, limits);
    const plain = request(sampleTask());
    for (const key of ['privileged', 'devices', 'deviceRules', 'controlGroup'])
      assert.ok(!(key in plain), key);
  });

  it('has the memory reservation of its service', () => {
    const { spec } = sampleTask();
    const task = sampleTask({ spec: { ...spec, reservations: { memoryBytes: 8 << 20 } } });
    assert.equal(request(task).memoryReservationBytes, 8 << 20);
    assert.equal(request(sampleTask()).memoryReservationBytes, null);
  });

  it('has environment variables and devices for its generic resources', () => {
    const items = [
      { kind: 'GPU', name: 'B', count: 1 },
      { kind: 'SSD', count: 2 },
    ];
    const genericDevices = [
      { kind: 'GPU', name: 'A', paths: ['/dev/a'] },
      { kind: 'GPU', name: 'B', paths: ['/dev/b', '/dev/all'] },
    ];
    const task = withContainer({ env: ['DOCKER_RESOURCE_GPU=mine'] }, { assignedGeneric: { items } });
    const made = containerRequest(task, IMAGE, { kind: 'none' }, { ...FACTS, genericDevices });
    assert.deepEqual(
      made.devices?.map(({ pathOnHost, permissions }) => `${pathOnHost} ${permissions}`),
      ['/dev/b rwm', '/dev/all rwm'],
    );
    const variables = made.env.filter((line) => line.startsWith('DOCKER_RESOURCE'));
    assert.deepEqual(variables, ['DOCKER_RESOURCE_GPU=B', 'DOCKER_RESOURCE_SSD=2']);
  });

  it('has volumes for those of its image, and binds with the requested recursion', () => {
    const config = { ...IMAGE.image.config, volumes: ['/data', '/taken'] };
    const image = { ...IMAGE, image: { ...IMAGE.image, config } };
    const task = withContainer({
      mounts: [{ kind: 'bind', source: '/a', target: '/taken', readOnly: true, recursive: 'writable' }],
    });
    const volumeFolders = new Map([['/data', '/volumes/1']]);
    const { binds } = containerRequest(task, image, { kind: 'none' }, { ...FACTS, volumeFolders });
    assert.deepEqual(binds, [
      { source: '/a', target: '/taken', readOnly: true, propagation: 'rprivate', recursive: 'writable' },
      { source: '/volumes/1', target: '/data', readOnly: false, propagation: 'rprivate', isManaged: true },
    ]);
  });
});
