import type { PortAccess, PortConfig, ServiceSpec } from '../../../lib/domain/objects.ts';
import { invalidArgument, SkepError } from '../../../lib/errors.ts';
import { describeAccess } from '../../../lib/network/port-access.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { counterparts, isPortLabel, portsOfLabel } from '../../../lib/services/port-restrictions.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import { parseAccess } from '../../../lib/specification/service-port.ts';
import { quote } from '../../../lib/text/requirements.ts';

// Labels restrict ports for Docker's clients, whose API has no field for it. A label that has no effect is refused.

const EXAMPLE = 'for example skep.port.5432=host_ip=127.0.0.1, or skep.port.53/udp=allow=10.0.0.0/8';

interface PortLabel {
  readonly name: string;
  readonly matches: (port: PortConfig) => boolean;
  readonly access: PortAccess | undefined;
}

function readLabel(spec: ServiceSpec, name: string, value: string): PortLabel {
  const refuse = (why: string, help = EXAMPLE) =>
    invalidArgument(`service "${spec.name}": the label ${quote(name)} ${why}`, { help });
  const matches = portsOfLabel(name);
  if (matches === undefined) throw refuse('does not have the form skep.port.NUMBER');
  if (!spec.endpoint.ports.some(matches))
    throw refuse('names no published port', 'use the number on the nodes, or remove the label');
  try {
    return {
      name,
      matches,
      access: value.trim().toLowerCase() === 'public' ? undefined : parseAccess(value),
    };
  } catch (thrown) {
    throw thrown instanceof SkepError ? refuse(`has an invalid value: ${thrown.message}`) : thrown;
  }
}

function labelledPort(
  spec: ServiceSpec,
  labels: readonly PortLabel[],
  port: PortConfig,
  stored: readonly PortConfig[],
): PortConfig {
  const [label, second] = labels.filter(({ matches }) => matches(port));
  if (label === undefined) return port;
  const subject = `service "${spec.name}": port ${port.publishedPort || port.targetPort}/${port.protocol}`;
  if (second !== undefined)
    throw invalidArgument(`${subject} has two labels, ${quote(label.name)} and ${quote(second.name)}`);
  const { access, ...open } = port;
  // A client that changes the label sends the restriction that the old label has caused.
  const isNew =
    access !== undefined && !counterparts(port, stored).some((other) => isSameData(other.access, access));
  if (isNew && !isSameData(access, label.access)) {
    throw invalidArgument(
      `${subject} is open ${describeAccess(access)}, but its label ${quote(label.name)} says otherwise`,
      { help: 'change or remove the label' },
    );
  }
  return label.access === undefined ? open : { ...open, access: label.access };
}

/** Applies the labels `skep.port.NUMBER` to the ports of a valid specification. Throws INVALID_ARGUMENT. */
export function withPortLabels(spec: ServiceSpec, before: ServiceSpec | undefined): ServiceSpec {
  const misplaced = containersOf(spec.task)
    .flatMap(({ labels }) => Object.keys(labels))
    .find(isPortLabel);
  if (misplaced !== undefined) {
    throw invalidArgument(
      `service "${spec.name}": the label ${quote(misplaced)} has no effect on a container`,
      {
        help: 'make it a label of the service: --label, or deploy.labels in a stack file',
      },
    );
  }
  const labels = Object.entries(spec.labels).flatMap(([name, value]) =>
    isPortLabel(name) ? [readLabel(spec, name, value)] : [],
  );
  if (labels.length === 0) return spec;
  const stored = before?.endpoint.ports ?? [];
  const ports = spec.endpoint.ports.map((port) => labelledPort(spec, labels, port, stored));
  return { ...spec, endpoint: { ...spec.endpoint, ports } };
}
