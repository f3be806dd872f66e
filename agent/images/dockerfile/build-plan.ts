import type { ImageConfig } from '../store/image-store.ts';
import type { ModeChange } from './mode-change.ts';
import type { RemoteSource } from './remote-source.ts';

/** Line and column in the Dockerfile, counted from 1. */
export interface Position {
  readonly line: number;
  readonly column: number;
}

export type FileSource =
  /** Only a named context has a name. */
  | { readonly kind: 'context'; readonly name?: string }
  | { readonly kind: 'stage'; readonly index: number }
  | { readonly kind: 'image'; readonly reference: string };

export type StageBase =
  | { readonly kind: 'scratch' }
  | { readonly kind: 'stage'; readonly index: number }
  | { readonly kind: 'image'; readonly reference: string; readonly platform: string };

/** A stage with its FROM expanded. The other instructions can be expanded only once the base image is known. */
export interface StagePlan {
  readonly index: number;
  /** Lower case; empty = none. */
  readonly name: string;
  readonly base: StageBase;
  /** The stages that this stage needs, including its base. */
  readonly dependsOn: readonly number[];
  readonly position: Position;
}

/** The stages that the target needs, in the order of the file. */
export interface BuildPlan {
  readonly stages: readonly StagePlan[];
  readonly target: number;
  readonly warnings: readonly string[];
}

export type RunMount =
  | {
      readonly kind: 'cache';
      readonly id: string;
      readonly target: string;
      readonly readOnly: boolean;
      readonly sharing: 'shared' | 'private' | 'locked';
      readonly from: FileSource | null;
      readonly source: string;
      readonly mode: number;
      readonly uid: number;
      readonly gid: number;
    }
  | {
      readonly kind: 'bind';
      readonly target: string;
      readonly from: FileSource;
      readonly source: string;
      /** When false, the step can write, but its changes are discarded afterwards. */
      readonly readOnly: boolean;
    }
  | { readonly kind: 'tmpfs'; readonly target: string; readonly sizeBytes: number | null }
  | {
      readonly kind: 'secret';
      readonly id: string;
      /** The path of the secret's file; empty = the secret is only in the environment. */
      readonly target: string;
      /** The environment variable that receives the secret; empty = none. */
      readonly environment: string;
      readonly required: boolean;
      readonly mode: number;
      readonly uid: number;
      readonly gid: number;
    };

/** A here-document of the Dockerfile. */
export interface InlineFile {
  readonly name: string;
  readonly content: string;
}

export type BuildAction =
  | {
      readonly kind: 'run';
      /** Includes the shell when the instruction has the shell form. */
      readonly argv: readonly string[];
      /** `NAME=value` lines: the image's variables first, then the build arguments. */
      readonly env: readonly string[];
      readonly workdir: string;
      readonly user: string;
      readonly mounts: readonly RunMount[];
      readonly network: 'default' | 'none' | 'host';
      /** True for `--security=insecure`, which runs the step in a privileged container. */
      readonly isPrivileged: boolean;
      /** The script that `argv` runs, for a here-document that starts with `#!`. */
      readonly script: InlineFile | null;
    }
  | {
      readonly kind: 'copy';
      readonly name: 'ADD' | 'COPY';
      readonly unpacks: boolean;
      readonly from: FileSource;
      /** Patterns relative to the root of the source. */
      readonly sources: readonly string[];
      readonly remotes: readonly RemoteSource[];
      readonly inline: readonly InlineFile[];
      /** Absolute; ends with `/` when it must be a folder. */
      readonly destination: string;
      /** `user[:group]`, names or numbers; empty = root. */
      readonly owner: string;
      /** Null = as in the source, with `modeChange` applied. */
      readonly mode: number | null;
      /** A change of the source's modes, such as `--chmod=+x`. */
      readonly modeChange?: ModeChange;
      readonly exclude: readonly string[];
      /** True to keep the folders of the source's path (`--parents`). */
      readonly keepsParents: boolean;
    }
  /** WORKDIR creates a missing folder. */
  | { readonly kind: 'folder'; readonly path: string; readonly user: string }
  | { readonly kind: 'config' };

export interface BuildOperation {
  readonly action: BuildAction;
  readonly config: ImageConfig;
  /** For users and the image's history: `RUN make`. */
  readonly text: string;
  readonly position: Position;
}
