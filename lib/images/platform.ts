import type { Platform } from '../domain/image.ts';
import { invalidArgument } from '../errors.ts';
import { ownEntry } from '../same-data.ts';

/** Platform names and compatibility follow containerd's `platforms` package, as Docker and BuildKit do. */

const SYSTEMS: ReadonlySet<string> = new Set(
  'aix android darwin dragonfly freebsd hurd illumos ios js linux nacl netbsd openbsd plan9 solaris windows zos'.split(
    ' ',
  ),
);
const ARCHITECTURES: ReadonlySet<string> = new Set(
  `386 amd64 amd64p32 arm armbe arm64 arm64be loong64 mips mipsle mips64 mips64le mips64p32 mips64p32le ppc ppc64
   ppc64le riscv riscv64 s390 s390x sparc sparc64 wasm`.split(/\s+/),
);
/** Aliases of architectures, as kernels, distributions and Node.js name them. */
const ARCHITECTURE_ALIASES: Readonly<Record<string, readonly [architecture: string, variant?: string]>> = {
  x86_64: ['amd64'],
  'x86-64': ['amd64'],
  x64: ['amd64'],
  i386: ['386', ''],
  i686: ['386', ''],
  x86: ['386', ''],
  ia32: ['386', ''],
  aarch64: ['arm64'],
  armhf: ['arm', 'v7'],
  armel: ['arm', 'v6'],
};
const WORD = /^[A-Za-z0-9_.-]+$/;
const OLDEST_ARM = 5;
/** ARMv9.0 includes all of v8.5, and so on. */
const MINORS_BETWEEN_ARM_8_AND_9 = 5;

/** Returns the usual name of an architecture: `x86_64` is `amd64`. */
export function normalArchitecture(name: string): string {
  const lower = name.toLowerCase();
  return ownEntry(ARCHITECTURE_ALIASES, lower)?.[0] ?? lower;
}

function normalVariant(architecture: string, variant: string): string {
  const lower = variant.toLowerCase();
  const named = /^[0-9]/.test(lower) && architecture.startsWith('arm') ? `v${lower}` : lower;
  if (architecture === 'amd64' && named === 'v1') return '';
  if (architecture === 'arm64' && named === 'v8') return '';
  return architecture === 'arm' && named === '' ? 'v7' : named;
}

/** Returns the canonical form of a platform: `linux/x86_64` is `linux/amd64`, `linux/arm64/v8` is `linux/arm64`. */
export function normalPlatform({ os, architecture, variant }: Platform): Platform {
  const system = os.toLowerCase();
  const [, implied = variant] = ownEntry(ARCHITECTURE_ALIASES, architecture.toLowerCase()) ?? [];
  const name = normalArchitecture(architecture);
  return {
    os: system === 'macos' ? 'darwin' : system || 'linux',
    architecture: name,
    variant: normalVariant(name, implied),
  };
}

/** Formats a platform: `linux/arm/v7`. */
export function formatPlatform({ os, architecture, variant }: Platform): string {
  return `${os}/${architecture}${variant === '' ? '' : `/${variant}`}`;
}

function refuse(text: string, reason: string): never {
  const shown = JSON.stringify(text.slice(0, 80));
  throw invalidArgument(`invalid platform ${shown}: ${reason}`, {
    help: 'use for example linux/amd64, linux/arm/v7 or arm64',
  });
}

/**
 * Parses `os/architecture[/variant]`, or an OS or architecture alone, which `host` completes. Throws INVALID_ARGUMENT.
 */
export function parsePlatform(text: string, host: Platform): Platform {
  const parts = text.trim().split('/');
  if (parts.length > 3) refuse(text, 'it has more than three parts');
  if (!parts.every((part) => WORD.test(part))) refuse(text, 'a part is empty or contains invalid characters');
  const [first = '', second, variant = ''] = parts;
  if (second !== undefined) return normalPlatform({ os: first, architecture: second, variant });
  const platform = normalPlatform({ os: host.os, architecture: first, variant: '' });
  if (ARCHITECTURES.has(platform.architecture)) return platform;
  const { os } = normalPlatform({ ...host, os: first });
  if (SYSTEMS.has(os)) return normalPlatform({ ...host, os });
  return refuse(text, 'unknown operating system or architecture');
}

function armVariants(variant: string): readonly string[] {
  const newest = Number(/^v([0-9])$/.exec(variant)?.[1] ?? 0);
  const older = Array.from(
    { length: Math.max(0, newest - OLDEST_ARM) },
    (_, index) => `v${newest - 1 - index}`,
  );
  return [variant, ...older];
}

function arm64Variants(variant: string): readonly string[] {
  const [, major, minor = '0'] = /^v([89])(?:\.([0-9]))?$/.exec(variant || 'v8') ?? [];
  if (major === undefined) return [variant];
  /** Returns a version and all earlier ones of its generation: `v8.2`, `v8.1`, `v8`. */
  const versionsFrom = (generation: number, from: number) =>
    Array.from(
      { length: from + 1 },
      (_, index) => `v${generation}${index === from ? '' : `.${from - index}`}`,
    );
  if (major === '8') return versionsFrom(8, Number(minor));
  return [...versionsFrom(9, Number(minor)), ...versionsFrom(8, Number(minor) + MINORS_BETWEEN_ARM_8_AND_9)];
}

/**
 * Returns the platforms that a machine can run, best first: its own, older variants, and the compatible 32-bit
 * architecture.
 */
function runnablePlatforms(machine: Platform): readonly Platform[] {
  const native = normalPlatform(machine);
  const { architecture, variant } = native;
  const platformsFor = (name: string, variants: readonly string[]) =>
    variants.map((candidate) => normalPlatform({ ...native, architecture: name, variant: candidate }));
  if (architecture === 'arm') return platformsFor('arm', armVariants(variant));
  if (architecture === 'arm64')
    return [...platformsFor('arm64', arm64Variants(variant)), ...platformsFor('arm', armVariants('v8'))];
  if (architecture !== 'amd64') return [native];
  const level = Number(/^v([2-9])$/.exec(variant)?.[1] ?? 1);
  const older = Array.from({ length: level - 1 }, (_, index) => `v${level - 1 - index}`);
  return [...platformsFor('amd64', [variant, ...older]), ...platformsFor('386', [''])];
}

/** Ranks how well an image for `offered` runs on `wanted`: 0 is best; undefined means that it does not run. */
export function platformRank(wanted: Platform, offered: Platform): number | undefined {
  const text = formatPlatform(normalPlatform(offered));
  const rank = runnablePlatforms(wanted).findIndex((candidate) => formatPlatform(candidate) === text);
  return rank < 0 ? undefined : rank;
}

/**
 * Returns `os/architecture`, which decides where an image runs; undefined if the image does not say. Variants are left
 * out, because nodes do not know the level of their processor.
 */
export function basePlatform({ os, architecture }: Omit<Platform, 'variant'>): string | undefined {
  const normal = normalPlatform({ os: os || 'linux', architecture, variant: '' });
  const isKnown = SYSTEMS.has(normal.os) && ARCHITECTURES.has(normal.architecture);
  return isKnown ? `${normal.os}/${normal.architecture}` : undefined;
}

/** Returns the base platforms of the images in an index, without attestations; none if one may run anywhere. */
export function basePlatforms(listed: readonly (Omit<Platform, 'variant'> | null)[]): readonly string[] {
  if (listed.some((platform) => platform === null || platform.architecture === '')) return [];
  return [...new Set(listed.flatMap((platform) => (platform && basePlatform(platform)) ?? []))].sort();
}

/** Returns the base platforms that a Linux machine runs, best first. */
export function platformsOfMachine(
  architecture: string,
  emulated: readonly string[] = [],
): readonly string[] {
  const own = runnablePlatforms({ os: 'linux', architecture, variant: '' });
  return [...new Set([...own.flatMap((platform) => basePlatform(platform) ?? []), ...emulated])];
}

/** Returns the position of an image among `platforms`, or -1. One without a platform counts as the best. */
export function positionAmong(platforms: readonly string[], image: Omit<Platform, 'variant'>): number {
  const platform = basePlatform(image);
  return platform === undefined ? 0 : platforms.indexOf(platform);
}

/** The hardware of a node. */
export interface Machine {
  /** The name that images use: `amd64`. */
  readonly architecture: string;
  readonly kernelRelease: string;
  readonly processors: number;
  readonly memoryBytes: number;
}

export interface OperatingSystem {
  /** `Debian GNU/Linux 12 (bookworm)` */
  readonly name: string;
  /** Empty when the system has no versions. */
  readonly version: string;
  /** `1` or `2` */
  readonly cgroupVersion: string;
}
