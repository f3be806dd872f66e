import type { Labels } from '../../lib/domain/objects.ts';
import { failedPrecondition, notFound } from '../../lib/errors.ts';
import { ANONYMOUS_VOLUME_LABEL, matchesLabel } from '../../lib/text/labels.ts';
import { canBeDriver, LOCAL_DRIVER } from '../../lib/validation/volume-driver.ts';
import type { VolumeMessage } from '../../proto/messages.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { filtersOf, labelTests } from '../filters.ts';
import { timeText } from '../json/time-text.ts';
import { invalidField } from '../swarm/field-values.ts';
import { namePattern } from '../swarm/object-filters.ts';

/** Reports whether a prune of all volumes would remove it. Earlier daemons lack `isKept`. */
export function isDangling({ users, isNeeded, isKept }: VolumeMessage): boolean {
  return users.length === 0 && isNeeded !== true && isKept !== true;
}

async function list({ query, call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const filters = filtersOf(query.text('filters'), ['dangling', 'driver', 'label', 'name']);
  const hasName = namePattern('name', filters.values('name'));
  const dangling = filters.flag('dangling');
  const drivers = filters.values('driver');
  const { volumes } = await local.listVolumes({}, call);
  const wanted = volumes.filter(
    (volume) =>
      hasName(volume.name) &&
      (drivers.length === 0 || drivers.includes(volume.driver)) &&
      filters.values('label').every((label) => matchesLabel(labelsOf(volume), label)) &&
      (dangling === undefined || dangling === isDangling(volume)),
  );
  return { kind: 'json', value: { Volumes: wanted.map(volumeJson), Warnings: null } };
}

async function create(request: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const body = await request.body();
  if (body.has('ClusterVolumeSpec')) {
    throw invalidField(body, 'ClusterVolumeSpec', 'volumes are directories of their node');
  }
  const driver = body.text('Driver') || LOCAL_DRIVER;
  if (!canBeDriver(driver))
    throw notFound(`error looking up volume plugin ${driver}: plugin "${driver}" not found`, {
      help: 'Docker plugins are not supported; docs/run/volume-drivers.md lists other drivers',
    });
  const volume = {
    name: body.text('Name'),
    driver,
    labels: body.textMap('Labels'),
    options: body.textMap('DriverOpts'),
  };
  return { kind: 'json', status: 201, value: volumeJson(await local.createVolume(volume, request.call)) };
}

async function inspect({ parameters, call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const volume = await local.inspectVolume({ reference: parameters.name ?? '' }, call);
  return { kind: 'json', value: volumeJson(volume) };
}

/** `compose down -v` always forces, and takes a conflict as "still in use". Its older versions do not name themselves. */
function isOfCompose(request: DockerRequest, { labels }: VolumeMessage): boolean {
  return 'com.docker.compose.project' in labels || /compose/i.test(request.header('user-agent') ?? '');
}

async function remove(request: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const { query, parameters, call } = request;
  const [reference, force] = [parameters.name ?? '', query.flag('force')];
  const { volumes = [] } = force ? await local.listVolumes({}, call) : {};
  if (
    volumes.some(
      (volume) => volume.name === reference && volume.isNeeded === true && isOfCompose(request, volume),
    )
  ) {
    throw failedPrecondition(`remove ${reference}: volume is in use by a service`, {
      help: `to delete its data: skep volume rm ${reference}`,
    });
  }
  await local.removeVolume({ reference, force }, call);
  return { kind: 'empty', status: 204 };
}

/** Since API 1.42, prune removes only anonymous volumes by default. */
const ONLY_ANONYMOUS_SINCE = 42;

async function prune({ version, query, call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  const filters = filtersOf(query.text('filters'), ['all', 'label', 'label!']);
  const all = filters.flag('all') ?? version < ONLY_ANONYMOUS_SINCE;
  const { deleted, reclaimedBytes } = await local.pruneVolumes({ all, labels: labelTests(filters) }, call);
  return { kind: 'json', value: { VolumesDeleted: deleted, SpaceReclaimed: reclaimedBytes } };
}

export const VOLUME_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/volumes', answer: list },
  {
    method: 'POST',
    path: '/volumes/create',
    answer: create,
    missing: "Docker's plugins, cluster volumes",
  },
  { method: 'POST', path: '/volumes/prune', answer: prune },
  { method: 'GET', path: '/volumes/{name}', answer: inspect },
  { method: 'DELETE', path: '/volumes/{name}', answer: remove },
];

/** Adds the label by which tools find anonymous volumes. */
function labelsOf({ labels, anonymous }: VolumeMessage): Labels {
  return anonymous ? { ...labels, [ANONYMOUS_VOLUME_LABEL]: '' } : labels;
}

export function volumeJson(volume: VolumeMessage) {
  return {
    CreatedAt: timeText(volume.createdAtMs),
    Driver: volume.driver,
    Labels: labelsOf(volume),
    Mountpoint: volume.mountpoint,
    Name: volume.name,
    Options: Object.keys(volume.options ?? {}).length === 0 ? null : volume.options,
    Scope: volume.scope,
  };
}
