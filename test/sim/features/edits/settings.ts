import type { ContainerSpec, Mount } from '../../../../lib/domain/container-spec.ts';
import type { ServiceSpec, UpdatePolicy } from '../../../../lib/domain/objects.ts';
import { filesOfSpec } from '../../../../lib/services/file-versions.ts';
import { withContainer } from '../../cluster/applications.ts';
import { OPTIONAL_MOUNTS, volumesOf } from '../../cluster/mounts.ts';
import { MIGRATE } from '../../cluster/versions.ts';
import type { World } from '../../cluster/world.ts';

/** The secret and the config that applications get and lose. */
export const FILES = { secret: 'token', config: 'theme' } as const;

export const DELAY_MS = 800;

/** Like a flag of `service update`, it has the same result when it is applied twice. */
export type Edit = (spec: ServiceSpec) => ServiceSpec;

/** Chooses another value than that of `today`. Returns undefined if the setting does not suit the service. */
type Setting = (world: World, today: ServiceSpec) => Edit | undefined;

export function policy(change: Partial<UpdatePolicy>): Edit {
  return (spec) => ({
    ...spec,
    update: { ...spec.update, ...change },
    rollback: { ...spec.rollback, ...change },
  });
}

function file(kind: keyof typeof FILES): Setting {
  const reference = { name: FILES[kind], target: `/${FILES[kind]}`, uid: '0', gid: '0', mode: 0o444 };
  const isIn = ({ task }: ServiceSpec) =>
    filesOfSpec(task.container, kind).some(({ name }) => name === reference.name);
  return (_world, today) => (spec) => {
    if (isIn(spec) !== isIn(today)) return spec;
    const others = filesOfSpec(spec.task.container, kind).filter(({ name }) => name !== reference.name);
    const items = isIn(today) ? others : [...others, reference];
    const key = kind === 'secret' ? 'secrets' : 'configs';
    const { [key]: _files, ...rest } = spec.task.container;
    const container: ContainerSpec = items.length === 0 ? rest : { ...rest, [key]: { items } };
    return { ...spec, task: { ...spec.task, container } };
  };
}

const mount: Setting = (_world, { name, task }) => {
  const source = OPTIONAL_MOUNTS[name];
  if (source === undefined || volumesOf(task).length === 0) return undefined;
  const added: Mount = { kind: 'volume', source, target: `/${source}`, readOnly: false };
  return (spec) => {
    const others = spec.task.container.mounts.filter(({ target }) => target !== added.target);
    return withContainer(spec, { mounts: volumesOf(task).includes(source) ? others : [...others, added] });
  };
};

const deployCommand: Setting =
  (_world, today) =>
  ({ deployCommands: _commands, ...spec }) =>
    today.deployCommands === undefined
      ? { ...spec, deployCommands: { before: { command: [MIGRATE] } } }
      : spec;

const label: Setting = ({ inputs }) => {
  const note = String(inputs.chance.below(1_000));
  return (spec) => ({ ...spec, labels: { ...spec.labels, note } });
};

const replicas: Setting = ({ inputs }, { task }) => {
  const mode = { kind: 'replicated', replicas: 1 + inputs.chance.below(3) } as const;
  return volumesOf(task).length > 0 ? undefined : (spec) => ({ ...spec, mode });
};

/** What users add to an application, change and remove. */
export const SETTINGS: readonly (readonly [weight: number, name: string, setting: Setting])[] = [
  [4, 'mount', mount],
  [3, 'before-deploy', deployCommand],
  [1, 'secret', file('secret')],
  [1, 'config', file('config')],
  [1, 'label', label],
  [1, 'replicas', replicas],
  [1, 'update-delay', (_world, { update }) => policy({ delayMs: update.delayMs > 0 ? 0 : DELAY_MS })],
  [1, 'update-parallelism', (_world, { update }) => policy({ parallelism: update.parallelism > 1 ? 1 : 2 })],
  [
    1,
    'update-order',
    (_world, { update }) => policy({ order: update.order === 'stop-first' ? 'start-first' : 'stop-first' }),
  ],
];
