import {
  ATIME_MASK,
  ATTRIBUTE_OPTIONS,
  type AttributeChange,
  MS_PRIVATE,
  MS_REC,
  MS_SHARED,
  MS_SLAVE,
  MS_UNBINDABLE,
  READ_ONLY,
} from '../../agent/containers/executor/core/mount-flags.ts';
import { unsupported } from './json-reader.ts';

const NOSYMFOLLOW = 0x20_0000n;

const ATTRIBUTES: ReadonlyMap<string, AttributeChange> = new Map([
  ...ATTRIBUTE_OPTIONS,
  ['ro', [READ_ONLY, 0n]],
  ['rw', [0n, READ_ONLY]],
  ['norelatime', [0n, 0n]],
  ['nostrictatime', [0n, ATIME_MASK]],
  ['nosymfollow', [NOSYMFOLLOW, 0n]],
  ['symfollow', [0n, NOSYMFOLLOW]],
]);

/** Options that need no action: the kernel's defaults, and the bind options, which `readMount` already handled. */
const WITHOUT_EFFECT: readonly string[] = [
  'defaults',
  'async',
  'loud',
  'nomand',
  'nolazytime',
  'noiversion',
  'bind',
  'rbind',
];

const PROPAGATION: ReadonlyMap<string, bigint> = new Map([
  ['private', MS_PRIVATE],
  ['slave', MS_SLAVE],
  ['shared', MS_SHARED],
  ['unbindable', MS_UNBINDABLE],
]);

const UNSUPPORTED: readonly string[] = ['remount', 'tmpcopyup', 'copy-symlink', 'idmap', 'ridmap'];

/** The options of a mount (runtime-spec, config.md, "Linux mount options") as flags of the kernel. */
export interface MountOptions {
  /** MOUNT_ATTR_ bits to set and to clear on this mount, from options such as `ro`. */
  readonly set: bigint;
  readonly clear: bigint;
  /** The same for this mount and all mounts below, from options such as `rro`. */
  readonly setAll: bigint;
  readonly clearAll: bigint;
  /** MS_ bits, with MS_REC for the whole tree; null = not set. */
  readonly propagation: bigint | null;
  /** True for a bind that includes the mounts below its source. */
  readonly recursive: boolean;
  /** All other options, for the file system. */
  readonly data: string;
}

/** Returns the MS_ bits of an option such as `rslave`; null if the option does not set propagation. */
export function propagationBits(option: string): bigint | null {
  const bits = PROPAGATION.get(option);
  if (bits !== undefined) return bits;
  const recursiveBits = option.startsWith('r') ? PROPAGATION.get(option.slice(1)) : undefined;
  return recursiveBits === undefined ? null : recursiveBits | MS_REC;
}

/** Throws UNIMPLEMENTED for an unsupported option. */
export function readMountOptions(where: string, options: readonly string[]): MountOptions {
  let set = 0n;
  let clear = 0n;
  let setAll = 0n;
  let clearAll = 0n;
  let propagation: bigint | null = null;
  const data: string[] = [];
  for (const option of options) {
    if (UNSUPPORTED.includes(option)) throw unsupported(`${where}: option ${option}`);
    const change = ATTRIBUTES.get(option);
    const recursiveChange = option.startsWith('r') ? ATTRIBUTES.get(option.slice(1)) : undefined;
    const bits = propagationBits(option);
    if (change !== undefined) {
      const [sets, clears] = change;
      set = (set & ~clears) | sets;
      clear = (clear & ~sets) | clears;
    } else if (recursiveChange !== undefined) {
      const [sets, clears] = recursiveChange;
      setAll = (setAll & ~clears) | sets;
      clearAll = (clearAll & ~sets) | clears;
    } else if (bits !== null) propagation = bits;
    else if (!WITHOUT_EFFECT.includes(option)) data.push(option);
  }
  return {
    set,
    clear,
    setAll,
    clearAll,
    propagation,
    recursive: options.includes('rbind'),
    data: data.join(','),
  };
}

/** Returns the mount options that the command `features` lists. */
export function knownMountOptions(): readonly string[] {
  const options = [...ATTRIBUTES.keys(), ...PROPAGATION.keys()];
  return [...WITHOUT_EFFECT, ...options, ...options.map((option) => `r${option}`)].sort();
}
