import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SERVICE_FIELDS } from '../../stack/compose/service-schema.ts';
import { OLDER_LIMITS } from '../../stack/desired/deploy-keys.ts';
import type { DesiredService } from '../../stack/desired/objects.ts';
import { NOT_IN_SWARM, SERVICE_HANDLERS } from '../../stack/desired/service.ts';
import { desired, type Files, findingsOf } from './reading.ts';

function serviceOf(files: Files | string): DesiredService {
  const { result } = desired(files);
  const [service] = result?.services ?? [];
  if (service === undefined) throw new Error(findingsOf(files).join('\n'));
  return service;
}

function web(body: string): string {
  return `services:\n  web:\n    image: web\n${body}`;
}

/** The keys of services that have an effect or cause a warning. */
const KNOWN_KEYS: ReadonlySet<string> = new Set([
  ...[SERVICE_HANDLERS, OLDER_LIMITS, NOT_IN_SWARM].flatMap((table) => Object.keys(table)),
  'build',
  'image',
  'ports',
  'deploy',
  'scale',
  'networks',
  'network_mode',
  'secrets',
  'configs',
  'depends_on',
  'env_file',
  'label_file',
  'x-ingress',
  'x-schedule',
  'x-drain',
  'x-before-deploy',
  'x-after-deploy',
  'x-sidecars',
]);

describe('the service of a stack', () => {
  it('has the same name and labels as with Docker', () => {
    const { spec } = serviceOf(web('    labels: [a=b]\n    deploy: {labels: {c: d}}\n'));
    const { name, labels, task } = spec;
    assert.equal(name, 'shop_web');
    assert.deepEqual(labels, {
      ...{ 'com.docker.stack.namespace': 'shop', 'com.docker.stack.image': 'web', c: 'd' },
    });
    assert.equal(task.container.image, 'web:latest');
    assert.deepEqual(task.container.labels, { 'com.docker.stack.namespace': 'shop', a: 'b' });
    assert.deepEqual(task.networks, [{ target: 'shop_default', aliases: ['web'] }]);
  });

  it('supports options that Docker ignores without a warning', () => {
    const { spec } = serviceOf(
      web(
        [
          '    privileged: true\n    devices: ["/dev/fuse"]\n    shm_size: 1g\n    security_opt: [no-new-privileges]',
          '    pid: host\n    ipc: host\n    userns_mode: host\n    mem_limit: 64m\n    cpus: 0.5\n    pids_limit: 9',
          '    restart: on-failure:3\n    init: true\n    gpus: [{count: 2}]\n    ulimits: {nofile: {soft: 1, hard: 2}}\n',
        ].join('\n'),
      ),
    );
    const { container, limits, reservations, restart } = spec.task;
    const { privileged, shmSizeBytes, noNewPrivileges, pidMode, ipcMode, usernsMode, init, ulimits } =
      container;
    assert.deepEqual(
      { privileged, shmSizeBytes, noNewPrivileges, pidMode, ipcMode, usernsMode, init, ulimits },
      {
        ...{
          privileged: true,
          shmSizeBytes: 2 ** 30,
          noNewPrivileges: true,
          pidMode: 'host',
          ipcMode: 'host',
        },
        ...{ usernsMode: 'host', init: true, ulimits: [{ name: 'nofile', soft: 1, hard: 2 }] },
      },
    );
    assert.equal(container.devices?.mappings[0]?.pathOnHost, '/dev/fuse');
    assert.deepEqual(limits, { memoryBytes: 64 * 2 ** 20, nanoCpus: 5e8, pids: 9 });
    assert.deepEqual(reservations.generic?.items, [{ kind: 'GPU', count: 2 }]);
    assert.deepEqual([restart.condition, restart.maxAttempts], ['on-failure', 3]);
  });

  it('defines the AppArmor profile and SELinux labels of containers and folders', () => {
    const { container } = serviceOf(
      web(
        [
          '    security_opt: ["apparmor:strict", "label:type:mine_t", "label=level:s0"]',
          '    volumes: ["/a:/a:z", {type: bind, source: /b, target: /b, bind: {selinux: Z}}, "/c:/c"]\n',
        ].join('\n'),
      ),
    ).spec.task;
    assert.equal(container.apparmorProfile, 'strict');
    assert.deepEqual(container.selinux, { type: 'mine_t', level: 's0' });
    const relabels = container.mounts.map((mount) => mount.kind === 'bind' && mount.relabel);
    assert.deepEqual(relabels, ['shared', 'private', undefined]);
  });

  it('has dependencies, secrets and configs', () => {
    const { dependsOn, secrets, configs } = serviceOf(
      [
        web('    depends_on: {db: {condition: service_healthy, restart: true}}\n'),
        '    secrets: [key]\n    configs: [{source: conf, target: /etc/c, uid: "5", mode: 0400}]\n',
        '  db: {image: db}\n',
        'secrets: {key: {external: true}}\nconfigs: {conf: {content: "a$$b"}}\n',
      ].join(''),
    );
    const withoutPlace = (list: readonly object[]) => list.map((item) => ({ ...item, place: undefined }));
    const place = undefined;
    assert.deepEqual(withoutPlace(dependsOn), [
      { service: 'shop_db', condition: 'service_healthy', restart: true, place },
    ]);
    assert.deepEqual(withoutPlace(secrets), [
      { name: 'key', target: 'key', uid: '0', gid: '0', mode: 0o444, place },
    ]);
    assert.deepEqual(withoutPlace(configs), [
      { name: 'shop_conf', target: '/etc/c', uid: '5', gid: '0', mode: 0o400, place },
    ]);
  });

  it('defines the signal that tasks get when a secret changes', () => {
    const secrets = (word: string) =>
      `${web(`    secrets: [{source: key, x-on-change: ${word}}]\n`)}secrets: {key: {external: true}}\n`;
    const [{ onChange, signal } = {}] = serviceOf(secrets('signal=HUP')).secrets;
    assert.deepEqual([onChange, signal], ['signal', 'HUP']);
    assert.match(findingsOf(secrets('reload')).join(), /secrets: invalid x-on-change "reload"/);
  });

  it('cannot have a number of replicas in global mode', () => {
    assert.deepEqual(findingsOf(web('    deploy: {mode: global, replicas: 3}\n')), [
      'stack.yml:4:38: services.web.deploy.replicas: replicas cannot be used with a global service',
    ]);
  });

  it('is refused with the position of each invalid value', () => {
    const text = web(
      '    user: a b\n    environment: {OK: 1}\n    volumes: ["/a:/t", "/b:/t"]\n    deploy: {placement: {constraints: [node.role=x]}}\n    stop_signal: SIGNO\n',
    );
    assert.deepEqual(
      findingsOf(text).map((line) => line.slice(0, 60)),
      [
        'stack.yml:4:11: service "shop_web": invalid user "a b": expe',
        'stack.yml:6:24: service "shop_web": two mounts have the targ',
        'stack.yml:7:40: invalid constraint "node.role=x": the operat',
        'stack.yml:8:18: service "shop_web": stop-signal: unknown sig',
      ],
    );
  });
});

describe('a key that a swarm does not support', () => {
  it('causes a warning with its position and an alternative', () => {
    assert.deepEqual(findingsOf(web('    container_name: w\n    links: [db]\n')), [
      'stack.yml:4:5: services.web.container_name is not supported in a swarm (tasks are named after their service: on a manager, skep logs and skep exec accept SERVICE.1)',
      'stack.yml:5:5: services.web.links is not supported in a swarm (services in the same network find each other by name)',
    ]);
  });

  it('is not ignored without a warning', () => {
    assert.deepEqual(
      Object.keys(SERVICE_FIELDS).filter((key) => !KNOWN_KEYS.has(key)),
      [],
    );
  });

  it('causes a warning if it is a label of Traefik on containers', () => {
    assert.match(
      findingsOf(web('    labels: {traefik.enable: "true"}\n'))[0] ?? '',
      /stack.yml:4:5: services.web.labels: Traefik reads the labels of services/,
    );
  });
});

describe('the other objects of a stack', () => {
  it('are all secrets and configs, but only the networks that services use', () => {
    const { result } = desired({
      'stack.yml': [
        web('    networks: {front: {aliases: [w]}, out: }\n'),
        'networks:\n  front: {driver_opts: {encrypted: ""}, ipam: {config: [{subnet: 10.9.0.0/24}]}}\n',
        '  out: {external: true, name: public}\n  unused: {}\n',
        'secrets: {a: {file: ./a}}\nconfigs: {b: {file: b, template_driver: golang}}\n',
      ].join(''),
      ...{ a: new Uint8Array([0, 255]), b: '{{.Node.ID}}' },
    });
    const [front, ...others] = result?.networks ?? [];
    assert.deepEqual(front?.spec, {
      ...{ name: 'shop_front', labels: { 'com.docker.stack.namespace': 'shop' }, driver: 'overlay' },
      ...{ internal: false, attachable: false, ingress: false, subnet: '10.9.0.0/24', encrypted: true },
    });
    assert.deepEqual(others, []);
    assert.deepEqual(
      result?.externalNetworks.map(({ name }) => name),
      ['public'],
    );
    assert.deepEqual(
      result?.secrets.map(({ name, content }) => [name, [...(content ?? [])]]),
      [['shop_a', [0, 255]]],
    );
    assert.deepEqual(
      result?.configs.map(({ name, templateDriver }) => [name, templateDriver]),
      [['shop_b', 'golang']],
    );
  });

  it('are refused with the position of the invalid value', () => {
    const found = findingsOf(
      web(
        '    networks: [front]\nnetworks:\n  front:\n    labels: {a: b}\n    ipam: {config: [{subnet: 10.9.0.1/24}]}\n',
      ),
    );
    assert.match(found.join('\n'), /^stack.yml:8:30: networks.front: .*has host bits set/);
  });

  it('do not include dependency cycles', () => {
    const text =
      'services:\n  a: {image: x, depends_on: [b]}\n  b: {image: x, depends_on: [c]}\n  c: {image: x, depends_on: [a]}\n';
    const { result } = desired(text);
    assert.deepEqual(findingsOf(text), [
      'stack.yml:4:30: dependency cycle between services, shop_a → shop_b → shop_c → shop_a: the dependency is ignored',
    ]);
    assert.deepEqual(
      result?.services.map(({ dependsOn }) => dependsOn.length),
      [1, 1, 0],
    );
  });

  it('must be defined if a service uses them', () => {
    const found = findingsOf(web('    networks: [frnt]\n    secrets: [none]\nnetworks: {front: {}}\n'));
    assert.deepEqual(found, [
      'stack.yml:4:16: "frnt" is not defined in networks (did you mean front?)',
      'stack.yml:5:15: "none" is not defined in secrets (define it below "secrets:" at the top level)',
    ]);
  });
});
