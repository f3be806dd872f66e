import type { NodeImage, ServiceSpec, TaskSpec } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { withContainer } from '../../cluster/applications.ts';
import { members, type World } from '../../cluster/world.ts';

export const PREFIX = 'tried-';

export const BUILT_IMAGE: NodeImage = {
  imageId: `sha256:${'b7'.repeat(32)}`,
  references: ['built:1'],
  digests: [],
  localReferences: ['built:1'],
  localNamedAtMs: [],
  sizeBytes: 1_000_000,
};

type Shape = (spec: ServiceSpec, world: World) => ServiceSpec;

function withTask(spec: ServiceSpec, change: Partial<TaskSpec>): ServiceSpec {
  return { ...spec, task: { ...spec.task, ...change } };
}

function placed(spec: ServiceSpec, change: Partial<TaskSpec['placement']>): ServiceSpec {
  return withTask(spec, { placement: { ...spec.task.placement, ...change } });
}

function publishing(spec: ServiceSpec, publishedPort: number, publishMode: 'host' | 'ingress'): ServiceSpec {
  const ports = [{ protocol: 'tcp', targetPort: 80, publishedPort, publishMode } as const];
  return { ...spec, endpoint: { ...spec.endpoint, ports } };
}

function mounting(spec: ServiceSpec, source: string): ServiceSpec {
  return withContainer(spec, {
    mounts: [{ kind: 'volume', source, target: '/data', readOnly: false, noCopy: true }],
  });
}

const constrained: Shape = (spec, world) => {
  const { chance } = world.inputs;
  return placed(spec, {
    constraints: [`node.id${chance.pick(['==', '!='])}${chance.pick(members(world)).nodeId}`],
  });
};

/** No two of equal priority compete for room, because chance would decide between them. */
const SHAPES: Readonly<Record<string, Shape>> = {
  plain: (spec) => spec,
  web: (spec) => publishing(spec, 9_701, 'ingress'),
  port: (spec) => publishing(spec, 9_702, 'host'),
  constrained,
  global: (spec, world) => constrained({ ...spec, mode: { kind: 'global' } }, world),
  apart: (spec) => placed(spec, { maxReplicasPerNode: 1 }),
  urgent: (spec) => withTask({ ...spec, priority: 10 }, { reservations: { nanoCpus: 3e9 } }),
  heavy: (spec) => withTask(spec, { reservations: { nanoCpus: 3e9 } }),
  kept: (spec) => ({ ...spec, onPartition: { action: 'keep' } }),
  patient: (spec) => ({ ...spec, onPartition: { action: 'wait', waitMs: 25_000 } }),
  built: (spec) => withContainer(spec, { image: 'built:1' }),
  stored: (spec) => mounting({ ...spec, mode: { kind: 'replicated', replicas: 1 } }, `${PREFIX}data`),
  sharded: (spec) => mounting(spec, `${PREFIX}shard-{{.Task.Slot}}`),
};

/** The shapes that do not go with a feature, because it competes for their room, or has rules for all data. */
const LEFT_OUT: Readonly<Record<string, readonly string[]>> = {
  limits: ['urgent', 'heavy'],
  recovery: ['built', 'stored', 'sharded'],
};

export function drawServices(world: World): readonly ServiceSpec[] {
  const { chance } = world.inputs;
  const leftOut = world.plan.features.flatMap(({ name }) => LEFT_OUT[name] ?? []);
  const rate = chance.pick([0.2, 0.5, 0.8]);
  return Object.entries(SHAPES)
    .filter(([name]) => !leftOut.includes(name) && chance.happens(rate))
    .map(([name, shape]) => {
      const mode = { kind: 'replicated', replicas: chance.pick([1, 1, 2, 3]) } as const;
      const blank = withTask(blankServiceSpec(PREFIX + name, mode, 'image:0'), { drainMs: 100 });
      return shape(withContainer(blank, { stopGracePeriodMs: 500 }), world);
    });
}
