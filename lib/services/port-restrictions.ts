import type { PortAccess, PortConfig, ServiceSpec, Task } from '../domain/objects.ts';
import { commonRanges, describeAccess, isWider } from '../network/port-access.ts';
import { portRanges, shownNumbers } from '../network/ports.ts';
import { isSameData } from '../same-data.ts';

// What becomes of the restrictions of ports when the specification of a service changes.

/** The name of the feature in refusals. */
export const PRIVATE_PORTS = 'ports with a host address or allowed clients';

/** Reports whether a label restricts a port. Includes the spellings that are refused. */
export function isPortLabel(name: string): boolean {
  return /^skep\.ports?\./i.test(name);
}

/** Returns a test for the ports that a label names; undefined if it has another form. */
export function portsOfLabel(name: string): ((port: PortConfig) => boolean) | undefined {
  const [, first, last = first, protocol] =
    /^skep\.port\.(\d+)(?:-(\d+))?(?:\/(tcp|udp|sctp))?$/i.exec(name) ?? [];
  if (first === undefined) return undefined;
  return (port) => {
    const number = port.publishedPort || port.targetPort;
    const hasProtocol = protocol === undefined || protocol.toLowerCase() === port.protocol;
    return hasProtocol && number >= Number(first) && number <= Number(last);
  };
}

/** Reports whether a label asks for a restriction, so that it must be refused where it has no effect. */
export function isRestrictingLabel(name: string, value: string): boolean {
  return isPortLabel(name) && /host.?ip|allow|\d\.\d|::/i.test(value);
}

export function restrictsPorts({ endpoint, labels }: ServiceSpec): boolean {
  const hasField = endpoint?.ports.some(({ access }) => access !== undefined);
  return hasField || Object.keys(labels).some(isPortLabel);
}

/** Reports whether `spec` has a restriction of a port that the stored specification lacks. */
export function addsRestriction({ endpoint, labels }: ServiceSpec, stored: ServiceSpec | undefined): boolean {
  const isStored = (port: PortConfig) => stored?.endpoint.ports.some((other) => isSameData(other, port));
  return (
    endpoint.ports.some((port) => port.access !== undefined && !isStored(port)) ||
    Object.entries(labels).some(
      ([name, value]) => isRestrictingLabel(name, value) && stored?.labels[name] !== value,
    )
  );
}

function hasSameNumber(port: PortConfig, other: PortConfig): boolean {
  return (
    port.protocol === other.protocol &&
    port.publishedPort === other.publishedPort &&
    (port.publishedPort > 0 || port.targetPort === other.targetPort)
  );
}

/** Returns the ports of `others` that `port` continues: the one with its number, or else those with its target. */
export function counterparts(port: PortConfig, others: readonly PortConfig[]): readonly PortConfig[] {
  const numbered = others.filter((other) => hasSameNumber(port, other));
  return numbered.length > 0 ? numbered : others.filter((other) => hasSameTarget(port, other));
}

function hasSameTarget(port: PortConfig, other: PortConfig): boolean {
  return port.protocol === other.protocol && port.targetPort === other.targetPort;
}

/** Returns the ports of `before` that `after` has neither under their number nor under a new one. */
function removedPorts(before: readonly PortConfig[], after: readonly PortConfig[]): readonly PortConfig[] {
  const missing = before.filter((port) => !after.some((other) => hasSameNumber(port, other)));
  if (missing.length === 0) return missing;
  const added = after.filter((port) => !before.some((other) => hasSameNumber(port, other)));
  return missing.filter((port) => !added.some((other) => hasSameTarget(port, other)));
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

/**
 * Returns the ports for the time in which tasks of a version with the `previous` ones may answer: who was added waits.
 * A list that was wholly replaced applies at once, because nobody is in both.
 */
export function portsDuringUpdate(
  previous: readonly PortConfig[],
  ports: readonly PortConfig[],
): readonly PortConfig[] {
  const common = (old: readonly string[], own: readonly string[] = []) => {
    const both = own.length === 0 ? old : commonRanges(old, own);
    return both.length === 0 ? own : both;
  };
  if (!previous.some(({ access }) => access !== undefined)) return ports;
  return ports.map((port) => {
    const old = loosened(port, previous);
    if (old === undefined) return port;
    const { addresses, clients } = port.access ?? {};
    return {
      ...port,
      access: { addresses: common(old.addresses, addresses), clients: common(old.clients, clients) },
    };
  });
}

/** Returns `current` with the ports that it has removed, as they were last. */
export function withRemovedPorts(current: ServiceSpec, newestFirst: readonly ServiceSpec[]): ServiceSpec {
  const ports = [...current.endpoint.ports];
  for (const { endpoint } of newestFirst) ports.push(...removedPorts(endpoint.ports, ports));
  return { ...current, endpoint: { ...current.endpoint, ports } };
}

/** Like {@link noWiderThan}, for a specification from a source that cannot mean to open a port. */
export function withRestrictionsOf(current: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  // The validation reports a missing part later.
  const requested = spec.endpoint?.ports ?? [];
  const ports = noWiderThan(current.endpoint.ports, requested);
  return ports === requested ? spec : { ...spec, endpoint: { ...spec.endpoint, ports } };
}

/**
 * Returns an earlier specification for a rollback, with the restrictions of `current` that it would loosen. With
 * `keepsClosed`, it also lacks the ports that were removed since.
 */
export function withProtectionOf(
  current: ServiceSpec,
  earlier: ServiceSpec,
  { keepsClosed }: { readonly keepsClosed: boolean },
): ServiceSpec {
  const all = earlier.endpoint.ports;
  const closed = keepsClosed ? removedPorts(all, current.endpoint.ports) : [];
  // An update that replaced all ports with public ones did not mean the service to have none.
  const areReplaced =
    closed.length === all.length && current.endpoint.ports.some(({ access }) => access === undefined);
  const open = closed.length === 0 || areReplaced ? all : all.filter((port) => !closed.includes(port));
  const ports = noWiderThan(current.endpoint.ports, open);
  if (ports === all) return earlier;
  // With the next update, an outdated label would open its port, or be refused for naming none.
  const labels = Object.entries(earlier.labels).filter(
    ([name, value]) => !isPortLabel(name) || current.labels[name] === value,
  );
  return { ...earlier, labels: Object.fromEntries(labels), endpoint: { ...earlier.endpoint, ports } };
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

/** Says how the ports of `restored`, a result of {@link withProtectionOf}, differ from those of `earlier`. */
export function keptProtections(earlier: ServiceSpec, restored: ServiceSpec): readonly string[] {
  const [old, ports] = [earlier.endpoint.ports, restored.endpoint.ports];
  if (old === ports) return [];
  const narrowed = ports.filter((port) => !old.some((other) => isSameData(other, port)));
  return [
    ...aboutRanges(removedPorts(old, ports), () => 'stays closed'),
    ...aboutRanges(narrowed, ({ access }) => `stays open only ${describeAccess(access)}`),
  ];
}

/** Returns the warnings of a rollback from `current` to `earlier` that results in `restored`. */
export function rollbackPortWarnings(
  current: ServiceSpec,
  earlier: ServiceSpec,
  restored: ServiceSpec,
): readonly string[] {
  const reopened = removedPorts(restored.endpoint.ports, current.endpoint.ports);
  return [
    ...keptProtections(earlier, restored).map(
      (kept) => `${kept}; skep service update --publish-add changes that`,
    ),
    ...aboutRanges(reopened, ({ access }) => `is published again: it is open ${describeAccess(access)}`),
  ].map((warning) => `service "${current.name}": ${warning}`);
}

/** Reports whether a change takes a port away from some of its clients. */
export function narrowsPorts(before: ServiceSpec, after: ServiceSpec): boolean {
  const [old, ports] = [before.endpoint.ports, after.endpoint.ports];
  if (isSameData(old, ports)) return false;
  return removedPorts(old, ports).length > 0 || old.some((port) => loosened(port, ports) !== undefined);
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
