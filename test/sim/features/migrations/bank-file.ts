import type { Dependency, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { withContainer } from '../../cluster/applications.ts';
import { MIGRATE, TAG, withVersion } from '../../cluster/versions.ts';
import type { World } from '../../cluster/world.ts';
import { withAddresses } from '../stacks/stack-file.ts';

export const BANK = 'bank';
export const MIGRATION = 'bank_migrate';
export const API = 'bank_api';
export const WEB = 'bank_web';
const WORKERS = ['bank_worker', 'bank_mailer'];
const CONFIG = 'bank_settings';
const LABELS = { [STACK_LABEL]: BANK };

export interface BankFile {
  /** A job, a service with `restart: "no"`, or the command before the deploy of the API. */
  readonly migratesBy: 'job' | 'service' | 'command';
  readonly update: Pick<ServiceSpec['update'], 'order' | 'failureAction'>;
  /** The version of the migration, and of the API if that runs it. */
  readonly schema: number;
  readonly code: number;
  readonly worker: { readonly name: string; readonly version: number };
  /** Changes the network, the content of the config and a domain. */
  readonly setting: number;
}

export function firstFile({ versions, inputs: { chance } }: World): BankFile {
  const version = versions.add('none');
  return {
    migratesBy: chance.pick(['job', 'service', 'command']),
    update: {
      order: chance.pick(['start-first', 'stop-first']),
      failureAction: chance.pick(['pause', 'rollback']),
    },
    schema: version,
    code: version,
    worker: { name: chance.pick(WORKERS), version },
    setting: 1,
  };
}

/** Returns a file with a new migration, mostly with new code, of which one or the other may fail. */
export function editFile({ versions, inputs: { chance } }: World, file: BankFile): BankFile {
  const flaw = chance.pick(['none', 'none', 'none', 'unmigratable', 'unmigratable', 'crashes'] as const);
  const schema = versions.add(flaw === 'unmigratable' ? flaw : 'none');
  if (chance.happens(0.15)) return { ...file, schema };
  const worker = {
    name: chance.happens(0.4) ? chance.pick(WORKERS) : file.worker.name,
    version: flaw === 'crashes' ? versions.add(flaw) : schema,
  };
  return { ...file, schema, code: schema, worker, setting: file.setting + Number(chance.happens(0.4)) };
}

function specOf(file: BankFile, name: string, version: number, ...items: readonly Dependency[]): ServiceSpec {
  const blank = blankServiceSpec(name, { kind: 'replicated', replicas: 1 }, TAG);
  const update = { ...blank.update, ...file.update, monitorMs: 1_000, deadlineMs: 20_000 };
  const spec: ServiceSpec = {
    ...blank,
    labels: LABELS,
    task: { ...blank.task, drainMs: 100, restart: { ...blank.task.restart, delayMs: 1_000 } },
    update,
    rollback: { ...update, failureAction: 'pause' },
    ...(items.length > 0 && { dependsOn: { items } }),
  };
  return withVersion(withContainer(spec, { stopGracePeriodMs: 500 }), version);
}

/** Returns the API, after the service that migrates for it. */
function backendOf(file: BankFile, migrated: Dependency): readonly ServiceSpec[] {
  const { migratesBy, schema, code } = file;
  if (migratesBy === 'command')
    return [{ ...specOf(file, API, schema), deployCommands: { before: { command: [MIGRATE] } } }];
  const spec = withContainer(specOf(file, MIGRATION, schema), { args: [MIGRATE] });
  const migration: ServiceSpec = {
    ...spec,
    mode: { kind: migratesBy === 'job' ? 'replicated-job' : 'replicated', replicas: 1 },
    task: { ...spec.task, restart: { ...spec.task.restart, condition: 'none' } },
  };
  return [migration, specOf(file, API, code, migrated)];
}

/** Each service comes after those that it depends on. */
export function requestOf(file: BankFile): DeployStackRequest {
  const { migratesBy, code, worker, setting } = file;
  const api: Dependency = { service: API, condition: 'started' };
  const migrated: Dependency =
    migratesBy === 'command' ? api : { service: MIGRATION, condition: 'completed' };
  const network = `bank_front${setting}`;
  const configs = { items: [{ name: CONFIG, target: '/settings', uid: '0', gid: '0', mode: 0o444 }] };
  const web = withContainer(specOf(file, WEB, code, api), { configs });
  const specs = [
    ...backendOf(file, migrated),
    specOf(file, worker.name, worker.version, migrated),
    withAddresses(
      { ...web, task: { ...web.task, networks: [{ target: network, aliases: [] }] } },
      ['bank.test', `offer${setting}.test`].map((host) => ({ host, path: '' })),
    ),
  ];
  return {
    name: BANK,
    services: specs.map((spec) => ({ spec })),
    networks: [
      {
        name: network,
        labels: LABELS,
        driver: 'overlay',
        internal: false,
        attachable: false,
        ingress: false,
      },
    ],
    externalNetworks: [],
    files: [{ kind: 'config', spec: { name: CONFIG, labels: LABELS }, data: Uint8Array.of(setting) }],
    prune: true,
    resolveImage: 'never',
  };
}
