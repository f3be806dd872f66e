import { SkepError } from '../../../lib/errors.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import type { LocalContainerMessage } from '../../../proto/messages.ts';
import { type Context, NO_TIMEOUT } from '../../context.ts';
import { anonymousVolumesOf } from './core/inherited-volumes.ts';
import { type ExistingContainer, LABELS, stopOrder } from './core/plan-up.ts';

function labelOf({ spec }: LocalContainerMessage, label: string): string {
  return ownEntry(spec.container.labels, label) ?? '';
}

/** Returns the containers of a project, or only those of `services`, sorted by name. */
export async function containersOf(
  context: Context,
  project: string,
  services: readonly string[] = [],
): Promise<readonly LocalContainerMessage[]> {
  const { containers } = await context.containers().list({ all: true, size: false });
  const projectContainers = containers.filter((container) => labelOf(container, LABELS.project) === project);
  const unknown = services.find((name) =>
    projectContainers.every((container) => labelOf(container, LABELS.service) !== name),
  );
  if (unknown !== undefined) {
    throw new SkepError('NOT_FOUND', `service ${unknown} has no containers in the project ${project}`, {
      help: 'list the containers with skep compose ps -a',
    });
  }
  return projectContainers
    .filter((container) => services.length === 0 || services.includes(labelOf(container, LABELS.service)))
    .sort((left, right) => left.name.localeCompare(right.name, 'en', { numeric: true }));
}

export function existingContainer(container: LocalContainerMessage): ExistingContainer {
  // Each is SERVICE:CONDITION:RESTART.
  const dependencies = labelOf(container, LABELS.dependsOn)
    .split(',')
    .map((part) => part.split(':'));
  return {
    id: container.id,
    name: container.name,
    service: labelOf(container, LABELS.service),
    hash: labelOf(container, LABELS.hash),
    imageId: labelOf(container, LABELS.image),
    isRunning: ['running', 'restarting', 'paused'].includes(container.state),
    dependsOn: dependencies.flatMap(([service]) => service || []),
    restartsWith: dependencies.flatMap(([service = '', , restarts]) =>
      restarts === 'true' ? [service] : [],
    ),
    number: labelOf(container, LABELS.oneOff) === 'True' ? 0 : Number(labelOf(container, LABELS.number)),
    anonymousVolumes: anonymousVolumesOf(container.volumeFolders),
  };
}

/** Stops a container if it is running, then removes it. Its anonymous volumes stay, unless `volumes` is set. */
export async function stopAndRemove(
  context: Context,
  { id, isRunning }: ExistingContainer,
  { volumes }: { readonly volumes: boolean },
  grace: { readonly signal: string; readonly graceMs?: number } = { signal: '' },
): Promise<void> {
  if (isRunning) await context.containers().stop({ ...grace, reference: id }, NO_TIMEOUT);
  await context.containers().remove({ reference: id, force: true, volumes }, NO_TIMEOUT);
}

/** Calls `act` for each container, dependent services first. The containers of one service are handled concurrently. */
export async function inStopOrder(
  context: Context,
  containers: readonly ExistingContainer[],
  doneWord: string,
  act: (container: ExistingContainer) => Promise<unknown>,
): Promise<void> {
  for (const group of stopOrder(containers)) {
    await Promise.all(
      group.map(async (container) => {
        await act(container);
        context.terminal.writeError(`Container ${container.name}  ${doneWord}\n`);
      }),
    );
  }
}
