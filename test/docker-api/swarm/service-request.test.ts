import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { type Fields, fieldsOf } from '../../../docker-api/json/fields.ts';
import { serviceSpecJson } from '../../../docker-api/service-spec.ts';
import { parseService, parseServiceUpdate } from '../../../docker-api/swarm/service-request.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { anyDockerService, anyService } from './any-service.ts';

type Json = Readonly<Record<string, unknown>>;

/** Returns the specification as a client would send it. */
function sent(spec: ServiceSpec): Fields {
  return fieldsOf(JSON.parse(JSON.stringify(serviceSpecJson(spec))));
}

/** Converts all keys to lowercase, except for those that users choose. */
function inLowercase(value: unknown, isFieldName = true): unknown {
  if (Array.isArray(value)) return value.map((item) => inLowercase(item));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, own]) => [
      isFieldName ? key.toLowerCase() : key,
      inLowercase(own, !['Labels', 'Sysctls'].includes(key) && !(key === 'Options' && !Array.isArray(own))),
    ]),
  );
}

function service(task: Json = {}, container: Json = {}, rest: Json = {}) {
  const template = { ContainerSpec: { Image: 'nginx', ...container }, ...task };
  return parseService(fieldsOf({ Name: 'web', ...rest, TaskTemplate: template }));
}

describe("a service in Docker's JSON", () => {
  it('is parsed to an equal specification', async () => {
    await fc.assert(
      fc.property(anyDockerService, (spec) => {
        const { spec: read, warnings } = parseService(sent(spec));
        assert.deepEqual([read, warnings], [spec, []]);
      }),
      { seed: 17, numRuns: 300 },
    );
  });

  it('can have keys in any letter case', async () => {
    await fc.assert(
      fc.property(anyDockerService, (spec) => {
        assert.deepEqual(parseService(fieldsOf(inLowercase(serviceSpecJson(spec)))).spec, spec);
      }),
      { seed: 17, numRuns: 100 },
    );
  });

  it('keeps settings that only Skep has in an update', async () => {
    await fc.assert(
      fc.property(anyService, (spec) =>
        assert.deepEqual(parseServiceUpdate(sent(spec), { spec }).spec, spec),
      ),
      { seed: 17, numRuns: 300 },
    );
  });

  it('keeps a preference with a maximum skew when others are added or removed', () => {
    const { spec } = service();
    const bounds = { items: [{ property: 'node.labels.zone', maxSkew: 2 }] };
    const withPreferences = (preferences: object) =>
      ({
        ...spec,
        task: { ...spec.task, placement: { ...spec.task.placement, ...preferences } },
      }) as ServiceSpec;
    const [none, one] = [[], ['node.labels.rack']].map((spread) =>
      withPreferences({ preferences: { spread, bounds } }),
    );
    for (const [from, to] of [
      [none, one],
      [one, none],
    ] as [ServiceSpec, ServiceSpec][]) {
      assert.deepEqual(parseServiceUpdate(sent(to), { spec: from }).spec, to);
    }
  });

  it('keeps the current version of its secrets, and gets the newest version of new ones', () => {
    const file = { target: 'pw', uid: '0', gid: '0', mode: 0o444 };
    const current = { ...file, id: 'x1.2', name: 'pw', version: 2, fixed: true };
    const { spec } = service();
    const { container } = spec.task;
    const currentSpec = {
      ...spec,
      task: { ...spec.task, container: { ...container, secrets: { items: [current] } } },
    };
    const secretsAfter = (target: string) => {
      const File = { Name: target, UID: '0', GID: '0', Mode: 0o444 };
      const Secrets = [{ SecretID: 'x1', SecretName: 'pw', File }];
      const body = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'nginx:2', Secrets } } };
      return parseServiceUpdate(fieldsOf(body), { spec: currentSpec }).spec.task.container.secrets?.items;
    };
    assert.deepEqual(secretsAfter('pw'), [current]);
    assert.deepEqual(secretsAfter('other'), [{ ...file, name: 'pw', target: 'other' }]);
  });

  it('has the defaults of Swarm if there is only an image', () => {
    const { spec, warnings } = service();
    assert.deepEqual(spec, blankServiceSpec('web', { kind: 'replicated', replicas: 1 }, 'nginx'));
    assert.deepEqual(warnings, []);
  });

  it('can have null for missing fields', () => {
    const { spec } = service(
      { Resources: null, RestartPolicy: null, Networks: null, Placement: { Constraints: null } },
      { Env: null, Labels: null, Mounts: null, Privileges: { CredentialSpec: null, SELinuxContext: null } },
      { Mode: null, EndpointSpec: { Ports: null }, UpdateConfig: null },
    );
    assert.deepEqual(spec, service().spec);
  });

  it('updates all tasks at once if a policy has no parallelism', () => {
    const { update, rollback } = service({}, {}, { UpdateConfig: { Delay: 1e9 } }).spec;
    assert.deepEqual([update.parallelism, update.delayMs, update.monitorMs], [0, 1000, 5000]);
    assert.equal(rollback.parallelism, 1);
  });

  it('can have networks outside the task template, as in old versions', () => {
    const { spec } = service({}, {}, { Networks: [{ Target: 'back' }] });
    assert.deepEqual(spec.task.networks, [{ target: 'back', aliases: [] }]);
  });

  it('keeps durations that are too large for exact numbers', () => {
    const year = 365 * 24 * 3_600_000;
    const spec = { ...blankServiceSpec('web', { kind: 'global' }, 'nginx') };
    const long = { ...spec, task: { ...spec.task, restart: { ...spec.task.restart, windowMs: year } } };
    assert.match(JSON.stringify(serviceSpecJson(long)), /"Window":31536000000000000\b/);
    assert.deepEqual(parseService(sent(long)).spec, long);
  });

  it('is refused with the name of an invalid or missing field', () => {
    const cases: readonly (readonly [() => unknown, RegExp])[] = [
      [() => parseService(fieldsOf({ Name: 'web' })), /the value is missing/],
      [() => service({}, { Image: 7 }), /TaskTemplate\.ContainerSpec\.Image must be a string, not 7/],
      [() => service({}, { TTY: 'yes' }), /TaskTemplate\.ContainerSpec\.TTY must be a boolean, not "yes"/],
      [
        () => service({}, { Mounts: [{ Type: 'npipe' }] }),
        /Mounts\[0\]\.Type: unsupported mount type "npipe"/,
      ],
      [
        () => service({}, { Privileges: { CredentialSpec: { File: 'x' } } }),
        /it works only with Windows containers/,
      ],
      [() => service({}, { Isolation: 'hyperv' }), /Isolation: unknown value "hyperv"/],
      [() => service({ Runtime: 'plugin' }), /TaskTemplate\.Runtime/],
      [() => service({ RestartPolicy: { Delay: -1 } }), /RestartPolicy\.Delay: must not be negative/],
      [
        () => service({}, {}, { Mode: { Global: {}, Replicated: {} } }),
        /Mode: a service can have only one mode/,
      ],
    ];
    for (const [ask, message] of cases) assert.throws(ask, { code: 'INVALID_ARGUMENT', message });
  });

  it('causes warnings for unsupported settings', () => {
    const { spec, warnings } = service(
      { LogDriver: { Name: 'fluentd' } },
      {
        Env: ['A=1', 'B'],
        Healthcheck: { Interval: 1e9 },
        Mounts: [
          {
            Type: 'volume',
            Source: 'v',
            Target: '/v',
            VolumeOptions: { DriverConfig: { Name: 'vieux/sshfs' } },
          },
        ],
      },
    );
    assert.deepEqual(spec.task.container.env, ['A=1']);
    assert.equal(spec.task.container.logDriver, undefined);
    assert.deepEqual(warnings.map((sentence) => sentence.split(':')[0]?.split('.').pop()).sort(), [
      'Env',
      'Healthcheck',
      'Name',
      'Name',
    ]);
  });
});

describe('an update of a service by a Docker client', () => {
  const blank = blankServiceSpec('web', { kind: 'replicated', replicas: 2 }, 'web:1');
  const present: ServiceSpec = {
    ...blank,
    priority: 5,
    ingress: { routes: [{ host: 'a.test', path: '', port: 80 }], redirects: [], maintenance: true },
    task: {
      ...blank.task,
      container: { ...blank.task.container, privileged: true, imageId: 'sha256:1' },
      networks: [{ target: 'back', aliases: ['web'], address: '10.0.0.9' }],
    },
  };

  function change(
    edit: (body: { Mode: Json; TaskTemplate: { ContainerSpec: Json; Networks: Json[] } }) => void,
  ) {
    const body = JSON.parse(JSON.stringify(serviceSpecJson(present)));
    edit(body);
    return parseServiceUpdate(fieldsOf(body), { spec: present }).spec;
  }

  it('changes only the given field', () => {
    const scaled = change((body) => {
      body.Mode = { Replicated: { Replicas: 5 } };
    });
    assert.deepEqual(scaled, { ...present, mode: { kind: 'replicated', replicas: 5 } });
  });

  it('adds to a list without changing existing items', () => {
    const { networks } = change((body) => body.TaskTemplate.Networks.unshift({ Target: 'front' })).task;
    assert.deepEqual(networks, [{ target: 'front', aliases: [] }, ...present.task.networks]);
  });

  it('resolves a new image', () => {
    const { container } = change((body) => {
      body.TaskTemplate.ContainerSpec = { ...body.TaskTemplate.ContainerSpec, Image: 'web:2' };
    }).task;
    assert.deepEqual([container.image, container.imageId, container.privileged], ['web:2', undefined, true]);
  });
});

describe('a job that gets the labels of a schedule', () => {
  const Labels = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '0 3 * * *' };
  const blank = blankServiceSpec('web', { kind: 'replicated-job', replicas: 1 }, 'nginx');
  const restart = { ...blank.task.restart, condition: 'on-failure' } as const;
  const spec = { ...blank, task: { ...blank.task, restart } };

  it('loses its unlimited retries', () => {
    const updated = parseServiceUpdate(sent({ ...spec, labels: Labels }), { spec });
    assert.equal(updated.spec.task.restart.condition, 'none');
  });

  it('gets a restart condition that the same update sets', () => {
    const before = { ...spec, task: { ...spec.task, restart: { ...restart, condition: 'none' } } } as const;
    const updated = parseServiceUpdate(sent({ ...spec, labels: Labels }), { spec: before });
    assert.equal(updated.spec.task.restart.condition, 'on-failure');
  });
});
