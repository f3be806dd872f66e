// A label `skep.keep.PART` makes deploys leave a part of the stored service alone, for as long as their file says the
// same about it. Its value is only a checksum of what the file says, so it cannot bring anything into a service.

import type { ContainerSpec } from '../domain/container-spec.ts';
import type { PortConfig, ServiceSpec } from '../domain/objects.ts';
import { ON_NO_NODE } from '../placement/placement.ts';
import { ownEntry } from '../same-data.ts';
import { hasCronLabels, scheduleOf } from '../schedules/schedule.ts';
import { completeHealth } from '../services/health-check.ts';
import { noWiderThan, portsOfLabel } from '../services/port-restrictions.ts';
import { mainContainerOf } from '../services/sidecars.ts';
import { isRecord } from '../text/json-fields.ts';
import { FINISHED_LABEL, KEEP_PREFIX, SHARES_FILES_LABEL } from '../text/labels.ts';
import { normalizePath } from '../text/normalize-path.ts';
import { hashOf } from '../text/text-hash.ts';

/** Like the part `replicas`, but it ends when there is a reason to run again. */
export const FINISHED_PART = FINISHED_LABEL.slice(KEEP_PREFIX.length);

interface Part {
  /** Returns what identifies the part; undefined if the specification does not have it. */
  read(spec: ServiceSpec, name: string): unknown;
  copy(stored: ServiceSpec, spec: ServiceSpec, name: string): ServiceSpec;
}

export function withContainer(spec: ServiceSpec, changes: Partial<ContainerSpec>): ServiceSpec {
  return { ...spec, task: { ...spec.task, container: { ...mainContainerOf(spec.task), ...changes } } };
}

export function withConstraints(spec: ServiceSpec, constraints: readonly string[]): ServiceSpec {
  return { ...spec, task: { ...spec.task, placement: { ...spec.task.placement, constraints } } };
}

/** The key of a label cannot have spaces or `=`. */
export function mountPart({ target }: { readonly target: string }): string {
  return `mount.${normalizePath(target).replace(/[\s=%]/g, encodeURIComponent)}`;
}

export function portPart({ targetPort, protocol }: PortConfig): string {
  return `port.${targetPort}/${protocol}`;
}

/** Constraints on one attribute are one part, and so are all that name nodes. */
export function constraintPart(constraint: string): string {
  if (constraint === ON_NO_NODE) return 'replicas';
  const [attribute = ''] = constraint
    .trim()
    .toLowerCase()
    .split(/[\s=!<>~]/, 1);
  return `constraint.${attribute.replace(/^node\.(?:id|hostname)$/, 'node')}`;
}

function mountNamed({ task }: ServiceSpec, name: string) {
  return mainContainerOf(task).mounts.find((mount) => mountPart(mount) === name);
}

/** Only the source identifies it, so that a file can make a mount read-only without losing its data. */
const MOUNT: Part = {
  read(spec, name) {
    const mount = mountNamed(spec, name);
    if (mount?.kind !== 'volume' && mount?.kind !== 'bind') return mount?.kind;
    // An anonymous volume is what a container also gets from its image.
    return mount.source || undefined;
  },
  copy(stored, spec, name) {
    const { mounts } = mainContainerOf(spec.task);
    const [kept, written] = [mountNamed(stored, name), mountNamed(spec, name)];
    if (kept === undefined) return spec;
    if (written === undefined) return withContainer(spec, { mounts: [...mounts, kept] });
    const next = { ...(kept.kind === written.kind && written), ...kept, readOnly: written.readOnly };
    return withContainer(spec, { mounts: mounts.map((mount) => (mount === written ? next : mount)) });
  },
};

const PORT: Part = {
  read: ({ endpoint }, name) =>
    endpoint.ports
      .filter((port) => portPart(port) === name)
      .map(({ publishMode, publishedPort }) => `${publishMode} ${publishedPort}`)
      .sort(),
  copy(stored, spec, name) {
    const written = spec.endpoint.ports;
    const unwritten = stored.endpoint.ports.filter(
      (port) =>
        portPart(port) === name &&
        !written.some((one) => one.protocol === port.protocol && one.publishedPort === port.publishedPort),
    );
    const ports = written.map((port) => {
      if (portPart(port) !== name || port.publishedPort !== 0) return port;
      const kept = unwritten.find(({ publishMode }) => publishMode === port.publishMode);
      return { ...port, publishedPort: kept?.publishedPort ?? 0 };
    });
    return { ...spec, endpoint: { ...spec.endpoint, ports } };
  },
};

/** A file decides for each port by itself, so nothing that it says ends this part. */
const ACCESS: Part = {
  read: () => undefined,
  copy(stored, spec) {
    const written = spec.endpoint.ports;
    const isUndecided = (port: PortConfig) =>
      port.access === undefined && !Object.keys(spec.labels).some((name) => portsOfLabel(name)?.(port));
    const labels = Object.entries(stored.labels).filter(([name]) => {
      const named = written.filter((port) => portsOfLabel(name)?.(port));
      return named.length > 0 && named.every(isUndecided);
    });
    const ports = written.flatMap((port) =>
      isUndecided(port) ? noWiderThan(stored.endpoint.ports, [port]) : port,
    );
    return {
      ...spec,
      labels: { ...spec.labels, ...Object.fromEntries(labels) },
      endpoint: { ...spec.endpoint, ports },
    };
  },
};

function constraintsNamed({ task }: ServiceSpec, name: string): readonly string[] {
  return task.placement.constraints.filter((constraint) => constraintPart(constraint) === name);
}

const CONSTRAINT: Part = {
  read(spec, name) {
    const constraints = constraintsNamed(spec, name).map((text) => text.replace(/\s/g, ''));
    return constraints.length === 0 ? undefined : [...new Set(constraints)].sort();
  },
  copy(stored, spec, name) {
    const others = spec.task.placement.constraints.filter((text) => constraintPart(text) !== name);
    return withConstraints(spec, [...others, ...constraintsNamed(stored, name)]);
  },
};

const HEALTH: Part = {
  read({ task }) {
    const { health } = mainContainerOf(task);
    return health && completeHealth(health);
  },
  copy(stored, spec) {
    const { health } = mainContainerOf(stored.task);
    return health === undefined ? spec : withContainer(spec, { health });
  },
};

const REPLICAS: Part = {
  read(spec) {
    // With the labels of swarm-cronjob, the number says nothing about the runs.
    if (hasCronLabels(spec)) return 'scheduled';
    return 'replicas' in spec.mode ? spec.mode.replicas : CONSTRAINT.read(spec, 'replicas');
  },
  copy(stored, spec) {
    if (!('replicas' in spec.mode && 'replicas' in stored.mode))
      return CONSTRAINT.copy(stored, spec, 'replicas');
    return { ...spec, mode: { ...spec.mode, replicas: stored.mode.replicas } };
  },
};

const FINISHED: Part = {
  ...REPLICAS,
  read: (spec, name) => (scheduleOf(spec) === undefined ? REPLICAS.read(spec, name) : 'scheduled'),
};

const SHARING: Part = {
  read: ({ labels }) => labels[SHARES_FILES_LABEL],
  copy(stored, spec) {
    const names = stored.labels[SHARES_FILES_LABEL];
    return names === undefined ? spec : { ...spec, labels: { ...spec.labels, [SHARES_FILES_LABEL]: names } };
  },
};

const PARTS: Readonly<Record<string, Part>> = {
  mount: MOUNT,
  port: PORT,
  access: ACCESS,
  constraint: CONSTRAINT,
  health: HEALTH,
  sharing: SHARING,
  replicas: REPLICAS,
  [FINISHED_PART]: FINISHED,
};

function partNamed(name: string): Part | undefined {
  return ownEntry(PARTS, name.split('.', 1)[0] ?? '');
}

function checksumOf(spec: ServiceSpec, name: string): string {
  const value = partNamed(name)?.read(spec, name);
  if (value === undefined) return 'none';
  return hashOf(JSON.stringify(value, isRecord(value) ? Object.keys(value).sort() : null)).toString(16);
}

/** Adds the labels with which a deploy of `written` keeps these parts of `spec`. */
export function withKeepLabels(
  spec: ServiceSpec,
  written: ServiceSpec,
  parts: readonly string[],
): ServiceSpec {
  const labels = Object.fromEntries(parts.map((name) => [KEEP_PREFIX + name, checksumOf(written, name)]));
  return { ...spec, labels: { ...spec.labels, ...labels } };
}

/** Returns the stored specification for a deploy that has a reason to run a finished job; itself if it is none. */
export function asUnfinished(stored: ServiceSpec): ServiceSpec {
  const { [FINISHED_LABEL]: label, ...labels } = stored.labels;
  return label === undefined ? stored : { ...stored, labels };
}

/** A request that has a label itself was made from the stored service, and means what it says about that part. */
export function withKeptParts(stored: ServiceSpec, requested: ServiceSpec): ServiceSpec {
  // The validation reports a missing part later.
  if (!requested.mode || !requested.endpoint || !requested.task?.placement) return requested;
  let spec = requested;
  for (const [key, checksum] of Object.entries(stored.labels)) {
    if (!key.startsWith(KEEP_PREFIX) || Object.hasOwn(requested.labels, key)) continue;
    const name = key.slice(KEEP_PREFIX.length);
    const part = partNamed(name);
    if (part === undefined || checksumOf(requested, name) !== checksum) continue;
    spec = part.copy(stored, { ...spec, labels: { ...spec.labels, [key]: checksum } }, name);
  }
  return spec;
}
