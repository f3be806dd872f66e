import { MS_PER_SECOND } from '../../lib/text/units.ts';
import type { CachedStep, ImageHistoryEntry, ImageMessage } from '../../proto/messages.ts';
import { healthJson } from '../json/health-json.ts';
import { orNull } from '../json/json-text.ts';
import { timeText } from '../json/time-text.ts';

/** Docker's value for an unknown count. */
const NOT_COUNTED = -1;

function seconds(ms: number): number {
  return Math.floor(ms / MS_PER_SECOND);
}

export interface ImageCounts {
  readonly containers: number;
  /** The size of layers shared with other images. */
  readonly sharedBytes: number;
}

const UNCOUNTED: ImageCounts = { containers: NOT_COUNTED, sharedBytes: NOT_COUNTED };

export function imageSummary(image: ImageMessage, { containers, sharedBytes }: ImageCounts = UNCOUNTED) {
  const { id, references, digests, createdAtMs, sizeBytes, config } = image;
  return {
    Id: id,
    ParentId: '',
    RepoTags: references,
    RepoDigests: digests,
    Created: seconds(createdAtMs),
    Size: sizeBytes,
    // For clients before version 1.44.
    VirtualSize: sizeBytes,
    SharedSize: sharedBytes,
    Labels: Object.keys(config.labels).length === 0 ? null : config.labels,
    Containers: containers,
  };
}

function keysOnly(names: readonly string[]) {
  return names.length === 0 ? null : Object.fromEntries(names.map((name) => [name, {}]));
}

function configJson({ config }: ImageMessage) {
  const { health } = config;
  return {
    Hostname: '',
    Domainname: '',
    User: config.user,
    AttachStdin: false,
    AttachStdout: false,
    AttachStderr: false,
    ExposedPorts: keysOnly(config.exposedPorts.map((port) => (port.includes('/') ? port : `${port}/tcp`))),
    Tty: false,
    OpenStdin: false,
    StdinOnce: false,
    Env: config.env,
    Cmd: orNull(config.cmd),
    Image: '',
    Volumes: keysOnly(config.volumes),
    WorkingDir: config.workingDir,
    Entrypoint: orNull(config.entrypoint),
    OnBuild: orNull(config.onBuild),
    Labels: Object.keys(config.labels).length === 0 ? null : config.labels,
    ...(config.stopSignal === '' ? {} : { StopSignal: config.stopSignal }),
    ...(config.shell === undefined || config.shell.length === 0 ? {} : { Shell: config.shell }),
    ...(health === undefined ? {} : { Healthcheck: healthJson(health) }),
  };
}

export function imageInspection(image: ImageMessage) {
  const { id, references, digests, createdAtMs, sizeBytes, architecture, os, variant, layers } = image;
  return {
    Id: id,
    RepoTags: references,
    RepoDigests: digests,
    Parent: '',
    Comment: image.comment,
    Created: timeText(createdAtMs),
    DockerVersion: '',
    Author: image.author,
    Config: configJson(image),
    // docker-compose 1 looks for volumes in `ContainerConfig` when it recreates a container.
    Container: '',
    ContainerConfig: configJson(image),
    Architecture: architecture,
    ...(variant === '' ? {} : { Variant: variant }),
    Os: os,
    Size: sizeBytes,
    VirtualSize: sizeBytes,
    GraphDriver: { Data: null, Name: 'overlay' },
    RootFS: { Type: 'layers', Layers: layers },
    Metadata: { LastTagTime: timeText(undefined) },
  };
}

export function historyJson(entry: ImageHistoryEntry, tags: readonly string[]) {
  return {
    Id: entry.imageId === '' ? '<missing>' : entry.imageId,
    Created: seconds(entry.createdAtMs),
    CreatedBy: entry.createdBy,
    Tags: orNull(tags),
    Size: entry.sizeBytes,
    Comment: entry.comment,
  };
}

/** An image with its history, newest first. */
export interface ImageWithHistory {
  readonly image: Pick<ImageMessage, 'id' | 'layers'>;
  readonly history: readonly Pick<ImageHistoryEntry, 'isEmpty' | 'sizeBytes'>[];
}

/** Returns, by image ID, the total size of the layers that the image shares with other images. */
export function sharedBytes(all: readonly ImageWithHistory[]): ReadonlyMap<string, number> {
  const ownerCounts = new Map<string, number>();
  for (const { image } of all) {
    for (const layer of new Set(image.layers)) ownerCounts.set(layer, (ownerCounts.get(layer) ?? 0) + 1);
  }
  return new Map(
    all.map(({ image, history }) => {
      const sizes = history.filter(({ isEmpty }) => !isEmpty).reverse();
      const shared = image.layers.map((layer, index) =>
        (ownerCounts.get(layer) ?? 0) > 1 ? (sizes[index]?.sizeBytes ?? 0) : 0,
      );
      return [image.id, shared.reduce((sum, bytes) => sum + bytes, 0)];
    }),
  );
}

/** `InUse` is always false, because a build copies the cache entries that it uses. */
export function cachedStepJson({ key, createdAtMs, lastUsedAtMs, sizeBytes }: CachedStep) {
  return {
    ID: key.replace(/^sha256:/, ''),
    Type: 'regular',
    Description: '',
    InUse: false,
    Shared: false,
    Size: sizeBytes,
    CreatedAt: timeText(createdAtMs),
    LastUsedAt: timeText(lastUsedAtMs),
    UsageCount: 0,
  };
}
