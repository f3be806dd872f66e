// The connections of one command to the servers of both swarms. Each server says itself which nodes it is.

import { once } from 'node:events';
import type { Node } from '../../lib/domain/objects.ts';
import { describeError, failedPrecondition, SkepError } from '../../lib/errors.ts';
import { openServer, type Passwords, type Server } from '../commands/cluster/servers.ts';
import type { Context } from '../context.ts';
import { readSavedClusters } from '../remote/saved-clusters.ts';
import { parseSshTarget } from '../remote/ssh.ts';
import type { DockerInfo, DockerNode, DockerSwarm } from './core/docker-objects.ts';
import { type Choices, hostnameOf } from './core/facts.ts';
import { type Engine, openEngine } from './engine.ts';
import { run, start } from './shell.ts';
import { forEach } from './waiting.ts';

const LOCK_PERIOD_MS = 5_000;
/** Holds the lock while bytes arrive, so that a client that has vanished frees it. */
const HOLD_LOCK = `exec 9>/run/skep-migrate.lock
flock --wait 5 9 || { echo 'another skep migrate is running; one that lost its connection ends within a minute' >&2; exit 1; }
echo; while [ -n "$(timeout 60 head -c 1)" ]; do :; done`;

export interface DockerMachine {
  readonly server: Server;
  readonly engine: Engine;
  readonly info: DockerInfo;
}

export interface Session {
  readonly context: Context;
  readonly choices: Choices;
  readonly manager: DockerMachine;
  readonly swarm: DockerSwarm;
  readonly nodes: readonly DockerNode[];
  /** By node ID, as the next three. */
  readonly dockerMachines: ReadonlyMap<string, DockerMachine>;
  readonly skepServers: ReadonlyMap<string, Server>;
  /** Why the other nodes of both swarms were not reached. */
  readonly failures: ReadonlyMap<string, string>;
  /** The ID of Skep's node on the server of a node of Docker. */
  readonly neighbours: ReadonlyMap<string, string>;
  /** Empty while Skep does not answer. */
  readonly skepNodes: readonly Node[];
  say(text: string): void;
  warn(text: string): void;
}

export function dockerMachine(session: Session, nodeId: string): DockerMachine {
  const machine = session.dockerMachines.get(nodeId);
  if (machine !== undefined) return machine;
  throw failedPrecondition(
    `Docker's node ${hostnameOf(session, nodeId)}: ${session.failures.get(nodeId) ?? 'it was removed'}`,
  );
}

export function skepServer({ skepServers, skepNodes, failures }: Session, nodeId: string): Server {
  const server = skepServers.get(nodeId);
  if (server !== undefined) return server;
  const name = skepNodes.find(({ id }) => id === nodeId)?.description?.hostname ?? nodeId;
  throw failedPrecondition(`Skep's node ${name}: ${failures.get(nodeId) ?? 'the managers do not list it'}`);
}

function createFinder(context: Context, passwords: Passwords, engines: Engine[]) {
  const found = {
    dockerMachines: new Map<string, DockerMachine>(),
    skepServers: new Map<string, Server>(),
    failures: new Map<string, string>(),
    neighbours: new Map<string, string>(),
  };
  async function identify(address: string): Promise<DockerMachine | undefined> {
    const server = await openServer(context, parseSshTarget(address), passwords);
    const engine = openEngine(server);
    engines.push(engine);
    const hasSkep = (await run(server, 'look for Skep', 'ls /run/skep/skep.sock || true')) !== '';
    const [info, node] = await Promise.all([
      engine.get<DockerInfo>('/info').catch(() => undefined),
      hasSkep
        ? server.node
            .local()
            .info({})
            .catch(() => undefined)
        : undefined,
    ]);
    if (node?.nodeId) found.skepServers.set(node.nodeId, server);
    // On a server without Docker, Skep answers at its socket.
    if (info === undefined || info.Swarm.NodeID === node?.nodeId) return undefined;
    if (node?.nodeId) found.neighbours.set(info.Swarm.NodeID, node.nodeId);
    found.dockerMachines.set(info.Swarm.NodeID, { server, engine, info });
    return { server, engine, info };
  }
  const visits = new Map<string, ReturnType<typeof identify>>();
  const visit = (address: string) => {
    const result = visits.get(address) ?? identify(address);
    visits.set(address, result);
    return result;
  };
  async function find(id: string, isUp: boolean, address: string): Promise<void> {
    const isFound = () => found.dockerMachines.has(id) || found.skepServers.has(id);
    if (isFound()) return;
    const why = isUp
      ? await visit(address).then(
          () =>
            `its daemon does not answer at ${address}, where only root and the group skep may use that of Skep`,
          describeError,
        )
      : undefined;
    if (!isFound())
      found.failures.set(
        id,
        why === undefined ? 'it is down' : `${why}; name its server with --server USER@HOST`,
      );
  }
  return { found, visit, find };
}

/** Returns an address with the user and the port of `model`. */
function addressLike(model: string, host: string): string {
  const { destination, port } = parseSshTarget(model);
  const user = destination.slice(0, destination.indexOf('@') + 1);
  return `${user}${host.includes(':') ? `[${host}]` : host}${port === undefined ? '' : `:${port}`}`;
}

export async function withSession(
  context: Context,
  choices: Choices,
  passwords: Passwords,
  work: (session: Session) => Promise<void>,
): Promise<void> {
  const { terminal } = context;
  const warn = (text: string) => terminal.writeError(`Warning: ${text}\n`);
  const engines: Engine[] = [];
  try {
    const { found, visit, find } = createFinder(context, passwords, engines);
    const manager = await visit(choices.from);
    if (manager?.info.Swarm.ControlAvailable !== true)
      throw failedPrecondition(`no manager of a Docker swarm answers on ${choices.from}`, {
        help: 'name a server on which docker node ls works, with --from',
      });
    const swarm = await manager.engine.get<DockerSwarm>('/swarm');
    const nodes = await manager.engine.get<DockerNode[]>('/nodes');
    nodes.sort((left, right) =>
      (left.Description.Hostname ?? '').localeCompare(right.Description.Hostname ?? ''),
    );
    const { nodes: skepNodes } = await context
      .control()
      .listNodes({})
      .catch(() => ({ nodes: [] }));
    const saved = Object.values(readSavedClusters(terminal.environment).clusters).flatMap(
      ({ nodeIds = {} }) => Object.entries(nodeIds),
    );
    const known = saved.flatMap(([address, nodeId]) =>
      skepNodes.some(({ id }) => id === nodeId) ? address : [],
    );
    await forEach([...choices.servers, ...known], (address) =>
      visit(address).catch((thrown) => warn(describeError(thrown))),
    );
    await forEach(nodes, ({ ID, Status, ManagerStatus }) => {
      const host = ManagerStatus?.Addr.replaceAll(/^\[|\]?:\d+$/g, '') ?? Status.Addr ?? '';
      return find(ID, Status.State !== 'down', addressLike(choices.from, host));
    });
    await forEach(skepNodes, ({ id, status }) =>
      find(id, status.state !== 'down', addressLike(choices.from, status.address)),
    );
    for (const id of found.dockerMachines.keys())
      if (!nodes.some(({ ID }) => ID === id)) found.dockerMachines.delete(id);
    await work({
      ...found,
      context,
      choices,
      manager,
      swarm,
      nodes,
      skepNodes,
      warn,
      say: (text) => terminal.writeOut(`${text}\n`),
    });
  } finally {
    for (const engine of engines) engine.close();
  }
}

/** Keeps other commands out, whichever manager they use. Without the lock, this one can change nothing in Docker's swarm. */
export async function withLock(session: Session, work: (session: Session) => Promise<void>): Promise<void> {
  const { manager, dockerMachines } = session;
  const others = [...dockerMachines.values()].filter(
    ({ info }) => info.Swarm.ControlAvailable && info.Swarm.NodeID !== manager.info.Swarm.NodeID,
  );
  const locks = [manager, ...others].map(({ server }) => start(server, 'begin', HOLD_LOCK));
  let isHeld = true;
  const timer = setInterval(() => {
    for (const { input } of locks) input.write('.');
  }, LOCK_PERIOD_MS);
  locks[0]?.output.once('end', () => {
    isHeld = false;
  });
  const lost = () =>
    Promise.reject(new SkepError('CANCELLED', `the connection to ${manager.server.name} was interrupted`));
  const engine: Engine = {
    ...manager.engine,
    post: (path, body) => (isHeld ? manager.engine.post(path, body) : lost()),
    remove: (path) => (isHeld ? manager.engine.remove(path) : lost()),
  };
  try {
    await Promise.all(locks.map(({ output, ended }) => Promise.race([once(output, 'data'), ended])));
    await work({ ...session, manager: { ...manager, engine } });
  } finally {
    clearInterval(timer);
    for (const lock of locks) lock.kill();
  }
}
