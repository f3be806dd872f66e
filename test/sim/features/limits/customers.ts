import type { ControlClient } from '../../../../cli/context.ts';
import type { NodeImage, ServiceMode, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import type { Chance } from '../../../manager/raft/core/simulation/chance.ts';
import { tokenCaller } from '../../../samples/call.ts';

export const CUSTOMERS = ['north', 'south'] as const;
export const SHARED_NETWORK = 'common';
/** The global services run on the nodes with this label, so setting it acts like the join of a node. */
export const AGENT_LABEL = 'agents';
const MIB = 2 ** 20;
export const LIMITS = { tasks: 3, memoryBytes: 128 * MIB, defaultMemoryBytes: 32 * MIB };

export const OWN_IMAGES: readonly NodeImage[] = CUSTOMERS.map((stack, place) => ({
  imageId: `sha256:${`c${place}`.repeat(32)}`,
  references: [`${stack}-app:1`],
  digests: [],
  localReferences: [`${stack}-app:1`],
  localNamedAtMs: [],
  sizeBytes: 1_000_000,
}));

export const callerOf = (stack: string) => tokenCaller({ role: 'deployer', stack });
export const otherThan = (stack: string) => (stack === CUSTOMERS[0] ? CUSTOMERS[1] : CUSTOMERS[0]);

export function networkSpec(name: string, labels = {}) {
  return { name, labels, driver: 'overlay', internal: false, attachable: false, ingress: false } as const;
}

function memberSpec(stack: string, name: string, mode: ServiceMode, isShared: boolean): ServiceSpec {
  const blank = blankServiceSpec(`${stack}_${name}`, mode, `${stack}-app:1`);
  const update = { ...blank.update, monitorMs: 500, deadlineMs: 10_000 };
  const targets = [...(isShared ? [SHARED_NETWORK] : []), `${stack}_default`];
  const constraints = mode.kind === 'global' ? [`node.labels.${AGENT_LABEL}==yes`] : [];
  const volume = { kind: 'volume', source: `${stack}_state`, target: '/state', readOnly: false } as const;
  const mounts = mode.kind === 'global' ? [volume] : [];
  const task = {
    ...blank.task,
    container: { ...blank.task.container, stopGracePeriodMs: 500, mounts },
    reservations: name === 'client' ? { nanoCpus: 1e9 } : {},
    drainMs: 100,
    restart: { ...blank.task.restart, delayMs: 1_000 },
    placement: { ...blank.task.placement, constraints },
    networks: targets.map((target) => ({ target, aliases: [name] })),
  };
  return { ...blank, labels: { [STACK_LABEL]: stack }, task, update, rollback: update };
}

export function firstDatabase(stack: string): ServiceSpec {
  return memberSpec(stack, 'sql', { kind: 'replicated', replicas: 1 }, false);
}

export function drawDatabase(stack: string, chance: Chance): ServiceSpec {
  const spec = memberSpec(
    stack,
    'sql',
    { kind: 'replicated', replicas: chance.below(4) },
    chance.happens(0.6),
  );
  return {
    ...spec,
    task: {
      ...spec.task,
      limits: chance.pick([{}, { memoryBytes: 16 * MIB }, { memoryBytes: 96 * MIB }]),
      // Nodes have four CPUs, so the customers compete for them.
      reservations: chance.pick([{}, { nanoCpus: 2e9 }, { nanoCpus: 4e9 }]),
    },
    update: { ...spec.update, order: chance.pick(['start-first', 'stop-first']) },
  };
}

/** Only the database changes, so nothing but a fault may stop the task of `client`. */
export function deploy(control: ControlClient, stack: string, database: ServiceSpec) {
  const app = memberSpec(stack, 'client', { kind: 'replicated', replicas: 1 }, true);
  return control.deployStack({
    name: stack,
    services: [app, database, memberSpec(stack, 'agent', { kind: 'global' }, false)].map((spec) => ({
      spec,
    })),
    networks: [networkSpec(`${stack}_default`, { [STACK_LABEL]: stack })],
    externalNetworks: [SHARED_NETWORK],
    files: [],
    prune: true,
    resolveImage: 'never',
  });
}
