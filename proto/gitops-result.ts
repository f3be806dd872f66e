import type { ErrorFields } from '../lib/errors.ts';

/** What `skep gitops compare` and `skep gitops deploy` print as JSON for the leader, also when they fail. */
export interface GitopsResult {
  /** Empty after a success. */
  readonly errors: readonly ErrorFields[];
  readonly warnings: readonly string[];
}

/** The further fields of a successful `skep gitops compare`. */
export interface ComparedStack {
  /** The absolute path of the stack file. */
  readonly file: string;
  readonly fingerprint: string;
  readonly serviceCount: number;
  /** The services that may run an image which a deploy builds: all of them, or none. */
  readonly builtServices: readonly string[];
  readonly differences: string;
  readonly orphans: readonly string[];
}
