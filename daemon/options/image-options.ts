import { type Command, InvalidArgumentError } from 'commander';
import type { CollectionPolicy } from '../../agent/images/store/core/collection-plan.ts';
import { describeError } from '../../lib/errors.ts';
import { DEFAULT_TRANSFER_PORT } from '../../lib/network/ports.ts';
import { parseByteCount } from '../../lib/text/units.ts';
import { checkRegistrySettings } from '../../registry/core/endpoints.ts';
import type { RegistrySettings } from '../../registry/registry-client.ts';

export interface ImageOptions {
  /** When unused images are removed. */
  readonly imageCollection: CollectionPolicy;
  /** The port that serves images to other nodes; 0 for none. */
  readonly transferPort: number;
  /** The transfer limit in bytes per second; 0 for none. */
  readonly transferRateBytes: number;
  /** Registries and networks that need no verified TLS. */
  readonly insecureRegistries: readonly string[];
  /** Mirrors that are tried before docker.io. */
  readonly registryMirrors: readonly string[];
}

const DEFAULT_HIGH_PERCENT = 85;
const DEFAULT_LOW_PERCENT = 75;
const DEFAULT_MIN_AGE = '24h';
const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

function parsePercent(text: string): number {
  const percent = Number(text);
  if (!/^\d{1,3}$/.test(text) || percent < 1 || percent > 100) {
    throw new InvalidArgumentError('Use a percentage from 1 to 100.');
  }
  return percent;
}

function parseAge(text: string): number {
  const [, count = '', unit = ''] = /^(\d{1,6})([smhd])$/.exec(text) ?? [];
  const unitMs = UNIT_MS[unit];
  if (unitMs === undefined) throw new InvalidArgumentError('Use a duration such as 90m, 24h or 7d.');
  return Number(count) * unitMs;
}

export function parsePort(text: string): number {
  if (!/^\d{1,5}$/.test(text) || Number(text) > 65_535)
    throw new InvalidArgumentError('Use a port number from 0 to 65535.');
  return Number(text);
}

function parseRate(text: string): number {
  const bytes = parseByteCount(text);
  if (bytes === undefined) throw new InvalidArgumentError('Use a size such as 50m.');
  return bytes;
}

/** Adds a value of a repeatable option. */
export function append(text: string, texts: readonly string[]): readonly string[] {
  return [...texts, text];
}

export function addImageOptions(command: Command): Command {
  return command
    .option(
      '--insecure-registry <host|network>',
      'use this registry without TLS, or without verifying its certificate (repeatable)',
      append,
      [],
    )
    .option('--registry-mirror <url>', 'mirror that is tried before docker.io (repeatable)', append, [])
    .option(
      '--transfer-port <port>',
      'port for images between nodes; 0 = do not serve images to other nodes',
      parsePort,
      DEFAULT_TRANSFER_PORT,
    )
    .option(
      '--transfer-rate <bytes>',
      'maximum rate of images to other nodes, in bytes per second (50m); 0 = unlimited',
      parseRate,
      0,
    )
    .option(
      '--image-gc-high <percent>',
      'disk usage above which unused images are removed',
      parsePercent,
      DEFAULT_HIGH_PERCENT,
    )
    .option(
      '--image-gc-low <percent>',
      'disk usage down to which unused images are removed',
      parsePercent,
      DEFAULT_LOW_PERCENT,
    )
    .option(
      '--image-gc-min-age <time>',
      'keep images that were used within this time',
      parseAge,
      parseAge(DEFAULT_MIN_AGE),
    );
}

interface ImageFlags {
  readonly imageGcHigh: number;
  readonly imageGcLow: number;
  readonly imageGcMinAge: number;
  readonly insecureRegistry: readonly string[];
  readonly registryMirror: readonly string[];
  readonly transferPort: number;
  readonly transferRate: number;
}

/** Exits with usage when the options are invalid. */
export function imageOptionsOf(command: Command): ImageOptions {
  const flags = command.opts<ImageFlags>();
  const { imageGcHigh: highPercent, imageGcLow: lowPercent, imageGcMinAge: minAgeMs } = flags;
  if (lowPercent > highPercent) {
    command.error(`--image-gc-low ${lowPercent} is above --image-gc-high ${highPercent}`, { exitCode: 2 });
  }
  const { insecureRegistry, registryMirror, transferPort, transferRate } = flags;
  try {
    checkRegistrySettings({ insecure: insecureRegistry, mirrors: registryMirror, certificateFolders: [] });
  } catch (thrown) {
    command.error(describeError(thrown), { exitCode: 2 });
  }
  return {
    imageCollection: { highPercent, lowPercent, minAgeMs },
    transferPort,
    transferRateBytes: transferRate,
    insecureRegistries: insecureRegistry,
    registryMirrors: registryMirror,
  };
}

/** Docker's and Skep's folders for registry certificates. A client certificate in Skep's folder takes priority. */
const CERTIFICATE_FOLDERS: readonly string[] = ['/etc/docker/certs.d', '/etc/skep/certs.d'];

export function registrySettings(options: ImageOptions): RegistrySettings {
  return {
    insecure: options.insecureRegistries,
    mirrors: options.registryMirrors,
    certificateFolders: CERTIFICATE_FOLDERS,
  };
}
