import assert from 'node:assert/strict';
import { accessOf } from '../../../../lib/access/accounts.ts';
import { KEEP_ALL } from '../../../../lib/backups/retention.ts';
import type { Mount } from '../../../../lib/domain/container-spec.ts';
import type {
  Backup,
  Cluster,
  Grant,
  Node,
  Repository,
  RestoreChoices,
  Service,
  ServiceSpec,
  StoreObject,
  SwarmBackupSpec,
  Volume,
} from '../../../../lib/domain/objects.ts';
import type { Contents, SavedVolume } from '../../../../manager/operations/recovery/core/contents.ts';
import {
  imageParts,
  servicesOfUsers,
  volumeParts,
} from '../../../../manager/operations/recovery/core/coverage.ts';
import { type Plan, planRestore } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { newStatus } from '../../../../manager/rules/stacks/repository-rules.ts';
import { newVolume } from '../../../../manager/rules/volumes/volume-places.ts';
import { LOG_FORMAT } from '../../../../proto/log-format.ts';
import {
  cluster,
  counter,
  NOW_MS,
  network,
  node,
  service,
  taskSpec,
  viewOf,
} from '../../api/cluster-samples.ts';

export const SPEC: SwarmBackupSpec = {
  to: '/backups',
  schedule: '',
  timeZone: 'UTC',
  keep: KEEP_ALL,
  secret: '',
  volumes: {},
};

type NodeChanges = NonNullable<Parameters<typeof node>[1]>;

/** Returns a ready node of this version, with these volumes and no images. */
export function host(name: string, volumes: readonly string[] = [], changes: NodeChanges = {}): Node {
  const volumeDetails = {
    identities: Object.fromEntries(volumes.map((one) => [one, `${one}-on-${name}`])),
    onStorage: [],
  };
  return node(name, {
    ...changes,
    description: { logFormat: LOG_FORMAT, images: [], volumes, volumeDetails, ...changes.description },
  });
}

export function bound(name: string, nodeId: string): Volume {
  return {
    ...newVolume(NOW_MS, { name, labels: {}, scope: 'one-node' }, nodeId),
    identity: `${name}-on-${nodeId}`,
    lineage: 'first',
  };
}

/** Returns a record that tasks with a template do not follow, as 0.4.0 wrote them. */
export function boundEarlier(name: string, nodeId: string): Volume {
  const { bindsSlots: _, ...record } = bound(name, nodeId);
  return record;
}

interface Extras extends Partial<ServiceSpec> {
  readonly constraints?: readonly string[];
  readonly container?: Partial<ServiceSpec['task']['container']>;
  readonly networks?: readonly string[];
}

/** Returns a service with one replica. A text among `mounts` is the name of a volume. */
export function app(name: string, mounts: readonly (string | Mount)[] = [], extras: Extras = {}): Service {
  const { constraints = [], container, networks = [], ...spec } = extras;
  const blank = taskSpec();
  const task = taskSpec({
    container: {
      ...blank.container,
      mounts: mounts.map((source) =>
        typeof source === 'string'
          ? { kind: 'volume', source, target: `/${source}`, readOnly: false, noCopy: false }
          : source,
      ),
      ...container,
    },
    placement: { ...blank.placement, constraints },
    networks: networks.map((target) => ({ target, aliases: [] })),
  });
  return service(name, { mode: { kind: 'replicated', replicas: 1 }, task, ...spec });
}

export function ownBackup(volume: string, changes: Partial<Backup['spec']> = {}): Backup {
  const { volumes: _, ...common } = SPEC;
  const spec = { ...common, volume, to: '/own', before: '', during: 'run' as const, ...changes };
  return {
    kind: 'backup',
    id: `backup-of-${volume}`,
    version: 1,
    createdAtMs: 0,
    updatedAtMs: 0,
    spec,
    environment: {},
  };
}

export const OLD: readonly StoreObject[] = [
  cluster({ id: 'old', backupKey: 'the-old-key' }),
  network('old-host', { name: 'host', driver: 'host' }),
];
export const NEW: readonly StoreObject[] = [
  cluster({ id: 'new', joinTokens: { worker: 'new-worker', manager: 'new-manager' } }),
  network('new-host', { name: 'host', driver: 'host' }),
];

export const GRANT = {
  grantee: { kind: 'token', name: 'ci' },
  right: { role: 'deployer', stack: 'shop' },
  createdAtMs: 0,
} as const;
export const swarmWith = (grants: readonly Grant[]) =>
  cluster({ id: 'new', access: { ...accessOf(undefined), grants } });
export const WITH_DEPLOYER = [swarmWith([GRANT]), ...NEW.slice(1)];

interface Case extends Partial<RestoreChoices> {
  readonly volumes?: SwarmBackupSpec['volumes'];
  /** The folders that could not be copied: `db on a`. */
  readonly failed?: readonly string[];
  readonly contents?: Contents;
  readonly hasSettings?: boolean;
  /** What the copies have reported, by the name of the volume. */
  readonly copied?: Readonly<Record<string, Partial<SavedVolume>>>;
}

export function restoreWith(chosen: Partial<RestoreChoices> = {}, hasSettings = false) {
  const choices = {
    stack: '',
    nodes: {},
    emptyVolumes: [],
    keepsVolumes: false,
    allowsUnprotected: false,
    takesOver: false,
    allowsShares: false,
    ...chosen,
  };
  return {
    id: 'restore',
    startedAtMs: NOW_MS,
    from: '/backups',
    backupId: 'b',
    choices,
    phase: 'data',
    key: '',
    environment: {},
    hasSettings,
  } as const;
}

/** Plans the restore of a backup of the objects `old` into a swarm with the objects `present`. */
export function plan(old: readonly StoreObject[], present: readonly StoreObject[], given: Case = {}): Plan {
  const { volumes = {}, failed = [], hasSettings = false, copied = {}, contents: stored, ...chosen } = given;
  const saved = viewOf(...old);
  const contents = stored ?? {
    volumes: volumeParts(saved, { ...SPEC, volumes })
      .filter(({ name, nodeName }) => !failed.includes(`${name} on ${nodeName}`))
      .map((part) => ({
        ...part,
        snapshotId: part.nodeId,
        labels: {},
        totalBytes: 1_000,
        ...copied[part.name],
      })),
    images: imageParts(saved, servicesOfUsers(saved)).map((part) => ({ ...part, snapshotId: 'image' })),
    missing: failed.map((part) => ({
      volume: part.split(' ')[0] ?? '',
      what: `volume ${part}`,
      reason: 'its node is down',
    })),
  };
  const restore = restoreWith(chosen, hasSettings);
  return planRestore(
    { view: viewOf(...present), saved, contents, restore },
    { nowMs: NOW_MS, newId: counter('new') },
  );
}

export function restored<Kind extends StoreObject['kind']>({ groups }: Plan, kind: Kind) {
  return groups
    .flat()
    .filter((object): object is Extract<StoreObject, { kind: Kind }> => object.kind === kind);
}

export function restoredService(planned: Plan, name: string): Service {
  return restored(planned, 'service').find(({ id }) => id === name) ?? assert.fail(`no service ${name}`);
}

/** Returns the swarm after the plan has been carried out. */
export function after(present: readonly StoreObject[], { settings, groups }: Plan): readonly StoreObject[] {
  const all = [...present, ...settings, ...groups.flat()];
  return [...new Map(all.map((object) => [`${object.kind} ${object.id}`, object])).values()];
}

export const META = { version: 1, createdAtMs: NOW_MS, updatedAtMs: NOW_MS };

export function repository(name: string, changes: Partial<Repository['spec']> = {}): Repository {
  const source = { url: '', branch: '', path: '', intervalMs: 1, secret: '' };
  const spec = { name, ...source, selfHeal: false, prune: false, suspended: false, ...changes };
  return { kind: 'repository', id: 'git', ...META, spec, status: newStatus(NOW_MS), syncRequests: 0 };
}

export const ONE_NEW = [...NEW, host('x')];

export const notes = ({ shown }: Plan) =>
  [...shown.omissions.map(({ what, reason }) => `${what}: ${reason}`), ...shown.warnings].join('\n');

export function oldWith(
  changes: Partial<Cluster>,
  ...objects: readonly StoreObject[]
): readonly StoreObject[] {
  return [cluster({ id: 'old', backupKey: 'the-old-key', ...changes }), host('a'), ...objects];
}
