// Reads Docker's swarm, and changes nothing.

import { ignoreNotFound, notFound } from '../../lib/errors.ts';
import { ownEntry } from '../../lib/same-data.ts';
import { MIGRATION_LABEL } from '../../lib/text/labels.ts';
import { KIB, MS_PER_SECOND } from '../../lib/text/units.ts';
import type { Server } from '../commands/cluster/servers.ts';
import { isMarked } from './core/docker-changes.ts';
import type {
  DockerContainer,
  DockerFile,
  DockerImage,
  DockerNetwork,
  DockerNode,
  DockerService,
  DockerTask,
  DockerVolume,
} from './core/docker-objects.ts';
import {
  boundPathOf,
  dockerMounts,
  type Facts,
  type Host,
  isStarted,
  type PathFacts,
  runningTasks,
  type Successor,
} from './core/facts.ts';
import type { Plan } from './core/plan.ts';
import type { Size, Sizes } from './core/report.ts';
import { cleanPath } from './core/service-data.ts';
import { type DockerMachine, dockerMachine, type Session } from './session.ts';
import { askPaths, run, sh } from './shell.ts';
import { forEach } from './waiting.ts';

/** A share whose server is away blocks all that touches it. */
const DESCRIBE_PATH = sh`timeout --signal KILL 20 sh -c ${`[ -e "$0" ] || exit
if [ -d "$0" ]; then kind=folder; elif [ -f "$0" ]; then kind=file; else kind=special; fi
echo $kind "$(findmnt --noheadings --output FSTYPE --target "$0" | tail -n 1)"`} "$path"`;

const MEASURE_PATH = sh`[ -e "$path" ] && echo "$(du -skD "$path" | cut -f 1 | head -n 1)" "$(find -H "$path" -printf '%y %T@\n' |
awk '$1 != "d" { files++ } $2 > last { last = $2 } END { printf "%.0f %.0f", files, last }')"`;

export async function describePaths(
  server: Server,
  paths: readonly string[],
): Promise<ReadonlyMap<string, PathFacts>> {
  const answers = await askPaths(server, paths, DESCRIBE_PATH);
  return new Map(
    answers.map(([path, [kind, fileSystem = '']]) => [path, { kind: kind as PathFacts['kind'], fileSystem }]),
  );
}

export async function measurePaths(
  server: Server,
  paths: readonly string[],
): Promise<ReadonlyMap<string, Size>> {
  const answers = await askPaths(server, paths, MEASURE_PATH);
  return new Map(
    answers.map(([path, [blocks, files, seconds]]) => [
      path,
      { bytes: Number(blocks) * KIB, files: Number(files), changedAtMs: Number(seconds) * MS_PER_SECOND },
    ]),
  );
}

export async function measureAll(session: Session, { hosts }: Facts, { groups }: Plan): Promise<Sizes> {
  const sizes = new Map<string, ReadonlyMap<string, Size>>();
  const copied = groups.flatMap(({ data }) => data.filter(({ isCopied }) => isCopied));
  await forEach(hosts, async ([id, { volumes }]) => {
    const paths = [
      ...volumes.flatMap(({ Driver, Options, Mountpoint }) =>
        Driver === 'local' && Options?.device === undefined ? Mountpoint : [],
      ),
      ...copied.flatMap(({ nodeId, path }) => (nodeId === id ? path : [])),
    ];
    sizes.set(id, await measurePaths(dockerMachine(session, id).server, paths));
  });
  return sizes;
}

async function readHost(
  { server, engine, info }: DockerMachine,
  idle: readonly DockerService[],
): Promise<Host> {
  const containers = (await engine.get<DockerContainer[]>('/containers/json')).filter(isStarted);
  const volumes = (await engine.get<{ Volumes: DockerVolume[] | null }>('/volumes')).Volumes ?? [];
  const references = [
    ...containers.map(({ ImageID }) => ImageID),
    ...idle.flatMap(({ Spec }) => Spec.TaskTemplate.ContainerSpec?.Image ?? []),
  ];
  const images = new Map<string, DockerImage>();
  for (const reference of new Set(references)) {
    const image = await engine.get<DockerImage>(`/images/${encodeURI(reference)}/json`).catch(ignoreNotFound);
    if (image !== undefined) images.set(reference, image);
  }
  const mounts = [
    ...containers.flatMap(({ Mounts }) => Mounts),
    ...idle.flatMap(({ Spec }) => dockerMounts(Spec)),
  ];
  const sources = [
    ...mounts.flatMap(({ Type, Source = '' }) => (Type === 'bind' ? Source : [])),
    ...volumes.flatMap((volume) => boundPathOf(volume) ?? []),
  ];
  const paths = await describePaths(server, sources.map(cleanPath));
  const rsync =
    /\d+\.\d+\.\d+/.exec(await run(server, 'look for rsync', 'rsync --version || true'))?.[0] ?? '0';
  const hasRsync = rsync.localeCompare('3.1.3', 'en', { numeric: true }) >= 0;
  const rules = await run(
    server,
    'read the firewall',
    'for tables in iptables ip6tables; do $tables --wait --list-rules DOCKER-USER || true; done',
  );
  const filtersPorts = / -[jg] (?!RETURN|ACCEPT|LOG\b)/.test(rules);
  return { info, containers, volumes, images, paths, hasRsync, filtersPorts };
}

function findSuccessor(
  session: Session,
  { ID, Description: { Hostname = '' } }: DockerNode,
): Successor | undefined {
  const { skepNodes, choices, neighbours, dockerMachines, skepServers } = session;
  const chosen = ownEntry(choices.nodes, Hostname);
  const named = (name: string | undefined) => {
    const nodes = skepNodes.filter(
      ({ id, description }) => name !== undefined && [id, description?.hostname].includes(name),
    );
    return nodes.find(({ status }) => status.state === 'ready') ?? nodes[0];
  };
  const node = chosen === undefined ? (named(neighbours.get(ID)) ?? named(Hostname)) : named(chosen);
  if (node === undefined) {
    if (chosen === undefined || skepNodes.length === 0) return undefined;
    throw notFound(`Skep has no node ${chosen}`, {
      help: `choose one of skep node ls with --node ${Hostname}=NODE`,
    });
  }
  const processors = [dockerMachines.get(ID)?.server, skepServers.get(node.id)].flatMap(
    (server) => server?.facts.architecture ?? [],
  );
  return {
    node,
    isSameServer: neighbours.get(ID) === node.id,
    hasSameProcessor: new Set(processors).size < 2,
  };
}

/** The list has the node's own networks `host` and `bridge` in place of those that services name. */
async function readNetworks(
  { manager: { engine } }: Session,
  services: readonly DockerService[],
): Promise<readonly DockerNetwork[]> {
  const networks = (await engine.get<DockerNetwork[]>('/networks')).filter(({ Scope }) => Scope === 'swarm');
  for (const { Target } of services.flatMap(
    ({ Spec }) => Spec.TaskTemplate.Networks ?? Spec.Networks ?? [],
  )) {
    if (!networks.some(({ Id }) => Id === Target))
      networks.push({ ...(await engine.get<DockerNetwork>(`/networks/${Target}`)), Id: Target });
  }
  return networks.sort((left, right) => left.Name.localeCompare(right.Name));
}

export async function survey(session: Session): Promise<Facts> {
  const { manager, choices, swarm, nodes } = session;
  const list = async <Kind extends DockerService | DockerFile>(path: string) =>
    (await manager.engine.get<Kind[]>(path))
      .filter(
        ({ Spec }) => Spec.Labels?.[MIGRATION_LABEL] === undefined || ('Mode' in Spec && isMarked(Spec)),
      )
      .sort((left, right) => left.Spec.Name.localeCompare(right.Spec.Name));
  const services = await list<DockerService>('/services');
  const tasks = Map.groupBy(
    await manager.engine.get<DockerTask[]>('/tasks'),
    ({ ServiceID = '' }) => ServiceID,
  );
  const idle = services.filter(
    ({ ID, Spec }) => Spec.Mode.Global !== undefined || runningTasks(tasks.get(ID) ?? []).length === 0,
  );
  const hosts = new Map<string, Host>();
  await forEach(session.dockerMachines, async ([id, machine]) =>
    hosts.set(id, await readHost(machine, idle)),
  );
  const byNode = <Value>(find: (node: DockerNode) => Value | undefined) =>
    new Map(
      nodes.flatMap((node) => {
        const value = find(node);
        return value === undefined ? [] : [[node.ID, value] as const];
      }),
    );
  return {
    choices,
    swarm,
    nodes,
    services,
    tasks,
    networks: await readNetworks(session, services),
    files: { secret: await list('/secrets'), config: await list('/configs') },
    hosts: byNode(({ ID }) => hosts.get(ID)),
    failures: byNode(({ ID }) => (hosts.has(ID) ? undefined : session.failures.get(ID))),
    successors: byNode((node) => findSuccessor(session, node)),
  };
}
