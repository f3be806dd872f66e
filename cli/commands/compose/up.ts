import { createHash } from 'node:crypto';
import { dirname } from 'node:path';
import type { Mount } from '../../../lib/domain/container-spec.ts';
import type { LocalContainerSpec } from '../../../lib/domain/local-container.ts';
import { failedPrecondition, ignoreNotFound, notFound, SkepError } from '../../../lib/errors.ts';
import { bridgeOptionsOf } from '../../../lib/network/bridge-options.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { splitVolumesFrom } from '../../../lib/validation/local-container.ts';
import { encodeHeader, paddingFor, TAR_END, toByteString } from '../../../platform/archive/core/tar-codec.ts';
import { pause, systemClock } from '../../../platform/system-clock.ts';
import type { DesiredProject, PlacedFile, ProjectService } from '../../../stack/desired/project-objects.ts';
import { formatPosition } from '../../../stack/text/position.ts';
import { type Context, NO_TIMEOUT } from '../../context.ts';
import { booleanFlag, countFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { INTERRUPTED_EXIT_CODE, UsageError } from '../../usage.ts';
import { withBindSources } from '../container/create.ts';
import { withImage } from '../container/missing-image.ts';
import { buildImages, localImageId } from '../stack/build-images.ts';
import { containersOf, existingContainer, inStopOrder, stopAndRemove } from './containers.ts';
import { withInheritedVolumes } from './core/inherited-volumes.ts';
import {
  LABELS,
  planUp,
  type Replacement,
  type ServicePlan,
  temporaryName,
  type UpSettings,
  withDependencies,
} from './core/plan-up.ts';
import { printLogs } from './logs.ts';

const POLL_MS = 250;

/** Applies `--scale SERVICE=COUNT`. */
function scaled(project: DesiredProject, flags: Flags): DesiredProject {
  const counts = new Map(
    listFlag(flags, 'scale').map((text) => {
      const [, name = '', count = ''] = /^(.+)=(\d{1,4})$/.exec(text) ?? [];
      if (!project.services.some((service) => service.name === name))
        throw new UsageError(`invalid value "${text}" for --scale`, 'use SERVICE=COUNT');
      return [name, Number(count)] as const;
    }),
  );
  const services = project.services.map((service) => {
    const count = counts.get(service.name);
    if (count === undefined) return service;
    const containerNames = Array.from(
      { length: count },
      (_, index) => `${project.name}-${service.name}-${index + 1}`,
    );
    return { ...service, containerNames };
  });
  return { ...project, services };
}

function selectedServices(
  project: DesiredProject,
  names: readonly string[],
  flags: Flags,
): readonly ProjectService[] {
  const unknown = names.find((name) => !project.services.some((service) => service.name === name));
  if (unknown !== undefined) {
    throw notFound(`no such service in the project ${project.name}: ${unknown}`, {
      help: `available services: ${project.services.map(({ name }) => name).join(', ')}`,
    });
  }
  if (names.length === 0) return project.services;
  if (flags.deps === false) return project.services.filter(({ name }) => names.includes(name));
  const dependents = project.services.map((service) => ({
    service: service.name,
    projectService: service,
    dependsOn: [...service.dependsOn.map((dependency) => dependency.service), ...service.joins],
  }));
  return withDependencies(dependents, names).map(({ projectService }) => projectService);
}

/** Waits until a service meets a `depends_on` condition. Throws when it no longer can, or after the deadline. */
export async function awaitCondition(
  context: Context,
  project: string,
  service: string,
  condition: string,
  deadlineMs = Number.POSITIVE_INFINITY,
): Promise<void> {
  for (;;) {
    const containers = await containersOf(context, project, [service]);
    const isMet = containers.every(({ name, state, health, exitCode, error }) => {
      const hasExited = state === 'exited' || state === 'dead';
      if (condition === 'service_completed_successfully') {
        if (hasExited && exitCode !== 0) throw containerError(name, `exited with code ${exitCode}`);
        return hasExited;
      }
      if (condition === 'service_started') return state !== 'created';
      if (hasExited) throw containerError(name, error === '' ? `exited with code ${exitCode}` : error);
      if (health === 'unhealthy') throw containerError(name, 'is unhealthy');
      return state === 'running' && (health === '' || health === 'healthy');
    });
    if (isMet) return;
    if (systemClock.nowMs() > deadlineMs)
      throw new SkepError('DEADLINE_EXCEEDED', `timeout while waiting for ${service}`, {
        help: 'check its state with skep compose ps',
      });
    await pause(systemClock, POLL_MS);
  }
}

function containerError(name: string, why: string): SkepError {
  return failedPrecondition(`container ${name} ${why}`, { help: `skep logs ${name}` });
}

async function applyPlan(
  context: Context,
  project: DesiredProject,
  service: ProjectService,
  imageId: string,
  { remove, replace, create, start }: ServicePlan,
  shouldStart: boolean,
): Promise<void> {
  const containers = context.containers();
  const report = (name: string, word: string) => context.terminal.writeError(`Container ${name}  ${word}\n`);
  await Promise.all(
    remove.map(async (container) => {
      await stopAndRemove(context, container, { volumes: false });
      report(container.name, 'Removed');
    }),
  );
  const created = await Promise.all(
    replace.map(async (replacement) => {
      const spec = containerSpecOf(project.name, service, replacement.name, imageId);
      const id = await replaceContainer(context, replacement, spec, service.files, imageId);
      report(replacement.name, 'Recreated');
      return { id, name: replacement.name };
    }),
  );
  if (shouldStart && created.length + create.length + start.length > 0) {
    for (const { service: other, condition } of service.dependsOn)
      if (project.services.some(({ name, containerNames }) => name === other && containerNames.length > 0))
        await awaitCondition(context, project.name, other, condition);
  }
  for (const name of create) {
    const spec = containerSpecOf(project.name, service, name, imageId);
    created.push({ id: await createContainer(context, spec, service.files), name });
    if (!shouldStart) report(name, 'Created');
  }
  if (!shouldStart) return;
  for (const { id, name } of [...created, ...start]) {
    await containers.start({ reference: id }, NO_TIMEOUT);
    report(name, 'Started');
  }
}

/** Returns the mounts that a container gets through `volumes_from`. */
async function sharedMountsOf(context: Context, { volumesFrom = [] }: LocalContainerSpec): Promise<Mount[]> {
  const mounts: Mount[] = [];
  for (const { reference } of volumesFrom.map(splitVolumesFrom)) {
    const { spec, volumeFolders } = await context.containers().inspect({ reference, size: false });
    mounts.push(...spec.container.mounts.filter(({ kind }) => kind === 'bind'));
    for (const target of Object.keys(volumeFolders))
      mounts.push({ kind: 'volume', source: '', target, readOnly: false });
  }
  return mounts;
}

/**
 * Replaces a container, and returns the ID of its successor. Only containers record which anonymous volumes belong to
 * a service, so the successor is created first: wherever the command is interrupted, one of the two has the volumes.
 */
async function replaceContainer(
  context: Context,
  replacement: Replacement,
  spec: LocalContainerSpec,
  files: readonly PlacedFile[],
  imageId: string,
): Promise<string> {
  const { previous, name } = replacement;
  const { config } = await context.local().inspectImage({ reference: imageId });
  const shared = await sharedMountsOf(context, spec);
  const mounts = withInheritedVolumes(spec.container.mounts, config, previous.anonymousVolumes, shared);
  const successor = { ...spec, name: temporaryName(replacement), container: { ...spec.container, mounts } };
  const id = await createContainer(context, successor, files);
  await stopAndRemove(context, previous, { volumes: false });
  await context.containers().rename({ reference: id, name });
  return id;
}

function upSettingsOf(flags: Flags): UpSettings {
  const renewsVolumes = flags.renewAnonVolumes === true;
  if (renewsVolumes && flags.recreate === false)
    throw new UsageError('--no-recreate and --renew-anon-volumes are incompatible', 'remove one of them');
  if (renewsVolumes || flags.forceRecreate === true) return { recreate: 'always', renewsVolumes };
  return { recreate: flags.recreate === false ? 'never' : 'changed' };
}

/** Creates and starts the containers of the selected services, and returns these services. */
async function bringUp(
  context: Context,
  project: DesiredProject,
  names: readonly string[],
  flags: Flags,
): Promise<readonly ProjectService[]> {
  const services = selectedServices(project, names, flags);
  const settings = upSettingsOf(flags);
  const images = await prepareImages(context, project, services, flags);
  await createNetworks(context, project);
  await createVolumes(context, project);
  const existing = (await containersOf(context, project.name)).map(existingContainer);
  const wanted = services.map((service) => ({
    service: service.name,
    names: service.containerNames,
    hash: hashOf(service),
    joins: service.joins,
    imageId: images.get(service.name) ?? '',
    dependsOn: service.dependsOn.map((dependency) => dependency.service),
  }));
  const known = [...project.services.map(({ name }) => name), ...project.inactiveServices];
  const plan = planUp(wanted, existing, known, settings);
  await removeOrphans(context, plan.orphans, flags);
  for (const step of plan.services) {
    const service = services.find(({ name }) => name === step.service);
    if (service === undefined) continue;
    await applyPlan(context, project, service, images.get(service.name) ?? '', step, flags.start !== false);
  }
  return services;
}

/** Removes containers of services that are not in the files, or warns about them. */
export async function removeOrphans(
  context: Context,
  orphans: readonly ReturnType<typeof existingContainer>[],
  flags: Flags,
): Promise<void> {
  if (orphans.length === 0) return;
  if (flags.removeOrphans !== true) {
    const names = orphans.map(({ name }) => name).join(', ');
    const what = `the Compose file has no service for ${names}; use --remove-orphans to remove such containers`;
    context.terminal.writeError(`Warning: ${what}\n`);
    return;
  }
  await inStopOrder(context, orphans, 'Removed', (container) =>
    stopAndRemove(context, container, { volumes: flags.volumes === true }),
  );
}

export async function up(
  context: Context,
  opened: DesiredProject,
  names: readonly string[],
  flags: Flags,
): Promise<void> {
  const project = scaled(opened, flags);
  const sinceMs = context.terminal.nowMs();
  const services = await bringUp(context, project, names, flags);
  const waitSeconds = countFlag(flags, 'waitTimeout');
  if (flags.wait === true) {
    const deadlineMs = waitSeconds === undefined ? undefined : systemClock.nowMs() + waitSeconds * 1_000;
    for (const { name, containerNames } of services)
      if (containerNames.length > 0)
        await awaitCondition(context, project.name, name, 'service_healthy', deadlineMs);
  }
  if (booleanFlag(flags, 'detach') === true || flags.wait === true || flags.start === false) return;
  const containers = await containersOf(
    context,
    project.name,
    services.filter(({ containerNames }) => containerNames.length > 0).map(({ name }) => name),
  );
  const hasEnded = await printLogs(
    context,
    containers,
    { follow: true, tail: -1, sinceMs },
    { isPrefixed: true },
  );
  if (hasEnded) return;
  context.terminal.writeError('Stopping the containers; press Ctrl-C again to leave them running\n');
  await inStopOrder(context, containers.map(existingContainer), 'Stopped', ({ id }) =>
    context.containers().stop({ reference: id, signal: '' }, NO_TIMEOUT),
  );
  context.exitWith(INTERRUPTED_EXIT_CODE);
}

/** Creates missing networks. Throws when an existing one has different settings. */
async function createNetworks(context: Context, project: DesiredProject): Promise<void> {
  const existing = new Map(
    (await context.networks().list({})).networks.map(({ network }) => [network.spec.name, network.spec]),
  );
  for (const { name, place } of project.externalNetworks) {
    if (existing.has(name) || (await isSwarmNetwork(context, name))) continue;
    throw notFound(`${formatPosition(place)}: external network ${name} not found`, {
      help: `create it with skep network create --driver bridge ${name}`,
    });
  }
  for (const spec of project.networks) {
    const before = existing.get(spec.name);
    if (before === undefined) {
      await context.networks().create({ spec });
      context.terminal.writeError(`Network ${spec.name}  Created\n`);
      continue;
    }
    const isSame = (['driver', 'internal', 'subnet', 'subnet6'] as const).every(
      (key) => spec[key] === undefined || isSameData(spec[key], before[key]),
    );
    // Earlier versions left the options out, so only those that change the network count.
    if (isSame && isSameData(bridgeOptionsOf(spec.options), bridgeOptionsOf(before.options))) continue;
    if (before.driver === 'overlay' && spec.driver !== 'overlay') {
      throw failedPrecondition(`the network ${spec.name} belongs to the swarm, for example to a stack`, {
        help: 'give the project another name with skep compose -p NAME',
      });
    }
    throw failedPrecondition(`the network ${spec.name} exists with different settings`, {
      help: 'remove it with skep compose down, and run up again',
    });
  }
}

async function isSwarmNetwork(context: Context, reference: string): Promise<boolean> {
  return context
    .networks()
    .inspect({ reference })
    .then(
      () => true,
      () => false,
    );
}

async function createVolumes(context: Context, { volumes }: DesiredProject): Promise<void> {
  const existing = new Map(
    (await context.local().listVolumes({})).volumes.map((volume) => [volume.name, volume]),
  );
  for (const { name, labels, driver, options, isExternal, place } of volumes) {
    const before = existing.get(name);
    if (before !== undefined) {
      if (isExternal || (before.driver === (driver || 'local') && isSameData(before.options, options)))
        continue;
      const what = `volume ${name} exists with another driver or other options, and the containers use it as it is`;
      const help = 'give the volume another name in the file, and copy its data';
      context.terminal.writeError(`Warning: ${formatPosition(place)}: ${what}; ${help}\n`);
      continue;
    }
    if (isExternal) {
      throw notFound(`${formatPosition(place)}: external volume ${name} not found`, {
        help: `create it with skep volume create ${name}`,
      });
    }
    await context.local().createVolume({ name, driver, labels, options });
    context.terminal.writeError(`Volume ${name}  Created\n`);
  }
}

/** Returns the builds of `services`, plus the builds of any services whose images they use. */
export function buildsOf({ builds }: DesiredProject, services: Iterable<string>): DesiredProject['builds'] {
  const names = new Set(services);
  // Dependencies come first in `builds`, so one pass in reverse order also finds indirect dependencies.
  for (const { service, contexts } of [...builds].reverse()) {
    if (!names.has(service)) continue;
    for (const { kind, value } of contexts) if (kind === 'service') names.add(value);
  }
  return builds.filter(({ service }) => names.has(service));
}

/** Builds and pulls images by Docker Compose's rules; returns the image IDs by service. */
async function prepareImages(
  context: Context,
  project: DesiredProject,
  services: readonly ProjectService[],
  flags: Flags,
): Promise<ReadonlyMap<string, string>> {
  const isBuildRequested = booleanFlag(flags, 'build');
  const images = new Map<string, string>();
  const toBuild = new Set<string>();
  for (const { name, spec, pullPolicy } of services) {
    const hasBuild = project.builds.some(({ service }) => service === name);
    if (!hasBuild || isBuildRequested === false) continue;
    const isMissing = (await localImageId(context, spec.container.image)) === undefined;
    if (isBuildRequested === true || isMissing || pullPolicy === 'build') toBuild.add(name);
  }
  const isQuiet = booleanFlag(flags, 'quietBuild') === true;
  const built = await buildImages(context, buildsOf(project, toBuild), { isQuiet });
  for (const { name, spec, pullPolicy, platform } of services) {
    const builtId = built.get(name);
    if (builtId !== undefined) {
      images.set(name, builtId);
      continue;
    }
    const { image } = spec.container;
    const hasBuild = project.builds.some(({ service }) => service === name);
    const policy = textFlag(flags, 'pull') ?? (pullPolicy === 'build' ? 'missing' : pullPolicy);
    const options = { pull: hasBuild ? 'never' : policy, ...(platform === '' ? {} : { platform }) };
    const { id } = await withImage(context, image, options, () =>
      context.local().inspectImage({ reference: image }),
    );
    images.set(name, id);
  }
  return images;
}

const NO_DATA = new Uint8Array();

function canonical(value: unknown): unknown {
  if (value instanceof Uint8Array) return createHash('sha256').update(value).digest('hex');
  if (Array.isArray(value)) return value.map(canonical);
  if (typeof value !== 'object' || value === null) return value;
  const pairs = Object.entries(value).filter(([, item]) => item !== undefined);
  return pairs
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([key, item]) => [key, canonical(item)]);
}

/** Hashes the configuration of a service's containers, without their names and the content of the image. */
function hashOf({ spec, files }: ProjectService): string {
  return createHash('sha256')
    .update(JSON.stringify(canonical({ spec, files })))
    .digest('hex');
}

/** Returns the specification of a service's container, with the labels that identify it as part of the project. */
function containerSpecOf(
  project: string,
  service: ProjectService,
  name: string,
  imageId: string,
): LocalContainerSpec {
  const { spec, containerNames, dependsOn, joins } = service;
  const conditions = dependsOn.map(
    (dependency) => `${dependency.service}:${dependency.condition}:${dependency.restart}`,
  );
  const labels = {
    ...spec.container.labels,
    [LABELS.project]: project,
    [LABELS.service]: service.name,
    [LABELS.number]: String(containerNames.indexOf(name) + 1),
    [LABELS.oneOff]: 'False',
    [LABELS.hash]: hashOf(service),
    [LABELS.image]: imageId,
    [LABELS.dependsOn]: [
      ...conditions,
      ...joins.map((dependency) => `${dependency}:service_started:true`),
    ].join(','),
  };
  return { ...spec, name, container: { ...spec.container, labels } };
}

async function existsInContainer(context: Context, reference: string, path: string): Promise<boolean> {
  const status = await context.containers().statPath({ reference, path }).catch(ignoreNotFound);
  return status !== undefined;
}

/** Returns the missing parent directories of a file in the container, outermost first. */
async function missingFolders(context: Context, reference: string, path: string): Promise<readonly string[]> {
  const missing: string[] = [];
  for (let folder = dirname(path); folder !== '/'; folder = dirname(folder)) {
    if (await existsInContainer(context, reference, folder)) break;
    missing.unshift(folder);
  }
  return missing;
}

async function putFile(context: Context, reference: string, file: PlacedFile): Promise<void> {
  const folders = await missingFolders(context, reference, file.path);
  const common = { linkName: '', modifiedAtMs: Date.now(), sizeBytes: 0, uid: 0, gid: 0 };
  const member = (path: string) => toByteString(path.slice(1));
  const archive = Buffer.concat([
    ...folders.map((path) => encodeHeader({ ...common, name: `${member(path)}/`, type: '5', mode: 0o755 })),
    encodeHeader({
      ...common,
      name: member(file.path),
      type: '0',
      sizeBytes: file.content.length,
      mode: file.mode,
      uid: file.uid,
      gid: file.gid,
    }),
    file.content,
    paddingFor(file.content.length),
    TAR_END,
  ]);
  const requests = async function* () {
    yield { header: { reference, path: '/', keepOwner: true }, data: NO_DATA };
    yield { data: archive };
  };
  await context.containers().copyTo(requests(), NO_TIMEOUT);
}

/** Creates a container with its files, without starting it. */
async function createContainer(
  context: Context,
  spec: LocalContainerSpec,
  files: readonly PlacedFile[],
): Promise<string> {
  const request = { spec: await withBindSources(context, spec) };
  const { id, warnings } = await context.containers().create(request, NO_TIMEOUT);
  for (const warning of warnings) context.terminal.writeError(`WARNING: ${warning}\n`);
  for (const file of files) await putFile(context, id, file);
  return id;
}
