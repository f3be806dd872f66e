/** Debian's client, in addition to the one in the PATH. */
export type OlderClient = 'docker 20.10';

/** Additional properties of a line. */
export interface LineNotes {
  /** The exit code, if it is not 0. */
  readonly code?: number;
  /** Skep does not support the subcommand, and the output suggests an alternative. */
  readonly instead?: true;
  /** The client whose version has no such subcommand or flag. */
  readonly unsupportedBy?: OlderClient;
}

/** A shell command on a host, and its output. It can use the results of earlier lines. */
export type Line = readonly [host: 'h1' | 'h2', line: string, output: RegExp, notes?: LineNotes];

/** Restarts the daemon of a host. */
export interface Restart {
  readonly restart: 'h2';
}
