import type { PortAccess, PortConfig, ServiceSpec, Task } from '../domain/objects.ts';
import { describeAccess, isWider } from '../network/port-access.ts';
import { portRanges, shownNumbers } from '../network/ports.ts';
import { isSameData } from '../same-data.ts';

// What becomes of the restrictions of ports when the specification of a service changes.

/** The name of the feature in refusals. */
export const PRIVATE_PORTS = 'ports with a host address or allowed clients';

/** Reports whether a label restricts a port. Includes the spellings that are refused. */
export function isPortLabel(name: string): boolean {
  return /^skep\.ports?\./i.test(name);
}

export function restrictsPorts({ endpoint, labels }: ServiceSpec): boolean {
  const hasField = endpoint?.ports.some(({ access }) => access !== undefined);
  return hasField || Object.keys(labels).some(isPortLabel);
}

/** Returns the ports of `others` that `port` continues: the one with its number, or else those with its target. */
function counterparts(port: PortConfig, others: readonly PortConfig[]): readonly PortConfig[] {
  const ofProtocol = others.filter(({ protocol }) => protocol === port.protocol);
  const numbered = ofProtocol.filter(
    ({ publishedPort, targetPort }) =>
      publishedPort === port.publishedPort && (publishedPort > 0 || targetPort === port.targetPort),
  );
  return numbered.length > 0
    ? numbered
    : ofProtocol.filter(({ targetPort }) => targetPort === port.targetPort);
}

/** Returns the restriction in `before` that the port would loosen; undefined if there is none. */
function loosened(port: PortConfig, before: readonly PortConfig[]): PortAccess | undefined {
  const earlier = counterparts(port, before);
  return earlier.every(({ access }) => isWider(port.access, access)) ? earlier[0]?.access : undefined;
}

/** Gives ports the restrictions of `binding` that they would loosen. Returns `ports` itself without a change. */
export function noWiderThan(
  binding: readonly PortConfig[],
  ports: readonly PortConfig[],
): readonly PortConfig[] {
  if (!binding.some(({ access }) => access !== undefined)) return ports;
  const kept = ports.map((port) => {
    const access = loosened(port, binding);
    return access === undefined ? port : { ...port, access };
  });
  return kept.every((port, index) => port === ports[index]) ? ports : kept;
}

/** Like {@link noWiderThan}, for a specification from a source that cannot mean to open a port. */
export function withRestrictionsOf(current: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  // The validation reports a missing part later.
  const requested = spec.endpoint?.ports ?? [];
  const ports = noWiderThan(current.endpoint.ports, requested);
  return ports === requested ? spec : { ...spec, endpoint: { ...spec.endpoint, ports } };
}

/** A task stores the ports from the time of its creation, but nodes apply the restrictions of its service's `ports`. */
export function withCurrentAccess(task: Task, ports: readonly PortConfig[]): Task {
  if (ports.length === 0) return task;
  const current = task.ports.map((port) => {
    const [counterpart = port] = counterparts(port, ports);
    const { access: _, ...open } = port;
    return counterpart.access === undefined ? open : { ...open, access: counterpart.access };
  });
  return { ...task, ports: current };
}

/** Returns a sentence for each range of ports: `port 80/tcp`, and what `say` adds about its first port. */
function aboutRanges(ports: readonly PortConfig[], say: (port: PortConfig) => string): readonly string[] {
  return portRanges(ports).map((range) => {
    const numbers = shownNumbers(range, range.first.publishedPort === 0 ? 'targetPort' : 'publishedPort');
    return `port ${numbers}/${range.first.protocol} ${say(range.first)}`;
  });
}

/** Returns warnings about the ports that more clients, or fewer, can reach after a change. */
export function accessWarnings(before: ServiceSpec, after: ServiceSpec): readonly string[] {
  const [old, ports] = [before.endpoint.ports, after.endpoint.ports];
  if (![...old, ...ports].some(({ access }) => access !== undefined)) return [];
  const changed = ports.filter((port) => !old.some((other) => isSameData(other, port)));
  const opened = changed.filter((port) => loosened(port, old) !== undefined);
  const closed = changed.filter(
    (port) =>
      port.access !== undefined &&
      !opened.includes(port) &&
      counterparts(port, old).some(
        (other) => other.access === undefined && !ports.some((kept) => isSameData(kept, other)),
      ),
  );
  return [
    ...aboutRanges(opened, (port) => {
      const change = port.access === undefined ? 'becomes public: it is' : 'is now';
      return `${change} open ${describeAccess(port.access)}, no longer only ${describeAccess(loosened(port, old))}`;
    }),
    ...aboutRanges(closed, ({ access }) => `becomes private: it is open only ${describeAccess(access)}`),
  ].map((warning) => `service "${after.name}": ${warning}`);
}
