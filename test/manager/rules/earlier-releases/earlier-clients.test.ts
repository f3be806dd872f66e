import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fieldsOf } from '../../../../docker-api/json/fields.ts';
import { serviceSpecJson } from '../../../../docker-api/service-spec.ts';
import { parseServiceUpdate } from '../../../../docker-api/swarm/service-request.ts';
import { KEEP_ALL } from '../../../../lib/backups/retention.ts';
import type { Backup, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { type Client, completeRequest } from '../../../../manager/rules/earlier-releases/earlier-clients.ts';
import {
  LATER_BACKUP_SETTINGS,
  LATER_CLUSTER_SETTINGS,
  LATER_NODE_SETTINGS,
  LATER_SERVICE_SETTINGS,
} from '../../../../manager/rules/earlier-releases/later-settings.ts';
import { projectRoot } from '../../../../platform/project.ts';
import { readContract } from '../../../../proto/generator/contract.ts';
import { LOG_FORMAT, SECOND_FORMAT, THIRD_FORMAT } from '../../../../proto/log-format.ts';
import { controlMethods } from '../../../../proto/services.ts';
import { refusal } from '../../../harness/refusal.ts';
import { servicesWithEverySetting } from '../../../samples/every-setting.ts';
import { node, service, viewOf } from '../../api/cluster-samples.ts';

const { messages } = await readContract(join(projectRoot(), 'proto'));
const fieldsOfMessage = (message: string) => messages.find(({ name }) => name === message)?.fields ?? [];

/** The fields of each message, by the format of the release that added them. Add those of a format at its release. */
const RELEASED: Record<string, Record<string, string>> = JSON.parse(
  await readFile(join(projectRoot(), 'test/manager/rules/earlier-releases/released-settings.json'), 'utf8'),
);

function formatOf(message: string, field: string): number {
  const found = Object.entries(RELEASED[message] ?? {}).find(([, names]) => names.split(' ').includes(field));
  return Number(found?.[0] ?? LOG_FORMAT);
}

/** Returns each field that is newer than the fields above it, as `FORMAT PATH`. */
function laterFields(message: string, above = 0, prefix = ''): readonly string[] {
  return fieldsOfMessage(message).flatMap(({ name, type }) => {
    const format = formatOf(message, name);
    const own = format > above ? [`${format} ${prefix}${name}`] : [];
    return [...own, ...laterFields(type, Math.max(above, format), `${prefix}${name}.`)];
  });
}

/** Returns the data that a client of this format decodes, and adds each field with a value to `seen`. */
function asKnown<Data>(message: string, data: Data, format: number, seen = new Set<string>()): Data {
  if (Array.isArray(data)) return data.map((item) => asKnown(message, item, format, seen)) as Data;
  if (fieldsOfMessage(message).length === 0) return data;
  const entries = fieldsOfMessage(message).flatMap(({ name, type }) => {
    const value = (data as Record<string, unknown>)[name];
    if (value === undefined || formatOf(message, name) > format) return [];
    if (!Array.isArray(value) || value.length > 0) seen.add(`${message}.${name}`);
    return [[name, asKnown(type, value, format, seen)]];
  });
  return Object.fromEntries(entries);
}

function allFields(message: string): readonly string[] {
  return fieldsOfMessage(message).flatMap(({ name, type }) => [`${message}.${name}`, ...allFields(type)]);
}

const SPECS = servicesWithEverySetting('web:1', ['true']);
const specNamed = (name: string) => SPECS.find((spec) => spec.name === name) as ServiceSpec;
const direct = (format: number | null): Client => ({ format, isForwarded: false });

function updated(stored: ServiceSpec, spec: ServiceSpec, caller: Client) {
  const view = viewOf({ ...service(stored.name), spec: stored });
  const { request, warnings } = completeRequest(view, 'service', { reference: stored.name, spec }, caller);
  return { spec: (request as { readonly spec: ServiceSpec }).spec, warnings };
}

describe('the list of later settings', () => {
  for (const [message, settings] of [
    ['ServiceSpec', LATER_SERVICE_SETTINGS],
    ['NodeSpec', LATER_NODE_SETTINGS],
    ['ClusterSpec', LATER_CLUSTER_SETTINGS],
    ['BackupSpec', LATER_BACKUP_SETTINGS],
    ['NetworkSpec', new Map<number, string[]>()],
    ['FileSpec', new Map<number, string[]>()],
    // The rule for repositories keeps the role of a request that has none.
    ['RepositorySpec', new Map([[8, ['role']]])],
  ] as const) {
    it(`has every new field of ${message}`, () => {
      const listed = [...settings].flatMap(([format, paths]) => paths.map((path) => `${format} ${path}`));
      const oldest = Math.min(...Object.keys(RELEASED[message] ?? {}).map(Number));
      const missing = laterFields(message, oldest).filter((field) => !listed.includes(field));
      assert.deepEqual(
        missing,
        [],
        'add "since" to their rows in lib/settings/, or add them to later-settings.ts',
      );
    });
  }

  it('is tried with every setting of services', () => {
    const seen = new Set<string>();
    asKnown('ServiceSpec', SPECS, LOG_FORMAT, seen);
    // The managers fill in the first four. Only nodes have named resources, and only single containers have weights.
    const others = [
      'ContainerSpec.imageId',
      'FileReference.id',
      'FileReference.version',
      'FileReference.fixed',
      'GenericResource.name',
      // These depend on other services, images and labels.
      ...['IngressRoute.portSource', 'IngressRoute.move', 'DomainMove.fromServiceId', 'DomainMove.untilMs'],
      ...['DomainMove.isLeaving', 'Ingress.keepsLabels'],
      ...['ControlGroupSettings.deviceWeights', 'DeviceWeights.items'],
    ];
    const missing = allFields('ServiceSpec').filter((field) => !seen.has(field) && !others.includes(field));
    assert.deepEqual(missing, [], 'add them to test/samples/every-setting.ts');
  });
});

describe('an update by an earlier client', () => {
  for (const format of [null, SECOND_FORMAT, THIRD_FORMAT]) {
    it(`only changes what format ${format ?? 0} has`, () => {
      for (const stored of SPECS) {
        const wanted = { ...stored, labels: { changed: '' } };
        assert.deepEqual(
          updated(stored, asKnown('ServiceSpec', wanted, format ?? 0), direct(format)).spec,
          wanted,
        );
      }
    });
  }

  it('removes what the client knows, with the newer fields below it', () => {
    const { schedule: _, ...unscheduled } = specNamed('job');
    assert.deepEqual(updated(specNamed('job'), unscheduled, direct(THIRD_FORMAT)), {
      spec: unscheduled,
      warnings: [],
    });
    assert.match(
      updated(specNamed('job'), unscheduled, direct(SECOND_FORMAT)).warnings.join(),
      /"job" keeps schedule:/,
    );
  });

  it('keeps the settings of a mount that moves in its list, but not of one that is replaced', () => {
    const stored = specNamed('full');
    const known = asKnown('ServiceSpec', stored, 0);
    const [, bind, volume] = known.task.container.mounts;
    assert.ok(bind !== undefined && volume?.kind === 'volume');
    const other = { ...volume, source: 'other' };
    const container = { ...known.task.container, mounts: [other, bind] };
    const { spec } = updated(stored, { ...known, task: { ...known.task, container } }, direct(null));
    assert.deepEqual(spec.task.container.mounts, [other, stored.task.container.mounts[1]]);
  });

  it('is refused behind an earlier manager only if it is unclear what the client knows', () => {
    const forwarded = { format: null, isForwarded: true };
    const stored = specNamed('web');
    assert.throws(
      () => updated(stored, asKnown('ServiceSpec', stored, SECOND_FORMAT), forwarded),
      refusal('FAILED_PRECONDITION', /"web" would lose ingress, autoscale, release/),
    );
    const { release: _, ...plain } = stored;
    assert.deepEqual(updated(stored, plain, forwarded).spec, plain);
  });

  it('keeps the settings of the services and backups of a stack', () => {
    const spec = { ...specNamed('job'), labels: { [STACK_LABEL]: 'shop' } };
    const backup: Backup = {
      ...{ kind: 'backup', id: 'b', version: 1, createdAtMs: 0, updatedAtMs: 0, environment: {} },
      spec: {
        ...{ volume: 'data', to: '/backups', schedule: '', timeZone: 'UTC', keep: KEEP_ALL, during: 'run' },
        ...{ secret: '', before: 'dump', beforeService: 'job', beforeTimeoutMs: 1_000 },
      },
    };
    const requestOf = (format: number) => ({
      name: 'shop',
      services: [{ spec: asKnown('ServiceSpec', spec, format) }],
      backups: { items: [asKnown('BackupSpec', backup.spec, format)] },
    });
    const view = viewOf({ ...service('job'), spec }, backup);
    for (const { rule } of [controlMethods.deployStack, controlMethods.planStack]) {
      const { request } = completeRequest(view, rule.spec, requestOf(THIRD_FORMAT), direct(THIRD_FORMAT));
      assert.deepEqual(request, requestOf(LOG_FORMAT));
    }
  });

  it('keeps the deadline of a drain until the drain ends', () => {
    const stored = node('w1', { spec: { availability: 'drain', drainDeadlineMs: 5_000, name: 'rack' } });
    const completed = (availability: string) => {
      const spec = { ...asKnown('NodeSpec', stored.spec, 0), availability };
      return completeRequest(viewOf(stored), 'node', { reference: 'w1', spec }, direct(null)).request;
    };
    assert.deepEqual(completed('drain'), { reference: 'w1', spec: stored.spec });
    const { drainDeadlineMs: _, ...rest } = stored.spec;
    assert.deepEqual(completed('active'), { reference: 'w1', spec: { ...rest, availability: 'active' } });
  });
});

describe('an update by docker', () => {
  const sent = (spec: ServiceSpec, changes: object) =>
    parseServiceUpdate(fieldsOf(JSON.parse(JSON.stringify({ ...serviceSpecJson(spec), ...changes }))), {
      spec,
    });

  it('keeps the order that a canary needs if the stack file has none, and names the command for a schedule', () => {
    assert.equal(sent(specNamed('web'), { UpdateConfig: undefined }).spec.update.order, 'start-first');
    assert.throws(
      () => sent(specNamed('job'), { Mode: { Replicated: {} } }),
      refusal('INVALID_ARGUMENT', /must stay a job/),
    );
  });

  it('says that --force starts no run of a scheduled job', () => {
    const job = specNamed('job');
    const forced = serviceSpecJson({ ...job, task: { ...job.task, forceUpdate: 1 } });
    assert.match(sent(job, forced).warnings.join(), /starts no run: use skep service run-now job/);
  });

  it('keeps every setting that it does not change', () => {
    for (const spec of SPECS) {
      const body = JSON.parse(JSON.stringify(serviceSpecJson({ ...spec, labels: { changed: '' } })));
      assert.deepEqual(parseServiceUpdate(fieldsOf(body), { spec }).spec, {
        ...spec,
        labels: { changed: '' },
      });
    }
  });
});
