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
  /** The features with which the bug is looked for. Their seeds stay the same when another feature is added. */
  readonly features: readonly string[];
  /** A part of the message of the rule that must find it; any rule by default. */
  readonly rule?: string;
}
