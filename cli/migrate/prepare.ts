// Gives Skep all that a group needs besides its services, while they run in Docker.

import { assert, failedPrecondition, ignoreNotFound, SkepError } from '../../lib/errors.ts';
import { shortList } from '../../lib/lists.ts';
import { dataDifferences, isSameData } from '../../lib/same-data.ts';
import { filesOfSpec } from '../../lib/services/file-versions.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { MIGRATION_LABEL, STACK_LABEL, stackOf } from '../../lib/text/labels.ts';
import { isSameName } from '../../lib/text/same-name.ts';
import { awaitReported } from '../commands/stack/build-images.ts';
import { makeFirstCopies } from './copies.ts';
import { type Facts, hostnameOf } from './core/facts.ts';
import {
  fileIdsOf,
  type Group,
  hasFixedContent,
  hasRoutes,
  isProxy,
  obstaclesOf,
  type PlannedFile,
  type PlannedNetwork,
} from './core/plan.ts';
import { type ImageSource, isOnHostNetwork } from './core/plan-service.ts';
import { type Move, type MovingService, titleOf } from './core/record.ts';
import { withImage } from './core/translate-service.ts';
import { DOCKER } from './engine.ts';
import { readFromTask, readThroughService } from './secrets.ts';
import { dockerMachine, type Session, skepServer } from './session.ts';
import { pipe, run, sh, start } from './shell.ts';
import { requireKeptSites } from './sites.ts';
import { requireAcceptance, requireNoneInSkep } from './skep-side.ts';
import { forEach } from './waiting.ts';

const LOAD = 'skep --host unix:///run/skep/skep.sock load --quiet';

export interface Preparation {
  readonly session: Session;
  readonly facts: Facts;
  readonly confirm: (question: string) => Promise<boolean>;
}

function successorIdOf(facts: Facts, nodeId: string): string {
  const id = facts.successors.get(nodeId)?.node.id;
  if (id !== undefined) return id;
  const name = hostnameOf(facts, nodeId);
  throw failedPrecondition(`no node of Skep takes over from ${name}`, {
    help: `add that server to Skep's swarm, or choose another with --node ${name}=NODE`,
  });
}

/** Adds the labels that a node lacks. Its availability is only copied while that can move no task. */
export async function prepareNodes({ session, facts }: Preparation): Promise<void> {
  const control = session.context.control();
  const isUnused = (await control.listServices({})).services.length === 0;
  for (const [reference, olds] of Map.groupBy(facts.nodes, ({ ID }) => facts.successors.get(ID)?.node.id)) {
    if (reference === undefined) continue;
    const { version, spec, description } = await control.getNode({ reference });
    const { [MIGRATION_LABEL]: _, ...labels } = Object.assign(
      {},
      ...olds.map(({ Spec }) => Spec.Labels),
      spec.labels,
    );
    const isDrained = isUnused && olds.every(({ Spec }) => Spec.Availability === 'drain');
    const next = { ...spec, labels, availability: isDrained ? 'drain' : spec.availability } as const;
    if (isSameData(next, spec)) continue;
    session.say(
      `${next.availability === spec.availability ? 'Labelling' : 'Draining'} node ${description?.hostname} as in Docker`,
    );
    await control.updateNode({ reference, version, spec: next });
  }
}

export async function prepareNetworks(
  { session }: Preparation,
  wanted: readonly PlannedNetwork[],
): Promise<void> {
  const control = session.context.control();
  const { networks } = await control.listNetworks({});
  // Skep could give a subnet that the user has chosen to another network.
  const specs = wanted
    .flatMap(({ spec }) => spec ?? [])
    .sort((left, right) => Number(!left.subnet) - Number(!right.subnet));
  for (const spec of specs) {
    const found = networks.find((network) => isSameName(network.spec.name, spec.name))?.spec;
    if (found === undefined) {
      session.say(`Creating network ${spec.name}`);
      await control.createNetwork({ spec });
      continue;
    }
    const empty = { auxAddresses: {}, options: {} };
    const paths = dataDifferences({ ...empty, ...found }, { ...empty, ...spec }).map(({ path }) => path);
    if (paths.length > 0)
      throw failedPrecondition(
        `Skep already has a network ${found.name}, which differs in ${shortList(paths)}`,
        {
          help: `remove it with skep network rm ${found.name}`,
        },
      );
  }
}

/** The content of a secret cannot be compared, so a label says where it came from. A deploy would remove it from that of a stack. */
function labelsOf({ spec, docker }: PlannedFile) {
  return STACK_LABEL in spec.labels ? spec.labels : { ...spec.labels, [MIGRATION_LABEL]: docker.ID };
}

async function isNeeded({ session }: Preparation, file: PlannedFile): Promise<'create' | 'update' | 'no'> {
  const { kind, name, spec, docker } = file;
  const control = session.context.control();
  const found = (await control.listFiles({ kind })).files.find((one) => isSameName(one.spec.name, name));
  if (found === undefined) return 'create';
  const { [MIGRATION_LABEL]: origin, [STACK_LABEL]: stack } = found.spec.labels;
  if (origin === docker.ID || origin === 'keep') return 'no';
  const { services } = await control.listServices({});
  const isUsed = services.some((service) =>
    filesOfSpec(mainContainerOf(service.spec.task), kind).some((one) => one.name === name),
  );
  if (found.spec.name === name && stack !== undefined && stack === spec.labels[STACK_LABEL])
    return isUsed || services.some((service) => stackOf(service) === stack) ? 'no' : 'update';
  if (found.spec.name === name && origin !== undefined && !isUsed) return 'update';
  throw failedPrecondition(`Skep already has another ${kind} ${found.spec.name}`, {
    help: `remove it, or use it in place of Docker's: skep ${kind} update --label-add ${MIGRATION_LABEL}=keep ${found.spec.name}`,
  });
}

/** Returns the secrets that could not be read. */
export async function prepareFiles(
  preparation: Preparation,
  files: readonly PlannedFile[],
): Promise<readonly PlannedFile[]> {
  const { session, facts, confirm } = preparation;
  const control = session.context.control();
  const missing = new Map<PlannedFile, 'create' | 'update'>();
  const store = async (file: PlannedFile, data: Uint8Array | undefined) => {
    if (data === undefined) return;
    const { kind, name, spec } = file;
    if (missing.get(file) === 'create') {
      session.say(`Creating ${kind} ${name}`);
      await control.createFile({ kind, spec: { ...spec, labels: labelsOf(file) }, data });
    } else
      await control.updateFile({ kind, reference: name, data, addLabels: labelsOf(file), removeLabels: [] });
    missing.delete(file);
  };
  for (const file of files) {
    const need = await isNeeded(preparation, file);
    if (need === 'no') continue;
    missing.set(file, need);
    if (file.kind === 'config') await store(file, Buffer.from(file.docker.Spec.Data ?? '', 'base64'));
    else if (hasFixedContent(file.docker)) await store(file, await readFromTask(session, facts, file.docker));
  }
  const unread = [...missing.keys()].filter(({ docker }) => hasFixedContent(docker));
  const question = `No running task has the secrets ${shortList(unread.map(({ name }) => name))}. Start a service in Docker for a moment to read them?`;
  if (unread.length > 0 && (await confirm(question))) {
    const contents = await readThroughService(
      session,
      unread.map(({ docker }) => docker),
    );
    for (const file of unread) await store(file, contents.get(file.docker));
  }
  return [...missing.keys()];
}

/** Returns the ID that the image has in Skep. With the image store of containerd, Docker's is another one. */
async function copyImage(
  { session, facts }: Preparation,
  { id, localName }: ImageSource,
  nodeId: string,
  service: string,
): Promise<string> {
  const targetId = successorIdOf(facts, nodeId);
  const [from, to] = [dockerMachine(session, nodeId).server, skepServer(session, targetId)];
  const find = async (reference: string) =>
    (await to.node.local().inspectImage({ reference }).catch(ignoreNotFound))?.id;
  async function load(): Promise<string> {
    const purpose = `copy the image of ${service}`;
    const save = sh`${DOCKER} save ${id}`;
    session.say(`Copying the image of ${service} from ${hostnameOf(facts, nodeId)}`);
    if (session.neighbours.get(nodeId) === targetId) return run(to, purpose, `${save} | ${LOAD}`);
    return pipe(start(from, purpose, save), start(to, purpose, LOAD));
  }
  const imageId = (await find(id)) ?? (await find((await load()).split(' ').at(-1) ?? ''));
  if (imageId === undefined)
    throw new SkepError('INTERNAL', `the image of ${service} has not arrived on ${to.name}`);
  if (localName !== undefined && (await find(localName)) !== imageId)
    await to.node.images().tag({ source: imageId, target: localName });
  await awaitReported(session.context, [imageId]);
  return imageId;
}

async function withImages(preparation: Preparation, { services }: Group): Promise<readonly MovingService[]> {
  const moving: MovingService[] = [];
  for (const { request, image, data, storages, notes: _notes, ...service } of services) {
    assert(request !== undefined, 'a service that is supported has a request');
    let complete = request;
    if (image !== undefined) {
      const paired = image.nodeIds.filter((id) => preparation.facts.successors.has(id));
      await forEach(paired.length > 0 ? paired : image.nodeIds, async (nodeId) => {
        complete = withImage(
          request,
          await copyImage(preparation, image, nodeId, service.name),
          image.repoDigests,
        );
      });
    }
    moving.push({
      ...service,
      request: complete,
      image,
      sharesFiles: storages.length > 0 || data.some(({ isCopied, isWritten }) => isWritten && !isCopied),
      anonymous: data.filter(({ kind }) => kind === 'anonymous'),
    });
  }
  return moving;
}

async function prepareStorages({ session, facts }: Preparation, { services }: Group): Promise<void> {
  for (const { nodeId, name, options } of services.flatMap(({ storages }) => storages)) {
    const server = skepServer(session, successorIdOf(facts, nodeId));
    const found = await server.node.local().inspectVolume({ reference: name }).catch(ignoreNotFound);
    if (found === undefined)
      await server.node.local().createVolume({ name, driver: '', labels: {}, options });
    else if (found.options.device !== options.device)
      throw failedPrecondition(`Skep already has another volume ${name} on ${server.name}`, {
        help: `if you do not need it, remove it with skep volume rm ${name}`,
      });
  }
}

async function examineSkep(
  { session }: Preparation,
  { services }: Group,
): Promise<Pick<Move, 'clusterId' | 'hasOtherEntrance'>> {
  await requireNoneInSkep(session, services);
  const { id, spec, labelOwner } = await session.context.control().getCluster({});
  const setting = spec.ingress?.traefikLabels;
  const site = services.find(hasRoutes);
  const hasOtherEntrance =
    (site !== undefined && (setting === 'serve' || !services.some(isProxy))) ||
    services.some(({ request }) => request !== undefined && isOnHostNetwork(request.spec));
  if (site === undefined || services.some(isProxy) || (setting ?? labelOwner) !== undefined)
    return { clusterId: id, hasOtherEntrance };
  throw failedPrecondition(
    `service ${site.name} has Traefik's labels, but no Traefik moves with it, so Skep would serve its sites to everybody`,
    {
      help: 'decide with skep swarm update --traefik-labels serve or ignore',
    },
  );
}

/** Returns what a switch has to do. Throws if it would fail, as far as that can be known. */
export async function prepareGroup(preparation: Preparation, group: Group): Promise<Move> {
  const { session, facts } = preparation;
  const { names, data } = group;
  const obstacles = obstaclesOf(group.items);
  if (obstacles.length > 0)
    throw failedPrecondition(`${titleOf(group)} cannot move yet: ${obstacles.join('. Also ')}`);
  const placed = group.services.flatMap(({ slotHosts, tasks }) => (slotHosts.length > 0 ? tasks : []));
  const successorIds = Object.fromEntries(
    [...data, ...placed].map(({ nodeId }) => [nodeId, successorIdOf(facts, nodeId)]),
  );
  const inSkep = await examineSkep(preparation, group);
  await prepareNetworks(preparation, group.networks);
  const usedIds = group.services.flatMap(({ docker }) => fileIdsOf(docker));
  for (const { name, docker } of await prepareFiles(preparation, group.files)) {
    const create = `create it with skep secret create --label ${MIGRATION_LABEL}=keep ${name} FILE`;
    if (!usedIds.includes(docker.ID)) session.warn(`secret ${name}, which no service uses, was not copied`);
    else
      throw failedPrecondition(`secret ${name} was not read`, {
        help: hasFixedContent(docker) ? `allow a temporary service with --yes, or ${create}` : create,
      });
  }
  await prepareStorages(preparation, group);
  const move = { names, ...inSkep, successorIds, data, services: await withImages(preparation, group) };
  await makeFirstCopies(session, move);
  await requireAcceptance(session, move);
  return { ...move, ...(await requireKeptSites(session, facts, group)) };
}
