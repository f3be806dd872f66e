/** A parser of untrusted input. */
export interface FuzzTarget {
  /** The name for the command line and for the folder in the corpus. */
  readonly name: string;
  /** Valid inputs, in addition to the corpus. */
  readonly seeds: readonly Uint8Array[];
  /** Words of the syntax, which random changes would hardly produce. */
  readonly words: readonly string[];
  /** Corrects checksums in an input after a change. */
  readonly repair?: (input: Uint8Array) => Uint8Array;
  /**
   * Parses the input, and returns a short description of the result, without names from the input. An input with a new result
   * is changed further. Throws if the result is forbidden.
   */
  run(input: Uint8Array): string | Promise<string>;
  /** Ends what the runs have started. */
  close?(): Promise<void>;
}
