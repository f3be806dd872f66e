import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { containerNamed, mainContainerOf, sidecarsOf } from '../../../lib/services/sidecars.ts';
import { templatedTexts, templateFault } from '../../../lib/services/task-template.ts';
import { invalid, quote } from '../../../lib/text/requirements.ts';
import { isNetworkSysctl } from '../../../lib/validation/process-options.ts';
import type { StoreView } from '../../store/store.ts';
import { findNetwork } from '../find.ts';

interface Fault {
  readonly message: string;
  readonly help: string;
}

function faultsOf(view: StoreView, spec: ServiceSpec, container: ContainerSpec): readonly Fault[] {
  const isOnHost = spec.task.networks.some(({ target }) =>
    tryOr(() => findNetwork(view, target).spec.driver === 'host', false),
  );
  const sysctls = isOnHost ? Object.keys(container.sysctls).filter(isNetworkSysctl) : [];
  return [
    ...sysctls.map((name) => ({
      message: `sysctl ${name} is not allowed on the network "host", where it would change the node`,
      help: 'set it on the nodes, or use another network',
    })),
    ...templatedTexts(container).flatMap(({ what, text }) => {
      const fault = templateFault(text, spec.labels);
      return fault === undefined ? [] : { message: `${what}: ${fault.message}`, help: fault.help };
    }),
    ...(container.controlGroup?.deviceWeights === undefined
      ? []
      : [{ message: 'blkio-weight-device works only with single containers', help: 'use skep run' }]),
  ];
}

/**
 * Throws INVALID_ARGUMENT for what the main container may not have either. Earlier versions accepted it in sidecars, so
 * a fault that the `stored` specification has does not prevent an update.
 */
export function requirePossibleSidecars(
  view: StoreView,
  spec: ServiceSpec,
  stored: ServiceSpec | undefined,
): void {
  for (const { name, container } of sidecarsOf({ spec: spec.task })) {
    const before = containerNamed(stored?.task, name);
    const known = stored === undefined || before === undefined ? [] : faultsOf(view, stored, before);
    const added = faultsOf(view, spec, container).find(
      ({ message }) => !known.some((fault) => fault.message === message),
    );
    if (added !== undefined)
      throw invalid(`service ${quote(spec.name)}, sidecar ${quote(name)}`, added.message, added.help);
  }
}

/**
 * Returns a warning if a Docker client removes secrets or configs from a service with sidecars. Such a client keeps the
 * sidecars without knowing them, so it does not send their files.
 */
export function lostFileWarnings(before: ServiceSpec, spec: ServiceSpec): readonly string[] {
  const filesOf = ({ task }: ServiceSpec) => {
    const { secrets, configs } = mainContainerOf(task);
    return [...(secrets?.items ?? []), ...(configs?.items ?? [])];
  };
  const kept = new Set(filesOf(spec).map(({ target }) => target));
  const lost = filesOf(before).filter(({ target }) => !kept.has(target));
  if (lost.length === 0 || sidecarsOf({ spec: spec.task }).length === 0) return [];
  const names = shortList(lost.map(({ target }) => target));
  return [
    `the sidecars of service "${spec.name}" lose the files ${names} too: if they need them, deploy with skep stack deploy`,
  ];
}
