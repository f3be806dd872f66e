import type { HealthCheck } from '../../../lib/domain/container-spec.ts';
import type { Labels } from '../../../lib/domain/objects.ts';
import { invalidArgument, SkepError } from '../../../lib/errors.ts';
import { isDigest } from '../../../lib/images/image-reference.ts';
import { parseAddress, parseAddress6 } from '../../../lib/network/ip-address.ts';
import { NO_HEALTH_CHECK } from '../../../lib/services/health-check.ts';
import {
  asRecord,
  asText,
  countOrZero,
  type JsonRecord,
  parseJson,
  recordOrEmpty,
  textOrEmpty,
  textsOrEmpty,
} from '../../../lib/text/json-fields.ts';
import { NANOSECONDS_PER_MS } from '../../../lib/text/units.ts';
import type { ImageConfig, ImageDocument } from './image-store.ts';

/** The limit of Docker; overlayfs itself supports 500. */
export const MAX_LAYERS = 127;
/** The largest known image documents are a few hundred kilobytes. */
export const MAX_DOCUMENT_BYTES = 4 << 20;

export const DEFAULT_PATH = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export const EMPTY_IMAGE_CONFIG: ImageConfig = {
  entrypoint: [],
  cmd: [],
  env: [],
  workingDir: '',
  user: '',
  exposedPorts: [],
  labels: {},
  volumes: [],
  stopSignal: '',
};

function readHealth(value: unknown): HealthCheck | null {
  if (value === undefined || value === null) return null;
  const record = asRecord(value, 'config.Healthcheck');
  const test = textsOrEmpty(record.Test, 'config.Healthcheck.Test');
  if (test.length === 0) return null;
  // Zero means the default (Docker image specification 1.2, Healthcheck).
  const duration = (name: string, fallbackMs: number): number =>
    Math.round(countOrZero(record[name], `config.Healthcheck.${name}`) / NANOSECONDS_PER_MS) || fallbackMs;
  return {
    test,
    intervalMs: duration('Interval', NO_HEALTH_CHECK.intervalMs),
    timeoutMs: duration('Timeout', NO_HEALTH_CHECK.timeoutMs),
    retries: countOrZero(record.Retries, 'config.Healthcheck.Retries') || NO_HEALTH_CHECK.retries,
    startPeriodMs: duration('StartPeriod', 0),
    startIntervalMs: duration('StartInterval', NO_HEALTH_CHECK.startIntervalMs),
  };
}

function readLabels(value: unknown): Labels {
  const record = recordOrEmpty(value, 'config.Labels');
  return Object.fromEntries(
    Object.entries(record).map(([key, text]) => [key, asText(text, 'config.Labels')]),
  );
}

/** Each volume becomes a mount, so this equals the maximum number of mounts of a container. */
export const MAX_IMAGE_VOLUMES = 64;

function readVolumes(value: unknown): readonly string[] {
  const paths = Object.keys(recordOrEmpty(value, 'config.Volumes'));
  if (paths.length > MAX_IMAGE_VOLUMES) {
    throw invalidArgument(
      `too many paths in config.Volumes: ${paths.length}, the limit is ${MAX_IMAGE_VOLUMES}`,
    );
  }
  return paths;
}

export const MAX_TRIGGERS = 100;

function readTriggers(value: unknown): readonly string[] {
  const triggers = textsOrEmpty(value, 'config.OnBuild');
  if (triggers.length > MAX_TRIGGERS) {
    throw invalidArgument(
      `too many instructions in config.OnBuild: ${triggers.length}, the limit is ${MAX_TRIGGERS}`,
    );
  }
  return triggers;
}

function readConfig(record: JsonRecord): ImageConfig {
  const health = readHealth(record.Healthcheck);
  const onBuild = readTriggers(record.OnBuild);
  const shell = textsOrEmpty(record.Shell, 'config.Shell');
  return {
    entrypoint: textsOrEmpty(record.Entrypoint, 'config.Entrypoint'),
    cmd: textsOrEmpty(record.Cmd, 'config.Cmd'),
    env: textsOrEmpty(record.Env, 'config.Env'),
    workingDir: textOrEmpty(record.WorkingDir, 'config.WorkingDir'),
    user: textOrEmpty(record.User, 'config.User'),
    exposedPorts: Object.keys(recordOrEmpty(record.ExposedPorts, 'config.ExposedPorts')),
    labels: readLabels(record.Labels),
    volumes: readVolumes(record.Volumes),
    stopSignal: textOrEmpty(record.StopSignal, 'config.StopSignal'),
    ...(health === null ? {} : { health }),
    ...(onBuild.length === 0 ? {} : { onBuild }),
    ...(shell.length === 0 ? {} : { shell }),
  };
}

/** Throws INVALID_ARGUMENT with the name of the invalid field. */
export function parseImageDocument(bytes: Uint8Array): ImageDocument {
  const document = asRecord(parseJson(bytes, 'the image configuration'), 'the image configuration');
  const rootfs = asRecord(document.rootfs, 'rootfs of the image configuration');
  const layers = textsOrEmpty(rootfs.diff_ids, 'rootfs.diff_ids');
  const bad = layers.find((layer) => !isDigest(layer));
  if (bad !== undefined) {
    throw invalidArgument(
      `rootfs.diff_ids contains ${JSON.stringify(bad.slice(0, 80))}, which is not a sha256 digest`,
    );
  }
  if (layers.length === 0 || layers.length > MAX_LAYERS) {
    throw invalidArgument(`the image has ${layers.length} layers: expected 1 to ${MAX_LAYERS}`);
  }
  const createdAtMs = Date.parse(textOrEmpty(document.created, 'created'));
  return {
    architecture: textOrEmpty(document.architecture, 'architecture'),
    os: textOrEmpty(document.os, 'os'),
    createdAtMs: Number.isNaN(createdAtMs) ? null : createdAtMs,
    author: textOrEmpty(document.author, 'author'),
    comment: textOrEmpty(document.comment, 'comment'),
    variant: textOrEmpty(document.variant, 'variant'),
    config: readConfig(recordOrEmpty(document.config, 'config')),
    layers,
  };
}

function healthRecord(health: HealthCheck): JsonRecord {
  return {
    Test: health.test,
    Interval: health.intervalMs * NANOSECONDS_PER_MS,
    Timeout: health.timeoutMs * NANOSECONDS_PER_MS,
    StartPeriod: health.startPeriodMs * NANOSECONDS_PER_MS,
    StartInterval: health.startIntervalMs * NANOSECONDS_PER_MS,
    Retries: health.retries,
  };
}

export function configRecord(config: ImageConfig): JsonRecord {
  return {
    ...(config.user === '' ? {} : { User: config.user }),
    ...(config.exposedPorts.length === 0
      ? {}
      : { ExposedPorts: Object.fromEntries(config.exposedPorts.map((port) => [port, {}])) }),
    ...(config.env.length === 0 ? {} : { Env: config.env }),
    ...(config.entrypoint.length === 0 ? {} : { Entrypoint: config.entrypoint }),
    ...(config.cmd.length === 0 ? {} : { Cmd: config.cmd }),
    ...(config.workingDir === '' ? {} : { WorkingDir: config.workingDir }),
    ...(Object.keys(config.labels).length === 0 ? {} : { Labels: config.labels }),
    ...(config.volumes.length === 0
      ? {}
      : { Volumes: Object.fromEntries(config.volumes.map((path) => [path, {}])) }),
    ...(config.stopSignal === '' ? {} : { StopSignal: config.stopSignal }),
    ...(config.health === undefined ? {} : { Healthcheck: healthRecord(config.health) }),
    ...(config.onBuild === undefined || config.onBuild.length === 0 ? {} : { OnBuild: config.onBuild }),
    ...(config.shell === undefined || config.shell.length === 0 ? {} : { Shell: config.shell }),
  };
}

/** Throws RESOURCE_EXHAUSTED when the configuration document is too large. */
export function encodeWithinLimit(document: JsonRecord): Uint8Array {
  const bytes = new TextEncoder().encode(JSON.stringify(document));
  if (bytes.length <= MAX_DOCUMENT_BYTES) return bytes;
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `the configuration of the image has ${bytes.length} bytes, more than the ${MAX_DOCUMENT_BYTES} allowed`,
    { help: 'use fewer or shorter labels, variables and instructions' },
  );
}

/** Returns the document of an imported root file system, without a time so that its ID is reproducible. */
export function encodeImageDocument(
  document: Pick<ImageDocument, 'architecture' | 'os' | 'config' | 'layers'>,
  message: string,
): Uint8Array {
  const { config } = document;
  const record = {
    architecture: document.architecture,
    os: document.os,
    config: configRecord(config),
    rootfs: { type: 'layers', diff_ids: document.layers },
    history: [message === '' ? {} : { comment: message }],
  };
  return new TextEncoder().encode(JSON.stringify(record));
}

export const PORT_FORM = 'PORT[-PORT][/tcp|udp|sctp]';
/** The limit per image, which is enough for all ports of one protocol. */
export const MAX_EXPOSED_PORTS = 70_000;

interface PortRange {
  readonly first: number;
  readonly last: number;
}

function parseRange(text: string): PortRange | null {
  const match = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(text);
  const first = Number(match?.[1]);
  const last = Number(match?.[2] ?? match?.[1]);
  return match === null || first < 1 || last > 65_535 || last < first ? null : { first, last };
}

/** Reports whether the text before the container's port is a valid `ADDRESS:PORT` or `PORT`. */
function isHostPart(text: string, containerPorts: PortRange): boolean {
  const colon = text.lastIndexOf(':');
  const port = text.slice(colon + 1);
  const address = text.slice(0, Math.max(0, colon)).replace(/^\[(.*)\]$/, '$1');
  if (address !== '' && parseAddress(address) === undefined && parseAddress6(address) === undefined)
    return false;
  if (port === '') return colon >= 0;
  const hostPorts = parseRange(port);
  const count = containerPorts.last - containerPorts.first;
  return hostPorts !== null && (count === 0 || hostPorts.last - hostPorts.first === count);
}

/** Reports whether a word includes a host port, as in `8080:80`. An image stores only the container port. */
export function namesHostPort(word: string): boolean {
  return word.includes(':');
}

/** Parses `80`, `53/udp`, `7000-7010/tcp`; null when invalid. Ignores host ports (`8080:80`) like Docker. */
function parsePorts(word: string): readonly string[] | null {
  const colon = word.lastIndexOf(':');
  const [text = '', protocol = '', ...more] = word.slice(colon + 1).split('/');
  const name = protocol.toLowerCase() || 'tcp';
  const range = parseRange(text);
  if (range === null || more.length > 0 || !['tcp', 'udp', 'sctp'].includes(name)) return null;
  if (colon >= 0 && !isHostPart(word.slice(0, colon), range)) return null;
  const { first, last } = range;
  return Array.from({ length: last - first + 1 }, (_, index) => `${first + index}/${name}`);
}

/** Parses the ports of several words and calls `refuse` for an invalid word. Returns null when there are too many. */
export function parsePortList(
  words: readonly string[],
  refuse: (word: string) => never,
): readonly string[] | null {
  const ports: string[] = [];
  for (const word of words) {
    for (const port of parsePorts(word) ?? refuse(word)) ports.push(port);
    if (ports.length > MAX_EXPOSED_PORTS) return null;
  }
  return ports;
}
