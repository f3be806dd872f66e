import type { ServiceSpec, TaskSpec } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { filesOfSpec } from '../../../lib/services/file-versions.ts';
import type { Chance } from '../../manager/raft/core/simulation/chance.ts';

/** The service that a repository describes. The user also changes it by hand. */
export const FOLLOWED = 'go_web';
/** The service that follows its tag. */
export const TRACKED = 'feed';
export const NAMES = [FOLLOWED, TRACKED, 'shop'] as const;
export const SECRET = 'password';
export const TAG = 'app:latest';
const MIGRATE = 'migrate';

/** `crashes`: its tasks end soon after their start. `unmigratable`: its command before the deploy fails. */
export type Flaw = 'none' | 'crashes' | 'unmigratable';

/** Versions are numbers, and each belongs to one service. The number is the digest of the image. */
export function digestOf(version: number): string {
  return `sha256:${String(version).padStart(64, '0')}`;
}

export function versionOf({ container }: TaskSpec): number {
  return Number(container.image.split('sha256:')[1]);
}

export function withVersion(spec: ServiceSpec, version: number): ServiceSpec {
  const container = { ...spec.task.container, image: `${TAG}@${digestOf(version)}` };
  return { ...spec, task: { ...spec.task, container } };
}

/** Returns the number of the content of the secret. */
export function contentOf({ container }: TaskSpec): number {
  return filesOfSpec(container, 'secret')[0]?.version ?? 1;
}

export function isMigration({ container }: TaskSpec): boolean {
  return container.args[0] === MIGRATE;
}

const RELEASES: readonly NonNullable<ServiceSpec['release']>[] = [
  { kind: 'canary', steps: [30, 60], pauseMs: 1_500 },
  { kind: 'canary', steps: [50], promote: 'manual' },
  { kind: 'blue-green', steps: [], keepMs: 2_000 },
];

/** Draws the settings that a service keeps during the whole simulation. */
export function drawSpec(name: string, chance: Chance): ServiceSpec {
  const blank = blankServiceSpec(name, { kind: 'replicated', replicas: 1 + chance.below(3) }, TAG);
  const release = chance.happens(0.6) ? chance.pick(RELEASES) : undefined;
  const update = {
    ...blank.update,
    monitorMs: 1_000,
    deadlineMs: 20_000,
    failureAction: chance.pick(['pause', 'rollback'] as const),
    order: release !== undefined || chance.happens(0.5) ? ('start-first' as const) : ('stop-first' as const),
  };
  const secret = { name: SECRET, target: SECRET, uid: '0', gid: '0', mode: 0o444 };
  const container = {
    ...blank.task.container,
    stopGracePeriodMs: 500,
    secrets: { items: [secret] },
    ...(name === TRACKED && { imagePolicy: 'track' as const }),
  };
  const routes = [{ host: `${name.replace('_', '-')}.test`, path: '', port: 80 }];
  const ingress = { routes, redirects: [], users: [], allowed: [], headers: [], plainHttp: true };
  const isFromZero = chance.happens(0.5);
  return {
    ...blank,
    task: { ...blank.task, container, drainMs: 100, restart: { ...blank.task.restart, delayMs: 500 } },
    update,
    rollback: { ...update, failureAction: 'pause' },
    ...(release !== undefined && { release }),
    ...(chance.happens(0.6) && { deployCommands: { before: { command: [MIGRATE] } } }),
    ...((isFromZero || chance.happens(0.5)) && { ingress }),
    ...(isFromZero && { autoscale: { minReplicas: 0, maxReplicas: 3, cpu: 0.7 } }),
  };
}

/** Returns a job that runs every minute. */
export function scheduledSpec(): ServiceSpec {
  const blank = blankServiceSpec('report', { kind: 'replicated-job', replicas: 1 }, 'image:0');
  const container = { ...blank.task.container, args: ['work', '2000'] };
  const task = { ...blank.task, container, restart: { ...blank.task.restart, condition: 'none' as const } };
  return { ...blank, task, schedule: { cron: '* * * * *', timeZone: 'UTC', overlap: 'skip' } };
}
