import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { serviceSpecJson } from '../../../docker-api/service-spec.ts';
import { parseService, parseServiceUpdate } from '../../../docker-api/swarm/service-request.ts';
import { asWritten, previousForm, withPreviousForm } from '../../../docker-api/swarm/written-form.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { anyDockerService } from './any-service.ts';

type Json = Readonly<Record<string, unknown>>;

const CONTAINER = { Image: 'nginx', Command: ['sleep', '9'] };
const PLATFORMS = [{ Architecture: 'amd64', OS: 'linux' }];

/** Returns the JSON of a service that was created with `body` and then changed by another program. */
function shownOf(body: Json, change = (spec: ServiceSpec) => spec, hasDefaults = false): unknown {
  const { spec, writtenForm } = parseService(fieldsOf(body));
  return JSON.parse(JSON.stringify(asWritten(serviceSpecJson(change(spec)), writtenForm, hasDefaults)));
}

describe('a service after updates by a Docker client', () => {
  it('has both specifications in their original form, even after a rollback', () => {
    const body = { Name: 'web', TaskTemplate: { ContainerSpec: CONTAINER } };
    const first = parseService(fieldsOf(body));
    const next = { ...body, UpdateConfig: { Parallelism: 2 } };
    const second = parseServiceUpdate(fieldsOf(next), first);
    const again = parseServiceUpdate(fieldsOf(next), second);
    assert.equal(again.writtenForm, second.writtenForm);
    assert.equal(previousForm(second.writtenForm), first.writtenForm);
    const back = withPreviousForm(first.writtenForm, second.writtenForm);
    assert.deepEqual(
      JSON.parse(previousForm(back) ?? ''),
      JSON.parse(parseService(fieldsOf(next)).writtenForm),
    );
  });
});

describe('variables without a value', () => {
  const body = { Name: 'web', TaskTemplate: { ContainerSpec: { ...CONTAINER, Env: ['A', 'B=1', 'C'] } } };
  const envOf = (shown: unknown) => (shown as typeof body).TaskTemplate.ContainerSpec.Env;

  it('come back in their positions', () => assert.deepEqual(envOf(shownOf(body)), ['A', 'B=1', 'C']));

  it('give way to a value from another program', () => {
    const withValue = ({ task, ...spec }: ServiceSpec) => ({
      ...spec,
      task: { ...task, container: { ...task.container, env: ['B=1', 'C=2'] } },
    });
    assert.deepEqual(envOf(shownOf(body, withValue)), ['A', 'B=1', 'C=2']);
  });
});

describe('a service created by a Docker client', () => {
  const required = {
    ...{ Name: 'web', Labels: {}, Mode: { Replicated: { Replicas: 1 } } },
    EndpointSpec: { Mode: 'vip' },
  };
  const requests: readonly (readonly [string, Json])[] = [
    ['without defaults', { ...required, TaskTemplate: { ContainerSpec: CONTAINER, ForceUpdate: 0 } }],
    [
      'with an incomplete health check and update policy',
      {
        ...required,
        TaskTemplate: {
          ContainerSpec: { ...CONTAINER, Healthcheck: { Test: ['CMD', 'true'], Interval: 1e9 } },
          ForceUpdate: 0,
        },
        UpdateConfig: {
          Parallelism: 2,
          FailureAction: 'pause',
          MaxFailureRatio: 0,
          Order: 'stop-first',
        },
      },
    ],
    [
      'with networks outside the task template, and their options',
      {
        ...required,
        TaskTemplate: { ContainerSpec: CONTAINER, ForceUpdate: 0 },
        Networks: [{ Target: 'a' }, { Target: 'b', DriverOpts: { foo: 'bar' } }],
      },
    ],
    [
      'with platforms, and with preferences and options without an effect',
      {
        ...required,
        TaskTemplate: {
          ContainerSpec: {
            ...CONTAINER,
            Mounts: [
              {
                Type: 'volume',
                Target: '/v',
                Source: 'v',
                ReadOnly: true,
                VolumeOptions: { Labels: { a: 'b' }, DriverConfig: { Name: 'nfs' } },
              },
            ],
          },
          Placement: {
            Platforms: PLATFORMS,
            Preferences: [{ Spread: { SpreadDescriptor: 'com.example.zone' } }],
          },
          Networks: [{ Target: 'a', DriverOpts: { foo: 'bar' } }],
          ForceUpdate: 0,
        },
      },
    ],
  ];
  for (const [name, body] of requests) {
    it(`is returned in its original form: ${name}`, () => assert.deepEqual(shownOf(body), body));
  }

  it('keeps drivers, options and labels of its volumes when docker changes another setting', () => {
    const volume = (name: string, DriverConfig: Json) => ({
      ...{ Type: 'volume', Source: name, Target: `/${name}` },
      VolumeOptions: { Labels: { tier: 'gold' }, DriverConfig },
    });
    const share = { type: 'cifs', device: '//nas/a', o: 'username=app,password=open,rw' };
    const Mounts = [
      volume('share', { Name: 'local', Options: share }),
      volume('pool', { Name: 'sized', Options: { size: '5G', token: 'open' } }),
      volume('plugin', { Name: 'vieux/sshfs:latest', Options: { sshcmd: 'a@b:/c' } }),
      volume('quota', { Options: { size: '5G' } }),
    ];
    const TaskTemplate = { ContainerSpec: { ...CONTAINER, Mounts }, ForceUpdate: 0 };
    const first = parseService(fieldsOf({ ...required, TaskTemplate }));
    const show = ({ spec, writtenForm }: typeof first) =>
      JSON.parse(JSON.stringify(asWritten(serviceSpecJson(spec), writtenForm, false))) as Json;
    // This is the change of `docker service update --replicas 2`.
    const changed: Json = { ...show(first), Mode: { Replicated: { Replicas: 2 } } };
    assert.deepEqual(changed.TaskTemplate, TaskTemplate);
    const second = parseServiceUpdate(fieldsOf(changed), first);
    assert.deepEqual(show(second), changed);
    assert.deepEqual(
      second.spec.task.container.mounts.map((mount) => mount.kind === 'volume' && mount.driver),
      [{ options: share }, { name: 'sized', options: { size: '5G', token: 'open' } }, undefined, undefined],
    );
  });

  it('has default values on request', () => {
    const body = {
      ...required,
      TaskTemplate: { ContainerSpec: CONTAINER, Placement: { Platforms: PLATFORMS } },
    };
    const { UpdateConfig, TaskTemplate } = shownOf(body, undefined, true) as { [name: string]: Json };
    assert.equal(UpdateConfig?.Parallelism, 1);
    assert.deepEqual(TaskTemplate?.Placement, { Platforms: PLATFORMS });
  });

  it('includes later changes', () => {
    const body = { ...required, TaskTemplate: { ContainerSpec: CONTAINER, ForceUpdate: 0 } };
    const change = (spec: ServiceSpec): ServiceSpec => ({
      ...spec,
      update: { ...spec.update, order: 'start-first' },
    });
    const { UpdateConfig, RollbackConfig } = shownOf(body, change) as { [name: string]: Json };
    assert.deepEqual(
      [UpdateConfig?.Order, UpdateConfig?.Parallelism, RollbackConfig],
      ['start-first', 1, undefined],
    );
  });

  it('is unchanged if a client sends it back, even after other changes', async () => {
    await fc.assert(
      fc.property(anyDockerService, anyDockerService, fc.boolean(), (first, later, hasDefaults) => {
        const { writtenForm } = parseService(fieldsOf(JSON.parse(JSON.stringify(serviceSpecJson(first)))));
        const body = JSON.parse(JSON.stringify(asWritten(serviceSpecJson(later), writtenForm, hasDefaults)));
        assert.deepEqual(parseServiceUpdate(fieldsOf(body), { spec: later, writtenForm }).spec, later);
      }),
      { seed: 17, numRuns: 200 },
    );
  });

  it('causes no repeated warnings when it is sent back', () => {
    const body = {
      ...required,
      TaskTemplate: { ContainerSpec: CONTAINER, Networks: [{ Target: 'a', DriverOpts: { foo: 'bar' } }] },
    };
    const given = parseService(fieldsOf(body));
    assert.match(given.warnings.join(), /no effect: services have no driver options for networks/);
    assert.deepEqual(parseServiceUpdate(fieldsOf(body), given).warnings, []);
  });
});
