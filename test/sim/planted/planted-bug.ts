/** A replacement in the source of a module. The text must be identical in the source and the compiled code. */
export interface Replacement {
  /** The end of the path of the module, without its extension. */
  readonly module: string;
  readonly from: string;
  /** Must behave like `from` if `isPlanted` is false, because one process contains all bugs. */
  readonly to: string;
}

/** A bug that the simulation must find. */
export interface PlantedBug {
  readonly name: string;
  readonly replacements: readonly Replacement[];
  readonly hasLyingDisks?: boolean;
  /** The rule of volumes that the bug breaks. Such a bug is looked for in the scenario with volumes. */
  readonly volumeRule?: number;
  /** The same for the rules of releases, and their scenario. */
  readonly releaseRule?: number;
  /** The same for the rules of recovery. */
  readonly recoveryRule?: number;
  /** Whether the bug is looked for while a user switches encryption. */
  readonly switchesEncryption?: boolean;
  /** The first seed to try, which is known to find the bug. 1 by default. */
  readonly firstSeed?: number;
}
