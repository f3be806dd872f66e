// What has to differ from Docker's specification, so that a service does the same in Skep.

import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { healthOf } from '../../../docker-api/swarm/service-request.ts';
import type { Mount } from '../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { ON_NO_NODE } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { hasCronLabels, scheduleOf, scheduleWarnings } from '../../../lib/schedules/schedule.ts';
import { restrictsPorts } from '../../../lib/services/port-restrictions.ts';
import { wantsNoTasks } from '../../../lib/services/service-mode.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import {
  constraintPart,
  FINISHED_PART,
  mountPart,
  portPart,
  withConstraints,
  withContainer,
  withKeepLabels,
} from '../../../lib/specification/kept-parts.ts';
import { normalizePath } from '../../../lib/text/normalize-path.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { portsInEffect } from './docker-changes.ts';
import type { DockerHealth, DockerService } from './docker-objects.ts';
import { changed, type Note, unsupported } from './notes.ts';

interface NodeNames {
  readonly id: string;
  readonly hostname: string;
}

/** Docker's node and Skep's. They are equal while there is no Skep yet. */
export interface NodePair {
  readonly from: NodeNames;
  readonly to: NodeNames;
}

export interface Surroundings {
  /** By Docker's ID, including the predefined networks. */
  readonly networkNames: ReadonlyMap<string, string>;
  readonly nodes: readonly NodePair[];
  /** Named volumes that take the place of anonymous ones. They get no note here. */
  readonly addedMounts: readonly { readonly source: string; readonly target: string }[];
  /** In Skep's terms. They get no note here. */
  readonly addedConstraints: readonly string[];
  /** True for a job, or a service that does not restart, whose tasks have all ended. */
  readonly isFinished: boolean;
  readonly imageHealth: DockerHealth | undefined;
}

interface Adapted {
  readonly spec: ServiceSpec;
  /** The parts that a deploy of the original file must not undo. */
  readonly kept?: readonly string[];
  readonly notes?: readonly Note[];
}

type Adaptation = (spec: ServiceSpec, around: Surroundings, service: DockerService) => Adapted;

const DOCKER_SOCKETS = ['/var/run/docker.sock', '/run/docker.sock'];
const SKEP_SOCKET = '/run/skep/docker.sock';

const redirectSocket: Adaptation = (spec) => {
  const { mounts } = mainContainerOf(spec.task);
  const sockets: readonly Mount[] = mounts.filter(
    (mount) => mount.kind === 'bind' && DOCKER_SOCKETS.includes(normalizePath(mount.source)),
  );
  return {
    spec: withContainer(spec, {
      mounts: mounts.map((mount) => (sockets.includes(mount) ? { ...mount, source: SKEP_SOCKET } : mount)),
    }),
    kept: sockets.map(mountPart),
    notes: sockets.map(({ target }) => changed(`${target} leads to Skep's socket ${SKEP_SOCKET}`)),
  };
};

const nameVolumes: Adaptation = (spec, { addedMounts }) => {
  const mounts = new Map(mainContainerOf(spec.task).mounts.map((mount) => [mountPart(mount), mount]));
  for (const { source, target } of addedMounts) {
    const part = mountPart({ target });
    mounts.set(part, { target, readOnly: false, ...mounts.get(part), kind: 'volume', source });
  }
  return { spec: withContainer(spec, { mounts: [...mounts.values()] }), kept: addedMounts.map(mountPart) };
};

function followNode(constraint: string, nodes: readonly NodePair[]): { text: string; note?: Note } {
  const [, key, operator, value = ''] = /^\s*node\.(id|hostname)\s*([=!]=)(.*)$/i.exec(constraint) ?? [];
  if (key === undefined) return { text: constraint };
  const field = key.toLowerCase() === 'id' ? 'id' : 'hostname';
  const pair = nodes.find(({ from }) => isSameName(from[field], value.trim()));
  if (pair === undefined && operator === '==')
    return {
      text: constraint,
      note: changed(`the constraint ${constraint} names none of the nodes that move`),
    };
  if (pair === undefined || pair.to[field] === pair.from[field]) return { text: constraint };
  const text = `node.${field}${operator}${pair.to[field]}`;
  return { text, note: changed(`the constraint ${constraint} becomes ${text}`) };
}

const followNodes: Adaptation = (spec, { nodes, addedConstraints }) => {
  const written = spec.task.placement.constraints;
  const followed = written.map((constraint) => followNode(constraint, nodes));
  const constraints = [...new Set([...followed.map(({ text }) => text), ...addedConstraints])];
  return {
    spec: withConstraints(spec, constraints),
    kept: constraints.filter((text) => !written.includes(text)).map(constraintPart),
    notes: followed.flatMap(({ note }) => note ?? []),
  };
};

const keepPortNumbers: Adaptation = (spec, _around, service) => {
  const written = spec.endpoint.ports;
  const numbers = portsInEffect(service).map(({ PublishedPort }) => PublishedPort);
  const ports = written.map((port, index) => {
    const publishedPort = numbers[index] ?? 0;
    return publishedPort === port.publishedPort || port.publishMode === 'host'
      ? port
      : { ...port, publishedPort };
  });
  return {
    spec: { ...spec, endpoint: { ...spec.endpoint, ports } },
    kept: ports.filter((port) => !written.includes(port)).map(portPart),
  };
};

/** Docker takes each field that the check of the service lacks from that of the image. */
export function mergedHealth(
  { Spec }: DockerService,
  { imageHealth }: Surroundings,
): DockerHealth | undefined {
  const own = Spec.TaskTemplate.ContainerSpec?.Healthcheck;
  const stated = Object.entries(own ?? {}).filter(([, value]) =>
    Array.isArray(value) ? value.length : value,
  );
  if (stated.length === 0 || own?.Test?.[0] === 'NONE') return own;
  return { ...imageHealth, ...Object.fromEntries(stated) };
}

const mergeHealth: Adaptation = (spec, around, service) => {
  const health = healthOf(fieldsOf(mergedHealth(service, around)), () => undefined);
  if (health === undefined || isSameData(health, mainContainerOf(spec.task).health)) return { spec };
  return { spec: withContainer(spec, { health }), kept: ['health'] };
};

function stopped(spec: ServiceSpec): ServiceSpec {
  return 'replicas' in spec.mode
    ? { ...spec, mode: { ...spec.mode, replicas: 0 } }
    : withConstraints(spec, [...spec.task.placement.constraints, ON_NO_NODE]);
}

/** swarm-cronjob scales a service up for its first run, and leaves it so. */
const takeOverSchedule: Adaptation = (written) => {
  const { 'swarm.cronjob.scaledown': _ofTheTool, ...labels } = written.labels;
  const { mode, task } = written;
  const hasTasks = hasCronLabels(written) && !wantsNoTasks(written);
  if (hasTasks && task.restart.condition === 'any') {
    const note = 'it runs all the time, and is no longer restarted by the labels of swarm-cronjob';
    return { spec: written, notes: [changed(note)] };
  }
  const isScaledUp = hasTasks && mode.kind === 'replicated';
  const spec = { ...(isScaledUp ? stopped(written) : written), labels };
  const schedule = scheduleOf(spec);
  if (schedule === undefined) return { spec, notes: scheduleWarnings(spec).map(unsupported) };
  const { cron, timeZone } = schedule.times;
  const note = `Skep runs it in place of swarm-cronjob, at "${cron}" in the time zone ${timeZone}`;
  return {
    spec,
    kept: isScaledUp ? ['replicas'] : [],
    notes: [note, ...scheduleWarnings(spec)].map(changed),
  };
};

export function isCronTool({ task }: ServiceSpec): boolean {
  return /(?:^|\/)swarm-cronjob[:@]/.test(mainContainerOf(task).image);
}

const stopCronTool: Adaptation = (spec) => {
  if (!isCronTool(spec)) return { spec };
  const note =
    'it arrives stopped and can be removed, because Skep runs the schedules of swarm-cronjob itself';
  return { spec: stopped(spec), kept: ['replicas'], notes: [changed(note)] };
};

const stopFinished: Adaptation = (spec, { isFinished }) => {
  const { name, mode } = spec;
  if (!isFinished || wantsNoTasks(spec) || scheduleOf(spec) !== undefined) return { spec };
  const command =
    'replicas' in mode ? `scale ${name}=${mode.replicas}` : `update --constraint-rm ${ON_NO_NODE} ${name}`;
  const note = `it has finished, and arrives stopped; a deploy of a new version runs it, or skep service ${command}`;
  return { spec: stopped(spec), kept: [FINISHED_PART], notes: [changed(note)] };
};

/** The labels may have been added for the move, and be missing in the file. */
const keepRestrictions: Adaptation = (spec) => ({ spec, kept: restrictsPorts(spec) ? ['access'] : [] });

const ADAPTATIONS = [
  redirectSocket,
  nameVolumes,
  followNodes,
  keepPortNumbers,
  keepRestrictions,
  mergeHealth,
  takeOverSchedule,
  stopCronTool,
  stopFinished,
];

export function adaptService(written: ServiceSpec, around: Surroundings, service: DockerService) {
  let spec = written;
  const notes: Note[] = [];
  for (const adapt of ADAPTATIONS) {
    const adapted = adapt(spec, around, service);
    spec = withKeepLabels(adapted.spec, written, adapted.kept ?? []);
    notes.push(...(adapted.notes ?? []));
  }
  return { spec, notes };
}
