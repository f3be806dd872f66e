import { EVERY_ADDRESS } from '../../lib/network/port-access.ts';
import { isRestrictingLabel } from '../../lib/services/port-restrictions.ts';
import type { Findings } from '../text/findings.ts';
import { entriesOf, itemsOf, textOf, type Value, valueAt } from '../text/tree.ts';

// A restriction of a port in a place where it has no effect is an error, because the port would be public.

/** Reports the labels `skep.port.NUMBER` of a service that does not become a service of the swarm. */
export function refuseIdleLabels(service: Value, path: string, help: string, findings: Findings): void {
  for (const keys of [['labels'], ['deploy', 'labels']]) {
    for (const [name, value] of entriesOf(valueAt(service, ...keys))) {
      if (!isRestrictingLabel(name, textOf(value) ?? '')) continue;
      findings.error(value.place, `${path}.${keys.join('.')}: ${name} restricts no port there`, help);
    }
  }
}

function isRestricted(port: Value): boolean {
  const address = textOf(valueAt(port, 'host_ip')) ?? '';
  return valueAt(port, 'x-allow') !== undefined || !EVERY_ADDRESS.includes(address);
}

/** Reports the labels of a sidecar, and its restricted ports whose target the main service publishes openly. */
export function refuseSidecarRestrictions(
  sidecar: Value,
  main: Value,
  path: string,
  findings: Findings,
): void {
  const help = 'restrict the port on the main service';
  refuseIdleLabels(sidecar, path, help, findings);
  const targetOf = (port: Value) => textOf(valueAt(port, 'target'));
  const open = new Set(
    itemsOf(valueAt(main, 'ports'))
      .filter((port) => !isRestricted(port))
      .map(targetOf),
  );
  const idle = itemsOf(valueAt(sidecar, 'ports')).find(
    (port) => isRestricted(port) && open.has(targetOf(port)),
  );
  if (idle !== undefined)
    findings.error(
      idle.place,
      `${path}.ports: the restriction of port ${targetOf(idle)} has no effect there`,
      help,
    );
}
