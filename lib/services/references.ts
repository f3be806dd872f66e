// What a service refers to, and for how long its previous version still counts.

import type { PortConfig, Service, ServiceSpec } from '../domain/objects.ts';
import { claimedAddresses } from '../ingress/ingress.ts';
import { isHeldBack } from './deploy-commands.ts';
import { fileIdOf, filesOfSpec } from './file-versions.ts';
import { canFallBack, mayStartPrevious, specBefore } from './previous-version.ts';
import { isReleasing, isReleasingCurrent } from './release.ts';
import { isJob } from './service-mode.ts';
import { mainContainerOf } from './sidecars.ts';
import { volumeMounts } from './volume-mounts.ts';

function fileIds({ task }: ServiceSpec, kind: 'secret' | 'config'): readonly string[] {
  return filesOfSpec(mainContainerOf(task), kind).map(({ id = '' }) => fileIdOf(id));
}

export function portReference({
  publishedPort,
  protocol,
}: Pick<PortConfig, 'publishedPort' | 'protocol'>): string {
  return `${publishedPort}/${protocol}`;
}

/** The keys of all that a specification needs in the swarm. The versions of a secret or config have one key. */
export const REFERENCES = {
  network: ({ task }) => task.networks.map(({ target }) => target),
  secret: (spec) => fileIds(spec, 'secret'),
  config: (spec) => fileIds(spec, 'config'),
  volume: ({ task }) => volumeMounts(task).map(({ source }) => source),
  port: ({ endpoint }) => endpoint.ports.map(portReference),
  domain: (spec) => claimedAddresses(spec),
} satisfies Record<string, (spec: ServiceSpec) => readonly string[]>;

export type ReferenceKind = keyof typeof REFERENCES;

export const REFERENCE_KINDS = Object.keys(REFERENCES) as readonly ReferenceKind[];

/** Reports whether the current version may yet fail, and there is one that ran to take its place. */
function isOnTrial(service: Service): boolean {
  const { spec, unproven, updateStatus } = service;
  const isStopped =
    spec.mode.kind === 'replicated' && spec.mode.replicas === 0 && spec.autoscale === undefined;
  if (isStopped || isJob(spec.mode) || !canFallBack(service)) return false;
  // An update can complete just before its tasks crash. The next one then still falls back to the same version.
  // With `continue`, it completes without a monitor time, and scripts remove the old secrets at once.
  const lacksProof = updateStatus?.state === 'completed' && spec.update.failureAction !== 'continue';
  return (
    (unproven === 'spec' && (updateStatus === undefined || lacksProof)) ||
    updateStatus?.state === 'updating' ||
    isHeldBack(service)
  );
}

/** Reports whether the managers may return to the previous specification without being asked. */
export function mayRollBack(service: Service): boolean {
  if (isReleasingCurrent(service)) return canFallBack(service);
  const { spec, updateStatus } = service;
  const isRunning = updateStatus === undefined || updateStatus.state === 'updating';
  return (
    isRunning &&
    (spec.update.failureAction === 'rollback' || spec.release !== undefined) &&
    isOnTrial(service)
  );
}

/** Returns the ports that an update has dropped, and that its automatic rollback would need again. */
export function heldPortsOf(service: Service): readonly PortConfig[] {
  if (!mayRollBack(service)) return [];
  const current = new Set(REFERENCES.port(service.spec));
  return specBefore(service).endpoint.ports.filter((port) => !current.has(portReference(port)));
}

/** Returns the specifications with which tasks may start without a further request, the current one first. */
export function specsInUse(service: Service): readonly ServiceSpec[] {
  const { spec, previousSpec } = service;
  if (previousSpec === undefined) return [spec];
  // Until an update or a rollback has replaced a task, that task restarts with its own version.
  const isChanging = isReleasing(service) || service.updateStatus?.state.endsWith('completed') === false;
  return isChanging || isOnTrial(service) || mayStartPrevious(service) ? [spec, previousSpec] : [spec];
}
