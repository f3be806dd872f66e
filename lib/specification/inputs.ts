/** Network IDs by name; a stored service refers to networks by ID. */
export type NetworkIds = Readonly<Record<string, string>>;

/** Data from outside that the user's values may refer to, read before parsing. */
export interface Inputs {
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Contents of the files given by `--env-file`, `--label-file` and `--security-opt seccomp=`, by name. */
  readonly files: Readonly<Record<string, string>>;
  /** Resolves a path against the user's current directory. If absent, paths are left unchanged. */
  readonly resolvePath?: (path: string) => string;
  readonly networkIds?: NetworkIds;
  /** Hashes a password in crypt(5) format, with `owner` in the salt. If absent, only hashed passwords are accepted. */
  readonly hashPassword?: (owner: string, password: string) => string;
  /** Warns the user about an option without effect. */
  readonly warn?: (sentence: string) => void;
}
