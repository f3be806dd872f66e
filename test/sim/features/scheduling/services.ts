import type {
  Dependency,
  PartitionPolicy,
  PlacementPreferences,
  ReleasePolicy,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
  UpdatePolicy,
} from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { isJob } from '../../../../lib/services/service-mode.ts';
import type { Chance } from '../../../manager/raft/core/simulation/chance.ts';
import { WORK } from '../../cluster/versions.ts';

/** A service of the simulated user. Its name determines everything that is not random. */
interface Kind {
  readonly name: string;
  readonly mode: (chance: Chance, size: number) => ServiceMode;
  readonly port?: 'ingress' | 'host';
  readonly order?: UpdatePolicy['order'];
  /** A path that all nodes share. */
  readonly path?: string;
}

const replicated = (chance: Chance, size: number): ServiceMode => ({
  kind: 'replicated',
  replicas: 1 + chance.below(6 * size),
});

const KINDS: readonly Kind[] = [
  { name: 'web', mode: replicated, port: 'ingress' },
  { name: 'api', mode: replicated, port: 'ingress', path: '/mnt/share/{{.Task.Slot}}' },
  { name: 'queue', mode: replicated, port: 'ingress', order: 'start-first' },
  { name: 'probe', mode: () => ({ kind: 'global' }) },
  { name: 'batch', mode: replicated, port: 'host' },
  {
    name: 'import',
    mode: (chance, size) => ({
      kind: 'replicated-job',
      replicas: 1 + chance.below(8 * size),
      maxConcurrent: 2 * size,
    }),
  },
  { name: 'sweep', mode: () => ({ kind: 'global-job' }) },
];

/** An option that any service can have. */
interface ServiceOption {
  readonly rate: number;
  readonly add: (spec: ServiceSpec, chance: Chance) => ServiceSpec;
}

/** The options that leave a service room on any node. Applications get them too. */
const MILD_OPTIONS: readonly ServiceOption[] = [
  { rate: 0.2, add: (spec) => placed(spec, { preferences: { spread: ['node.labels.zone'] } }) },
  { rate: 0.1, add: (spec) => placed(spec, { strategy: 'binpack' }) },
  { rate: 0.6, add: (spec, chance) => ({ ...spec, priority: chance.below(4) - 1 }) },
  { rate: 0.3, add: (spec) => (spec.mode.kind === 'replicated' ? { ...spec, rebalance: 'auto' } : spec) },
  { rate: 0.2, add: (spec, chance) => ({ ...spec, onPartition: chance.pick(PARTITION_POLICIES) }) },
];

/** Add a line here for each new option of services, and a rule in `../checks/` for its guarantees. */
const OPTIONS: readonly ServiceOption[] = [
  ...MILD_OPTIONS,
  { rate: 0.1, add: (spec, chance) => placed(spec, { preferences: boundedSpread(chance) }) },
  { rate: 0.2, add: (spec) => placed(spec, { constraints: ['node.labels.disk==ssd'] }) },
  // Only the first node fits, or none. Tasks that cannot be placed must show the reason.
  { rate: 0.05, add: (spec) => placed(spec, { constraints: ['node.role==manager'] }) },
  { rate: 0.05, add: (spec) => placed(spec, { constraints: ['node.labels.zone==elsewhere'] }) },
  { rate: 0.1, add: (spec) => placed(spec, { maxReplicasPerNode: 1 }) },
  { rate: 0.1, add: (spec, chance) => placed(spec, { affinity: { rules: [ruleOf(chance)] } }) },
  { rate: 0.1, add: (spec, chance) => placed(spec, { antiAffinity: { rules: [ruleOf(chance)] } }) },
  { rate: 0.2, add: (spec, chance) => reserved(spec, 1 + chance.below(5)) },
  // Only a few nodes fit, so that some have several tasks and rebalancing is possible.
  { rate: 0.25, add: (spec) => placed(spec, { constraints: ['node.labels.rack==small'] }) },
  // In addition, each node has room for only one task, so that priorities matter.
  {
    rate: 0.35,
    add: (spec, chance) =>
      reserved(placed(spec, { constraints: ['node.labels.rack==small'] }), 5 + chance.below(3)),
  },
  {
    rate: 0.3,
    add: (spec, chance) => ({ ...spec, minAvailable: chance.pick(['1', '2', '50%', '75%', '100%']) }),
  },
  { rate: 0.3, add: (spec, chance) => autoscaled(spec, chance) },
  { rate: 0.15, add: (spec, chance) => ({ ...spec, dependsOn: { items: [dependencyOf(spec, chance)] } }) },
  { rate: 0.3, add: withTwoVersions },
];

/** Short pauses, because simulated clusters only run for seconds. */
const RELEASES: readonly ReleasePolicy[] = [
  { kind: 'canary', steps: [10, 50], pauseMs: 500 },
  { kind: 'canary', steps: [30], pauseMs: 1_000 },
  { kind: 'blue-green', steps: [], keepMs: 1_000 },
];

/** Managers refuse a release policy for services whose versions cannot run at the same time. */
function withTwoVersions(spec: ServiceSpec, chance: Chance): ServiceSpec {
  const release = chance.pick(RELEASES);
  const isPossible =
    spec.mode.kind === 'replicated' && spec.endpoint.ports.every(({ publishMode }) => publishMode !== 'host');
  return isPossible ? { ...spec, release, update: { ...spec.update, order: 'start-first' } } : spec;
}

const PARTITION_POLICIES: readonly PartitionPolicy[] = [
  { action: 'keep' },
  { action: 'wait', waitMs: 2_000 },
  { action: 'replace' },
];

function placed(spec: ServiceSpec, change: Partial<TaskSpec['placement']>): ServiceSpec {
  const { placement } = spec.task;
  const constraints = [...placement.constraints, ...(change.constraints ?? [])];
  return { ...spec, task: { ...spec.task, placement: { ...placement, ...change, constraints } } };
}

function autoscaled(spec: ServiceSpec, chance: Chance): ServiceSpec {
  if (spec.mode.kind !== 'replicated') return spec;
  const minReplicas = 1 + chance.below(2);
  return { ...spec, autoscale: { minReplicas, maxReplicas: minReplicas + chance.below(6), cpu: 0.7 } };
}

function reserved(spec: ServiceSpec, gib: number): ServiceSpec {
  return { ...spec, task: { ...spec.task, reservations: { memoryBytes: gib * 2 ** 30 } } };
}

function boundedSpread(chance: Chance): PlacementPreferences {
  const isSoft = chance.happens(0.3);
  const bound = { property: 'node.labels.zone', maxSkew: 1 + chance.below(2), ...(isSoft && { soft: true }) };
  return { spread: [], bounds: { items: [bound] } };
}

/** Returns a random affinity rule, for the same node or the same zone. */
function ruleOf(chance: Chance): string {
  const place = chance.pick(['', ',per=node.labels.zone']);
  return `service=${pickServiceName(chance)}${place}${chance.pick(['', ',soft'])}`;
}

/** Some dependencies would form a cycle, and are refused. */
function dependencyOf({ name }: ServiceSpec, chance: Chance): Dependency {
  const service = chance.pick(KINDS.map((kind) => kind.name).filter((other) => other !== name));
  const isWork = service === 'import' || service === 'sweep';
  return { service, condition: isWork ? 'completed' : chance.pick(['started', 'healthy']) };
}

/** Returns the name of a random service. */
export function pickServiceName(chance: Chance): string {
  return chance.pick(KINDS).name;
}

/** Returns a random specification for the service with this name. `size` is the factor for replicas. */
export function serviceSpecOf(name: string, chance: Chance, size: number): ServiceSpec {
  const place = KINDS.findIndex((kind) => kind.name === name);
  const kind = KINDS[place];
  if (kind === undefined) throw new Error(`no service is called ${name}`);
  const blank = blankServiceSpec(name, kind.mode(chance, size), `image:${chance.below(4)}`);
  const policy: UpdatePolicy = {
    ...blank.update,
    parallelism: (1 + (place % 2)) * size,
    delayMs: (place % 3) * 500,
    failureAction: place % 2 === 0 ? 'rollback' : 'pause',
    monitorMs: 1_000,
    deadlineMs: 4_000,
    order: kind.order ?? 'stop-first',
  };
  const plain: TaskSpec = {
    ...blank.task,
    drainMs: 200,
    restart: { condition: 'any', delayMs: 500, maxAttempts: 0, windowMs: 0 },
    container: {
      ...blank.task.container,
      stopGracePeriodMs: 1_000,
      mounts:
        kind.path === undefined
          ? []
          : [{ kind: 'bind', source: kind.path, target: '/data', readOnly: false }],
      args: isJob(blank.mode) ? [WORK, String(50 + chance.below(1_000))] : [],
    },
  };
  const spec: ServiceSpec = {
    ...blank,
    task: plain,
    update: policy,
    rollback: { ...policy, failureAction: 'pause' },
    endpoint: endpointOf(kind, place),
  };
  return withOptions(spec, chance, OPTIONS);
}

export function withOptions(spec: ServiceSpec, chance: Chance, options = MILD_OPTIONS): ServiceSpec {
  return options.reduce(
    (result, { rate, add }) => (chance.happens(rate) ? add(result, chance) : result),
    spec,
  );
}

function endpointOf({ port }: Kind, place: number): ServiceSpec['endpoint'] {
  if (port === undefined) return { mode: 'vip', ports: [] };
  const publishedPort = port === 'host' ? 9_000 : 8_000 + place;
  return { mode: 'vip', ports: [{ protocol: 'tcp', targetPort: 80, publishedPort, publishMode: port }] };
}
