import { notFound, toCancellation } from '../../lib/errors.ts';
import { EVENT_FILTERS, eventFilter } from '../../lib/events/event-filter.ts';
import { localMachine } from '../../platform/machine.ts';
import { localOperatingSystem } from '../../platform/operating-system.ts';
import { hasPermission } from '../../proto/gate.ts';
import type { ImageMessage, LocalContainerMessage, NodeInfo, VolumeMessage } from '../../proto/messages.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { filtersOf } from '../filters.ts';
import { cachedStepJson, imageSummary, sharedBytes } from '../images/image-json.ts';
import { jsonText } from '../json/json-text.ts';
import { eventJson } from '../swarm/event-json.ts';
import { registryLoginOf } from '../swarm/registry-auth.ts';
import { infoJson } from '../system/info-json.ts';
import { loginOf } from '../system/login.ts';
import { versionJson } from '../system/version-json.ts';
import { summariesOf } from './container-list.ts';
import { periodOf } from './log-options.ts';
import { swarmInfo } from './swarm-routes.ts';
import { volumeJson } from './volume-routes.ts';

/** Returns the state of the swarm for the response header: `active/manager`, `inactive`. */
function swarmHeader({ swarmState, role }: Pick<NodeInfo, 'swarmState' | 'role'>): string {
  return swarmState === 'active' ? `active/${role}` : swarmState;
}

async function ping({ call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  // Clients learn the version of the API here, and would report any failure as a wrong version.
  const info = hasPermission(call.caller, 'view')
    ? await local.info({}, call).catch(() => undefined)
    : undefined;
  const headers = {
    // Clients before version 23 obey this and use the classic builder. Later ones use buildx if they have it.
    'Builder-Version': '1',
    'Cache-Control': 'no-cache, no-store, must-revalidate',
    Pragma: 'no-cache',
    ...(info && { Swarm: swarmHeader(info) }),
  };
  return { kind: 'text', text: 'OK', headers };
}

async function version({ call }: DockerRequest, { local }: NodeCalls): Promise<Answer> {
  return { kind: 'json', value: versionJson(await local.info({}, call), localMachine()) };
}

async function checkLogin(request: DockerRequest, { images }: NodeCalls): Promise<Answer> {
  await images.checkLogin({ login: loginOf(await request.body()) }, request.call);
  return { kind: 'json', value: { Status: 'Login Succeeded', IdentityToken: '' } };
}

/** Docker's value for an unknown size. */
const NOT_COUNTED = -1;
const KINDS = ['container', 'image', 'volume', 'build-cache'];

/** Measures volumes one after another, because each measurement reads the disk as fast as possible. */
async function volumesJson(
  volumes: readonly VolumeMessage[],
  { call }: DockerRequest,
  { details }: NodeCalls,
) {
  const shown: unknown[] = [];
  for (const volume of volumes) {
    if (call.signal.aborted) throw toCancellation(call.signal);
    // A volume that is removed or changes too fast has an unknown size.
    const size = await details.measureVolume({ reference: volume.name }, call).then(
      ({ usedBytes }) => usedBytes,
      () => NOT_COUNTED,
    );
    shown.push({ ...volumeJson(volume), UsageData: { Size: size, RefCount: volume.users.length } });
  }
  return shown;
}

/** Returns images with the size of their shared layers. An image removed in the meantime counts as sharing none. */
async function imagesJson(
  images: readonly ImageMessage[],
  containers: readonly LocalContainerMessage[],
  { call }: DockerRequest,
  node: NodeCalls,
) {
  const all = await Promise.all(
    images.map(async (image) => {
      const found = await node.images.history({ reference: image.id }, call).catch(() => ({ entries: [] }));
      return { image, history: found.entries };
    }),
  );
  const shared = sharedBytes(all);
  return images.map((image) =>
    imageSummary(image, {
      containers: containers.filter(({ imageId }) => imageId === image.id).length,
      sharedBytes: shared.get(image.id) ?? 0,
    }),
  );
}

async function diskUsage(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const types = query.texts('type');
  const isRequested = (kind: string) => (types.length === 0 ? KINDS : types).includes(kind);
  const [usage, { images }, { containers }, { volumes }] = await Promise.all([
    node.images.diskUsage({}, call),
    node.local.listImages({}, call),
    node.containers.list({ all: true, size: isRequested('container') }, call),
    node.local.listVolumes({}, call),
  ]);
  const value = {
    ...(isRequested('image')
      ? { LayersSize: usage.layersBytes, Images: await imagesJson(images, containers, request, node) }
      : {}),
    ...(isRequested('container') ? { Containers: await summariesOf(containers, request, node) } : {}),
    ...(isRequested('volume') ? { Volumes: await volumesJson(volumes, request, node) } : {}),
    ...(isRequested('build-cache')
      ? {
          BuildCache: (await node.details.listCachedSteps({}, call)).steps.map(cachedStepJson),
          BuilderSize: usage.buildCacheBytes,
        }
      : {}),
  };
  return { kind: 'json', value };
}

async function plugins(): Promise<Answer> {
  return { kind: 'json', value: [] };
}

/** Returns 404, not 501: `docker inspect NAME` also tries plugins, and treats any other status as a failure. */
async function inspectPlugin({ parameters }: DockerRequest): Promise<Answer> {
  throw notFound(`plugin "${parameters.name}" not found`, { help: 'Skep does not support plugins' });
}

async function info({ call }: DockerRequest, node: NodeCalls): Promise<Answer> {
  const [nodeInfo, { containers }, swarm, system, registries] = await Promise.all([
    node.local.info({}, call),
    node.containers.list({ all: true, size: false }, call),
    swarmInfo(node, call),
    localOperatingSystem(),
    node.details.getRegistryRules({}, call),
  ]);
  return {
    kind: 'json',
    value: infoJson(nodeInfo, containers, swarm, {
      machine: localMachine(),
      system,
      registries,
      nowMs: Date.now(),
    }),
  };
}

async function* eventLines({ query, call }: DockerRequest, { local }: NodeCalls): AsyncGenerator<Uint8Array> {
  const isWanted = eventFilter(filtersOf(query.text('filters'), EVENT_FILTERS).values);
  const period = periodOf(query);
  // With an end but no start, Docker returns all stored events before the end.
  const request = period.untilMs === undefined ? period : { sinceMs: 0, ...period };
  for await (const { events } of local.events(request, call)) {
    const lines = events.filter(isWanted).map((event) => `${jsonText(eventJson(event))}\n`);
    if (lines.length > 0) yield Buffer.from(lines.join(''));
  }
}

async function events(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  // Reports invalid filters before the stream starts.
  filtersOf(request.query.text('filters'), EVENT_FILTERS);
  return { kind: 'stream', contentType: 'application/json', parts: eventLines(request, node) };
}

async function inspectDistribution(
  { parameters, header, call }: DockerRequest,
  node: NodeCalls,
): Promise<Answer> {
  const reference = parameters.name ?? '';
  const login = registryLoginOf(header('X-Registry-Auth'), reference);
  const asked = { reference, ...(login && { login }) };
  const { mediaType, digest, sizeBytes, platforms } = await node.details.inspectDistribution(asked, call);
  const value = {
    Descriptor: { mediaType, digest, size: sizeBytes },
    Platforms: platforms.map(({ os, architecture, variant }) => ({
      architecture,
      os,
      ...(variant === '' ? {} : { variant }),
    })),
  };
  return { kind: 'json', value };
}

export const SYSTEM_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/_ping', answer: ping },
  { method: 'HEAD', path: '/_ping', answer: ping },
  { method: 'GET', path: '/version', answer: version },
  { method: 'POST', path: '/auth', answer: checkLogin },
  { method: 'GET', path: '/plugins', answer: plugins },
  { method: 'GET', path: '/plugins/{name...}/json', answer: inspectPlugin },
  {
    method: 'GET',
    path: '/system/df',
    answer: diskUsage,
    missing: 'usage counts of the build cache',
  },
  { method: 'GET', path: '/info', answer: info },
  { method: 'GET', path: '/events', answer: events },
  { method: 'GET', path: '/distribution/{name...}/json', answer: inspectDistribution },
];
