/** Network IDs by name; a stored service refers to networks by ID. */
export type NetworkIds = Readonly<Record<string, string>>;

/** Data from outside that the user's values may refer to, read before parsing. */
export interface Inputs {
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Contents of the files given by `--env-file`, `--label-file` and `--security-opt seccomp=`, by name. */
  readonly files: Readonly<Record<string, string>>;
  /** Makes a path relative to the user's current directory absolute; absent = unchanged. */
  readonly resolvePath?: (path: string) => string;
  readonly networkIds?: NetworkIds;
  /** Returns a hash of crypt(5); `owner` is part of its salt. Absent = only hashes are accepted. */
  readonly hashPassword?: (owner: string, password: string) => string;
  /** Warns the user about an option without effect. */
  readonly warn?: (sentence: string) => void;
}
