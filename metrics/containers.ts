import { each, type Family, type FamilyDefinition } from './family.ts';

/** The resource usage of a running container, from its control group and network interface. */
export interface ContainerFacts {
  readonly name: string;
  /** `service` and `task` are empty for a standalone container. */
  readonly service: string;
  readonly task: string;
  readonly cpuTimeMs: number;
  readonly memoryBytes: number;
  readonly memoryLimitBytes: number;
  readonly oomKills: number;
  readonly processes: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
}

const OF_CONTAINER = { labels: ['container', 'service', 'task'], reportedBy: 'node' } as const;

const CPU: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_cpu_seconds',
  type: 'counter',
  help: 'Processor time.',
};
const MEMORY: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_memory_bytes',
  type: 'gauge',
  help: 'Memory usage as in `skep stats`, without the inactive file cache.',
};
const LIMIT: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_memory_limit_bytes',
  type: 'gauge',
  help: 'Memory limit of the container; without a limit, the memory of the node.',
};
const OOM_KILLS: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_oom_kills',
  type: 'counter',
  help: 'Processes that the kernel killed for lack of memory while the container continued to run.',
};
const PROCESSES: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_processes',
  type: 'gauge',
  help: 'Processes and threads.',
};
const RECEIVED: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_network_receive_bytes',
  type: 'counter',
  help: 'Bytes received over the network.',
};
const SENT: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_network_transmit_bytes',
  type: 'counter',
  help: 'Bytes sent over the network.',
};
const READ: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_disk_read_bytes',
  type: 'counter',
  help: 'Bytes read from disks. With cgroup v1, only for containers with an I/O limit or weight.',
};
const WRITTEN: FamilyDefinition = {
  ...OF_CONTAINER,
  name: 'skep_container_disk_written_bytes',
  type: 'counter',
  help: 'Bytes written to disks. With cgroup v1, only for containers with an I/O limit or weight.',
};

const READERS: readonly (readonly [FamilyDefinition, (facts: ContainerFacts) => number])[] = [
  [CPU, ({ cpuTimeMs }) => cpuTimeMs / 1_000],
  [MEMORY, ({ memoryBytes }) => memoryBytes],
  [LIMIT, ({ memoryLimitBytes }) => memoryLimitBytes],
  [OOM_KILLS, ({ oomKills }) => oomKills],
  [PROCESSES, ({ processes }) => processes],
  [RECEIVED, ({ receivedBytes }) => receivedBytes],
  [SENT, ({ sentBytes }) => sentBytes],
  [READ, ({ readBytes }) => readBytes],
  [WRITTEN, ({ writtenBytes }) => writtenBytes],
];

export const CONTAINER_DEFINITIONS = READERS.map(([definition]) => definition);

export function containerFamilies(containers: readonly ContainerFacts[]): readonly Family[] {
  const labelled = containers.map((facts) => ({ labels: [facts.name, facts.service, facts.task], facts }));
  return READERS.map(([definition, read]) =>
    each(definition, labelled, ({ labels, facts }) => ({ labels, value: read(facts) })),
  );
}
