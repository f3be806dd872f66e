import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { nodeOptions } from '../../agent/launch/request/node-options.ts';
import { withImages } from '../../cli/commands/stack/build-images.ts';
import { formatServicePretty } from '../../cli/format/service-pretty.ts';
import { sidecarsOf } from '../../lib/services/sidecars.ts';
import { validateServiceSpec } from '../../lib/validation/service-spec.ts';
import { formatFinding } from '../../stack/text/findings.ts';
import { sampleService } from '../cli/sample-objects.ts';
import { desired } from './reading.ts';

function read(text: string) {
  const { result, findings } = desired(text);
  const services = (result?.services ?? []).map(({ spec, secrets, dependsOn }) => ({
    name: spec.name,
    sidecars: (spec.task.sidecars?.items ?? []).map(({ name, startsAfter = false }) => [name, startsAfter]),
    reserved: spec.task.reservations.memoryBytes,
    secrets: secrets.map(({ target }) => target),
    dependsOn: dependsOn.map(({ service }) => service),
  }));
  return { services, result, messages: findings.map(formatFinding).join('\n') };
}

describe('the sidecars of a service', () => {
  it('get variables and labels from files, and variables without a value from the environment', () => {
    const sidecar = '{image: a, env_file: a.env, label_file: labels, environment: [B=inline, C]}';
    const files = {
      'stack.yml': `services: {web: {image: a, x-sidecars: {s: ${sidecar}}}}`,
      'a.env': 'A=1\nB=2',
      labels: 'team=blue',
      '.env': 'C=3',
    };
    const container = desired(files).result?.services[0]?.spec.task.sidecars?.items[0]?.container;
    assert.deepEqual([container?.env, container?.labels.team], [['A=1', 'B=inline', 'C=3'], 'blue']);
    assert.match(read(files['stack.yml']).messages, /a.env: no such file/);
  });

  it('warn of another owner for a file of the task', () => {
    const web = '{image: a, secrets: [s], x-sidecars: {p: {image: a, secrets: [{source: s, uid: "65534"}]}}}';
    assert.match(
      read(`services: {web: ${web}}\nsecrets: {s: {external: true}}`).messages,
      /s keeps the owner and mode/,
    );
  });

  it('warn of keys that have no effect on them', () => {
    const keys = 'profiles: [debug], depends_on: [db], restart: "no", deploy: {replicas: 2}, gpus: all';
    const { messages } = read(
      `services: {db: {image: a}, web: {image: a, x-sidecars: {s: {image: a, ${keys}}}}}`,
    );
    for (const key of ['profiles', 'depends_on', 'restart', 'deploy.replicas'])
      assert.ok(messages.includes(`services.web.x-sidecars.s.${key} has no effect`), `${key}: ${messages}`);
    assert.match(messages, /x-sidecars.s gets no GPU/);
  });

  it('appear in inspect --pretty with only the settings that they have', () => {
    const { result } = read('services: {web: {image: "web:1", x-sidecars: {proxy: {image: "envoy:1"}}}}');
    const spec = result?.services[0]?.spec;
    assert.ok(spec);
    const text = formatServicePretty(sampleService({}, { spec }), 0);
    assert.match(text, /^Sidecar:\tproxy\n Image:\tenvoy:1\n Init:\tfalse\n\S/m);
  });

  it('are the services in x-sidecars and those that share its network', () => {
    const { services, result, messages } = read(`
services:
  web:
    image: web:1
    secrets: [cert]
    deploy: {resources: {reservations: {memory: 10M}}}
    x-sidecars:
      proxy:
        image: envoy:1
        environment: {MODE: fast}
        secrets: [key]
        deploy: {resources: {limits: {memory: 50M}, reservations: {memory: 20M}}}
  logs: {image: logs:1, network_mode: 'service:web', depends_on: [web]}
  shell: {image: shell:1, network_mode: 'service:logs'}
  other: {image: other:1, depends_on: [logs]}
secrets: {cert: {external: true}, key: {external: true}}
`);
    assert.equal(messages, '');
    const sidecars = [
      ['proxy', false],
      ['logs', true],
      ['shell', true],
    ];
    assert.deepEqual(services, [
      { name: 'shop_web', sidecars, reserved: 30 * 2 ** 20, secrets: ['cert', 'key'], dependsOn: [] },
      { name: 'shop_other', sidecars: [], reserved: undefined, secrets: [], dependsOn: ['shop_web'] },
    ]);
    const proxy = result?.services[0]?.spec.task.sidecars?.items[0];
    assert.deepEqual(proxy?.container.env, ['MODE=fast']);
    assert.deepEqual(proxy?.limits, { memoryBytes: 50 * 2 ** 20 });
  });

  it('warn if the target of their secret has another content', () => {
    const { messages } = read(`
services:
  web:
    image: web:1
    secrets: [cert, {source: a, target: password}]
    x-sidecars: {proxy: {image: envoy:1, secrets: [cert, {source: b, target: password}]}}
secrets: {cert: {external: true}, a: {external: true}, b: {external: true}}
`);
    assert.match(messages, /^[^\n]*the sidecar gets a instead of b as password[^\n]*$/);
  });

  for (const [mode, reason] of [
    ['service:wep', /there is no service "wep".*did you mean web/s],
    ['service:a', /the services name each other in a cycle/],
  ] as const) {
    it(`cannot use network_mode ${mode}`, () => {
      assert.match(
        read(`services:\n  web: {image: a}\n  a: {image: a, network_mode: '${mode}'}`).messages,
        reason,
      );
    });
  }

  it('get the images that were built for them, and no others', () => {
    const { result } = read(`
services:
  web: {image: web:1, x-sidecars: {proxy: {image: envoy:1}}}
  logs: {build: ./logs, network_mode: 'service:web'}
  proxy: {build: ./proxy}
`);
    assert.ok(result);
    const built = new Map(result.builds.map(({ service }) => [`shop_${service}`, `id of ${service}`]));
    const sidecars = withImages(result, built).services[0]?.spec.task.sidecars?.items;
    assert.deepEqual(
      sidecars?.map(({ container }) => container.imageId),
      [undefined, 'id of logs'],
    );
  });

  it('cannot be built in x-sidecars', () => {
    const { result, messages } = read('services: {web: {image: a, x-sidecars: {proxy: {build: .}}}}');
    assert.equal(result, undefined);
    assert.match(messages, /x-sidecars\.proxy\.build is not supported.*network_mode: service:web/s);
  });

  it('reserve memory that does not count for the main container', () => {
    const { result } = read(`
services:
  web:
    image: web:1
    deploy: {resources: {limits: {memory: 512M}, reservations: {memory: 512M}}}
    x-sidecars: {proxy: {image: envoy:1, deploy: {resources: {reservations: {memory: 64M}}}}}
`);
    const spec = result?.services[0]?.spec;
    assert.ok(spec);
    validateServiceSpec(spec);
    assert.equal(spec.task.reservations.memoryBytes, 576 * 2 ** 20);
    assert.equal(nodeOptions({ spec: spec.task }).memoryReservationBytes, 512 * 2 ** 20);
    assert.deepEqual(sidecarsOf({ spec: spec.task })[0]?.reservations, { memoryBytes: 64 * 2 ** 20 });
    const task = { ...spec.task, reservations: { memoryBytes: 577 * 2 ** 20 } };
    assert.throws(() => validateServiceSpec({ ...spec, task }), /limit-memory is less than reserve-memory/);
  });

  it('cannot publish ports', () => {
    const { messages } = read(
      `services:\n  web: {image: a}\n  a: {image: a, network_mode: 'service:web', ports: ['80:80']}`,
    );
    assert.match(messages, /services\.a\.ports has no effect.*publish them on the main service/s);
  });
});
