// Docker's client sends the secrets and configs of a stack before its services, any of which may be refused. So new
// content is held: a service of the stack gets it with its own update, and all others after the first of these.

import type { Config, Secret, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { filesOfSpec, withFile } from '../../../lib/services/file-versions.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { StoreView } from '../../store/store.ts';
import { newestFiles } from './file-users.ts';

function isHeldFor(spec: ServiceSpec, file: Secret | Config): boolean {
  return file.isHeld === true && stackOf(file) !== undefined && stackOf(file) === stackOf({ spec });
}

export function awaitsOwnUpdate({ spec }: Service, file: Secret | Config): boolean {
  return isHeldFor(spec, file) && withFile(spec, file) !== spec;
}

/** Tells how far the services of its stack have taken held content; undefined if it is not held. */
export function holdOf(
  view: StoreView,
  file: Secret | Config,
): 'untaken' | 'partly taken' | 'taken' | undefined {
  if (file.isHeld !== true) return undefined;
  const members = [...view.services.values()].filter(
    (one) => isHeldFor(one.spec, file) && !isCommandJob(one),
  );
  if (!members.some((one) => awaitsOwnUpdate(one, file))) return 'taken';
  const references = members.flatMap(({ spec }) => filesOfSpec(mainContainerOf(spec.task), file.kind));
  return references.some(({ id }) => id === file.id) ? 'partly taken' : 'untaken';
}

export function withHeldFiles({ secrets, configs }: StoreView, spec: ServiceSpec): ServiceSpec {
  return [...newestFiles(secrets).values(), ...newestFiles(configs).values()]
    .filter((file) => isHeldFor(spec, file))
    .reduce(withFile, spec);
}
