// Starts the services of a group in Skep, and removes them again.

import { nodeName } from '../../lib/cluster/nodes.ts';
import { isTerminal, isWanted, type Service } from '../../lib/domain/objects.ts';
import { failedPrecondition, ignoreNotFound } from '../../lib/errors.ts';
import { ON_NO_NODE } from '../../lib/placement/placement.ts';
import { isPortLabel } from '../../lib/services/port-restrictions.ts';
import { imagesOf } from '../../lib/services/sidecars.ts';
import { withConstraints } from '../../lib/specification/kept-parts.ts';
import { MIGRATION_LABEL, OPENING_STEP, stackOf } from '../../lib/text/labels.ts';
import { isSameName } from '../../lib/text/same-name.ts';
import { MINUTE_MS } from '../../lib/text/units.ts';
import type { CreateServiceRequest, DeployStackRequest } from '../../proto/messages.ts';
import { loginOfService, loginsFor, SERVICE_CALL } from '../commands/service/registry-flags.ts';
import { waitingServices } from '../format/progress.ts';
import { longestStopMs } from './core/docker-changes.ts';
import { contestedBy, holdingsOfContainer, holdingsOfService, isProxy } from './core/plan.ts';
import { onOneOf } from './core/plan-service.ts';
import type { Move, MovingService } from './core/record.ts';
import { readMigrations } from './records.ts';
import type { Session } from './session.ts';
import { persistently, until, withProgress } from './waiting.ts';

/** No client has this address. Lifting a restriction restarts no task, while adding a port would. */
const NOBODY = { addresses: [], clients: ['192.0.2.255'] };

function withClosedPorts(service: MovingService): MovingService {
  const { spec } = service.request;
  const endpoint = {
    ...spec.endpoint,
    ports: spec.endpoint.ports.map((port) => ({ ...port, access: NOBODY })),
  };
  const labels = Object.fromEntries(Object.entries(spec.labels).filter(([name]) => !isPortLabel(name)));
  return { ...service, request: { ...service.request, spec: { ...spec, labels, endpoint } } };
}

function withLabel(service: MovingService): MovingService {
  const { spec } = service.request;
  const labels = { ...spec.labels, [MIGRATION_LABEL]: OPENING_STEP };
  return { ...service, request: { ...service.request, spec: { ...spec, labels } } };
}

/** Leaves a service its first slots, on their nodes. Without a count, all its tasks wait. */
function withSlots(service: MovingService, count: number | undefined): MovingService {
  const { slotHosts, request } = service;
  if (slotHosts.length === 0) return service;
  const hosts = slotHosts.slice(0, count);
  const constraints = [...request.spec.task.placement.constraints, count ? onOneOf(hosts) : ON_NO_NODE];
  const spec = withConstraints(
    { ...request.spec, mode: { kind: 'replicated', replicas: hosts.length } },
    constraints,
  );
  return { ...service, request: { ...request, spec } };
}

type Deployment = { readonly stack: DeployStackRequest } | { readonly service: CreateServiceRequest };

/** A proxy comes first, so that Skep never serves the sites in its labels past it. */
function deploymentsOf(services: readonly MovingService[]): readonly Deployment[] {
  const ordered = services.toSorted((left, right) => Number(isProxy(right)) - Number(isProxy(left)));
  return [...Map.groupBy(ordered, (service) => service.stack || service)].map(
    ([key, members]): Deployment => {
      if (typeof key !== 'string') return { service: { ...key.request, noResolveImage: true } };
      const requests = members.map(({ request }) => request);
      return {
        stack: {
          name: key,
          services: requests,
          networks: [],
          externalNetworks: [],
          files: [],
          prune: false,
          resolveImage: 'never',
        },
      };
    },
  );
}

/** Throws what the managers would answer to the deploys. */
export async function requireAcceptance({ context }: Session, { services }: Move): Promise<void> {
  const control = context.control();
  for (const one of [services.map(withClosedPorts), services].flatMap(deploymentsOf)) {
    if ('stack' in one) await control.planStack(one.stack, SERVICE_CALL);
    else await control.planChange({ createService: one.service }, SERVICE_CALL);
  }
}

async function send(
  { context }: Session,
  one: Deployment,
): Promise<{ readonly deployId?: string | undefined; readonly warnings: readonly string[] }> {
  const control = context.control();
  if ('stack' in one) return control.deployStack(one.stack, SERVICE_CALL);
  const found = (await control.listServices({})).services.find(
    ({ spec }) => spec.name === one.service.spec.name,
  );
  if (found === undefined) return control.createService(one.service, SERVICE_CALL);
  const answer = await control.updateService(
    { ...one.service, reference: found.id, version: 0, rollback: false },
    SERVICE_CALL,
  );
  const { deploys } = await control.listDeploys({ of: 'service', reference: found.id });
  return { deployId: deploys.toSorted((left, right) => right.number - left.number)[0]?.id, ...answer };
}

/** Sends all deploys at once, because their services need each other. Returns their warnings if all succeed. */
async function deploy(
  session: Session,
  deployments: readonly Deployment[],
  timeoutMs: number,
): Promise<readonly string[]> {
  const running = new Set<string>();
  const warnings: string[] = [];
  for (const one of deployments) {
    await persistently(async () => {
      const answer = await send(session, one);
      running.add(answer.deployId ?? '');
      warnings.push(...answer.warnings);
    });
  }
  await until(
    withProgress(session.say, async () => {
      const waiting: string[] = [];
      for (const reference of running) {
        const report = await session.context.control().getDeploy({ reference });
        const { state, message } = report.deploy;
        if (state === 'running')
          waiting.push(`waiting for ${waitingServices(report).join(', ') || 'the result of the deploy'}`);
        else if (state !== 'succeeded') throw failedPrecondition(message);
        else {
          running.delete(reference);
          for (const warning of report.deploy.warnings) session.warn(warning);
        }
      }
      return waiting;
    }),
    timeoutMs,
  );
  return warnings;
}

/** Returns the services with the user's logins, which Docker does not give back and the record must not have. */
export async function withLogins<Kind extends Move>({ context }: Session, move: Kind): Promise<Kind> {
  const logins = await loginsFor(
    context,
    move.services.flatMap(({ request }) => imagesOf(request.spec.task)),
  );
  const services = move.services.map((service) => {
    const registryLogin = loginOfService(context, service.request.spec, logins);
    return { ...service, request: { ...service.request, ...(registryLogin && { registryLogin }) } };
  });
  return { ...move, services };
}

/**
 * Starts one slot after the other, because the managers cannot know whose the folders are. A service is first created
 * with all replicas, which makes its volumes separate on each node.
 */
async function placeSlots(session: Session, services: readonly MovingService[]): Promise<void> {
  const spread = services.filter(({ slotHosts }) => slotHosts.length > 0);
  if (spread.length === 0) return;
  const most = Math.max(...spread.map(({ slotHosts }) => slotHosts.length));
  const serviceReferences = spread.map(({ name }) => name);
  for (const count of [undefined, ...Array(most + 1).keys()]) {
    const staged = services
      .filter((one) => isProxy(one) || spread.includes(one))
      .map((one) => withSlots(one, count));
    for (const one of deploymentsOf(staged)) await persistently(() => send(session, one));
    if (count === undefined) continue;
    await until(async () => {
      const { tasks } = await session.context
        .control()
        .listTasks({ serviceReferences, nodeReferences: [], desiredRunning: false, progress: [] });
      return spread.flatMap(({ name, slotHosts }) => {
        const own = tasks.filter((task) => task.serviceName === name && isWanted(task));
        const waiting = own.find(({ nodeId }) => nodeId === '');
        if (
          waiting === undefined &&
          new Set(own.map(({ slot }) => slot)).size === Math.min(count, slotHosts.length)
        )
          return [];
        return `${name}.${count} gets no place on its node: ${waiting?.status.error ?? 'it has no task'}`;
      });
    });
  }
}

/** Until all services run, no client gets in. Otherwise the return after a failure would lose its writes. */
export async function startClosed(session: Session, { services }: Move, timeoutMs: number): Promise<void> {
  const closed = services.map(withClosedPorts);
  await placeSlots(session, closed);
  const warnings = await deploy(session, deploymentsOf(closed), timeoutMs);
  for (const warning of new Set(warnings)) session.warn(warning);
}

export async function openPorts(session: Session, { services }: Move, timeoutMs: number): Promise<void> {
  // The version with the label stays as the previous one, so that a rollback returns to none of the stages before.
  for (const version of [services.map(withLabel), services])
    await deploy(session, deploymentsOf(version), timeoutMs);
}

/** Returns Skep's services that have the name or the stack of one of the group. */
export async function servicesInSkep(
  { context }: Session,
  members: readonly Pick<MovingService, 'name' | 'stack'>[],
): Promise<readonly Service[]> {
  return (await context.control().listServices({})).services.filter((service) =>
    members.some(
      ({ name, stack }) =>
        isSameName(name, service.spec.name) || (stack !== '' && isSameName(stack, stackOf(service) ?? '')),
    ),
  );
}

export async function requireNoneInSkep(...call: Parameters<typeof servicesInSkep>): Promise<void> {
  await persistently(async () => {
    const [existing] = await servicesInSkep(...call);
    if (existing !== undefined)
      throw failedPrecondition(`Skep already has the service ${existing.spec.name}`, {
        help: 'remove it, because a switch replaces nothing',
      });
  });
}

/** Services that came from Docker themselves have shared their files there too. */
export async function requireNoRival(session: Session, move: Move): Promise<void> {
  const isBeside = session.nodes.some(({ ID }) => session.neighbours.has(ID));
  const leaving = new Set((await servicesInSkep(session, move.services)).map(({ id }) => id));
  const moved = (await readMigrations(session)).flatMap(({ services }) => services);
  for (const { id, spec } of (await session.context.control().listServices({})).services) {
    const contested = leaving.has(id) ? undefined : contestedBy(holdingsOfService(spec), move, isBeside);
    const earlier = moved.find(({ name }) => name === spec.name)?.request.spec;
    if (
      contested === undefined ||
      (earlier && contestedBy(holdingsOfService(earlier), move, isBeside) === contested)
    )
      continue;
    throw failedPrecondition(`Skep's service ${spec.name} also has ${contested}`, {
      help: 'take that from it, or add --force if both may have it',
    });
  }
  await requireNoRivalContainer(session, move);
}

async function requireNoRivalContainer({ skepServers, neighbours }: Session, move: Move): Promise<void> {
  const besideIds = new Set(neighbours.values());
  for (const [nodeId, server] of skepServers) {
    const { containers } = await server.node.containers().list({ all: false, size: false });
    for (const container of containers.filter(({ taskId }) => taskId === '')) {
      const contested = contestedBy(holdingsOfContainer(container), move, besideIds.has(nodeId));
      if (contested !== undefined)
        throw failedPrecondition(
          `Skep's container ${container.name} on ${server.name} also has ${contested}`,
          { help: 'stop it, or add --force if both may have it' },
        );
    }
  }
}

async function unendedTasks({ context }: Session, names: ReadonlySet<string>) {
  const { nodes } = await context.control().listNodes({});
  const { tasks } = await context
    .control()
    .listTasks({ serviceReferences: [], nodeReferences: [], desiredRunning: false, progress: [] });
  return tasks.flatMap(({ serviceName, status, nodeId }) => {
    const node = nodes.find(({ id }) => id === nodeId);
    if (node === undefined || !names.has(serviceName) || isTerminal(status.state)) return [];
    return {
      isCutOff: node.status.state === 'down',
      text: `a task of ${serviceName} may still run on Skep's node ${nodeName(node)}`,
    };
  });
}

/** The containers of a node outlive its daemon and its connection. */
export function requireNoHiddenWriter(session: Session, { services }: Move): Promise<void> {
  const names = new Set(services.flatMap(({ name, sharesFiles }) => (sharesFiles ? name : [])));
  return persistently(async () => {
    const task = (await unendedTasks(session, names)).find(({ isCutOff }) => isCutOff);
    if (task !== undefined)
      throw failedPrecondition(`${task.text}, which is down, and write to the files that Docker would use`, {
        help: 'bring that node back, or switch it off and add --force',
      });
  });
}

/** Removes the services, and waits for their tasks. Volumes, networks and secrets stay for the next switch. */
export async function removeFromSkep(session: Session, { services }: Move): Promise<void> {
  const control = session.context.control();
  const names = new Set(services.map(({ name }) => name));
  const isLast = (service: Service) => Number(isProxy({ request: service }));
  await persistently(async () => {
    for (const { id, spec } of (await servicesInSkep(session, services)).toSorted(
      (left, right) => isLast(left) - isLast(right),
    )) {
      names.add(spec.name);
      await control.removeService({ reference: id }).catch(ignoreNotFound);
    }
  });
  await until(
    async () => {
      const tasks = await unendedTasks(session, names);
      const awaited = tasks.flatMap(({ isCutOff, text }) => (isCutOff ? [] : text));
      if (awaited.length === 0)
        for (const { text } of tasks) session.warn(`${text}, until that node returns`);
      return awaited;
    },
    longestStopMs(services) + 2 * MINUTE_MS,
  );
}
