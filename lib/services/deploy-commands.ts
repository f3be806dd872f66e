import type { DeployCommands, Deployment, DeployResult, Service, ServiceSpec } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { formatCommand } from '../text/shell-script.ts';
import { NO_HEALTH_CHECK } from './health-check.ts';
import { mainContainerOf } from './sidecars.ts';

export const DEFAULT_COMMAND_TIMEOUT_MS = 5 * 60_000;

type DeployedService = Pick<Service, 'deployment' | 'turn'>;

/** Reports whether the service is the hidden job that runs the deploy commands of another service. */
export function isCommandJob({ deployment }: DeployedService): boolean {
  return deployment?.phase === 'job';
}

/** Reports whether the current version must not start yet: it waits for its turn, or for its before-deploy command. */
export function isHeldBack({ deployment, turn }: DeployedService): boolean {
  return turn !== undefined || deployment?.phase === 'before' || deployment?.phase === 'failed';
}

export function newDeployment(
  { before, after }: { readonly [Side in keyof DeployCommands]?: DeployCommands[Side] | undefined } = {},
  previous?: Deployment,
): Deployment | undefined {
  // Keep the ID of the previous job, which must stop before the next job starts.
  const job = previous?.jobId === undefined ? {} : { jobId: previous.jobId };
  if (before !== undefined) return { ...job, phase: 'before' };
  if (after !== undefined) return { ...job, phase: 'rolling' };
  return previous === undefined ? undefined : { ...job, phase: 'done' };
}

/**
 * Returns the updated service with the state of its deploy commands. `before` is the service before the update, and
 * `isNewVersion` is true if the update replaces the tasks.
 */
export function withDeployment(service: Service, before: Service, isNewVersion: boolean): Service {
  const { deployment: _, ...others } = service;
  const { deployCommands } = service.spec;
  const previous = before.deployment;
  const isNewCommand =
    isHeldBack(before) && !isSameData(before.spec.deployCommands?.before, deployCommands?.before);
  const isPreviousSpecHeldBack =
    service.previousSpec === before.spec ? isHeldBack(before) : previous?.previousHeldBack === true;
  const withHeldBackFlag = ({ previousHeldBack: _earlier, ...deployment }: Deployment): Deployment =>
    isPreviousSpecHeldBack ? { ...deployment, previousHeldBack: true } : deployment;
  if (isNewVersion || isNewCommand) {
    // A command that has begun holds the tasks back even if the new specification has none.
    const jobId = previous?.phase === 'before' ? previous.jobId : undefined;
    const deployment =
      jobId === undefined ? newDeployment(deployCommands, previous) : ({ jobId, phase: 'before' } as const);
    return deployment === undefined ? others : { ...others, deployment: withHeldBackFlag(deployment) };
  }
  if (previous === undefined) return others;
  // A paused update stays paused if only the number of tasks or the labels change.
  const { updateStatus } = before;
  const status = isHeldBack(before) && updateStatus !== undefined ? { updateStatus } : {};
  return { ...others, ...status, deployment: withHeldBackFlag(previous) };
}

/** A command that a change of a service will run. */
export interface StartedCommand {
  readonly when: 'before' | 'after';
  readonly command: readonly string[];
}

/** Returns the commands that the change from `before` to `after` runs. Without `before`, the service is new. */
export function startedCommands(
  { spec: { deployCommands = {} }, specVersion, deployment }: Service,
  before?: Service,
): readonly StartedCommand[] {
  const phase = deployment?.phase;
  if (phase === before?.deployment?.phase && specVersion === before?.specVersion) return [];
  const moments =
    phase === 'before' ? (['before', 'after'] as const) : phase === 'rolling' ? (['after'] as const) : [];
  return moments.flatMap((when) => {
    const command = deployCommands[when]?.command;
    return command === undefined ? [] : [{ when, command }];
  });
}

export function startedCommandText({ when, command }: StartedCommand): string {
  const moment = when === 'before' ? 'before the first task starts with' : 'when all tasks have';
  return `${formatCommand(command)} runs once ${moment} the new version.`;
}

/** Marks the deployment as done, so that its remaining commands do not run and the service waits for nothing. */
export function withoutCommands(service: Service): Service {
  const { deployment, turn: _turn, ...others } = service;
  if (deployment === undefined) return others;
  const job = deployment.jobId === undefined ? {} : { jobId: deployment.jobId };
  return { ...others, deployment: { ...job, phase: 'done' } };
}

/** Labels that would make Skep and other programs treat the job like the service. */
const MEANT_FOR_SERVICE = /^(?:traefik\.|swarm\.cronjob\.|com\.docker\.stack\.)/i;

/** Returns the specification of the job that runs a command in the same environment as the tasks of the service. */
export function commandSpec(spec: ServiceSpec, command: readonly string[]): ServiceSpec {
  const { name, labels, task, update, rollback, dependsOn } = spec;
  const { imagePolicy: _, hostname: _own, ...container } = mainContainerOf(task);
  const sidecars = task.sidecars?.items.map(({ reservations: _reserved, ...sidecar }) => {
    // A job that followed a tag would run its command again for each new image.
    const { imagePolicy, ...untracked } = sidecar.container;
    return imagePolicy === 'track' ? { ...sidecar, container: untracked } : sidecar;
  });
  return {
    // This name cannot conflict with a user's service, because service names cannot contain dots.
    name: `${name}.deploy`,
    labels: Object.fromEntries(Object.entries(labels).filter(([key]) => !MEANT_FOR_SERVICE.test(key))),
    mode: { kind: 'replicated-job', replicas: 1 },
    task: {
      ...task,
      container: { ...container, args: command, health: NO_HEALTH_CHECK },
      // Reserve nothing: the job runs next to the service's tasks, which may have reserved all resources.
      reservations: {},
      ...(sidecars === undefined ? {} : { sidecars: { items: sidecars } }),
      restart: { ...task.restart, condition: 'none' },
      placement: { constraints: task.placement.constraints, maxReplicasPerNode: 0 },
      networks: task.networks.map(({ target }) => ({ target, aliases: [] })),
      drainMs: 0,
    },
    update,
    rollback,
    endpoint: { mode: 'dnsrr', ports: [] },
    ...(dependsOn === undefined ? {} : { dependsOn }),
  };
}

/** Returns a sentence about a command that failed; undefined when it succeeded. */
export function commandProblem({ command, problem }: DeployResult): string | undefined {
  return problem === undefined ? undefined : `the command ${command} the deploy failed: ${problem}`;
}
