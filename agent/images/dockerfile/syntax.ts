import type { HealthCheck } from '../../../lib/domain/container-spec.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { Position } from './build-plan.ts';

/** A word as written in the file, with variables and quotes. */
export interface Word {
  readonly text: string;
  readonly position: Position;
}

export interface Pair {
  readonly name: Word;
  readonly value: Word;
}

/** `ARG name[=default]`. */
export interface ArgumentDeclaration {
  readonly name: Word;
  readonly value: Word | null;
}

/** A shell command (a single text), or a program with its arguments. */
export type Command =
  | { readonly kind: 'shell'; readonly line: string }
  | { readonly kind: 'exec'; readonly argv: readonly string[] };

export interface HereDocument {
  /** The end marker without quotes. */
  readonly name: string;
  readonly content: string;
  /** True to expand variables, because the end marker had no quotes. */
  readonly expands: boolean;
  readonly position: Position;
}

/** A `--mount` with the valid options of its type. */
export interface MountFlag {
  readonly type: 'cache' | 'bind' | 'tmpfs' | 'secret';
  readonly options: Readonly<Record<string, Word>>;
  readonly position: Position;
}

export interface RunInstruction {
  readonly kind: 'run';
  readonly command: Command;
  readonly mounts: readonly MountFlag[];
  /** Null = as for the whole build. */
  readonly network: 'default' | 'none' | 'host' | null;
  /** The position of `--security=insecure`; null = not set. */
  readonly insecure: Position | null;
  readonly documents: readonly HereDocument[];
}

export interface CopyInstruction {
  readonly kind: 'copy';
  readonly name: 'ADD' | 'COPY';
  readonly sources: readonly Word[];
  readonly documents: readonly HereDocument[];
  readonly destination: Word;
  /** Name or number of a stage, or an image; null = the context. */
  readonly from: Word | null;
  readonly owner: Word | null;
  readonly mode: Word | null;
  readonly exclude: readonly Word[];
  readonly keepsParents: boolean;
  readonly checksum: Word | null;
  readonly keepsGitFolder: boolean;
  /** The value of `--unpack`; null = not set. */
  readonly unpacks: boolean | null;
}

export type InstructionBody =
  | RunInstruction
  | CopyInstruction
  | { readonly kind: 'arg'; readonly declarations: readonly ArgumentDeclaration[] }
  | { readonly kind: 'env' | 'label'; readonly pairs: readonly Pair[] }
  | { readonly kind: 'cmd' | 'entrypoint'; readonly command: Command }
  | { readonly kind: 'expose' | 'volume'; readonly words: readonly Word[] }
  | { readonly kind: 'workdir' | 'user' | 'stopsignal'; readonly word: Word }
  | { readonly kind: 'shell'; readonly argv: readonly string[] }
  | { readonly kind: 'healthcheck'; readonly health: HealthCheck }
  | { readonly kind: 'maintainer'; readonly author: string }
  | { readonly kind: 'onbuild'; readonly trigger: Instruction };

export interface Instruction {
  readonly body: InstructionBody;
  readonly position: Position;
  /** The instruction on one line, with its name in capitals, followed by here-documents. */
  readonly text: string;
}

export interface Stage {
  readonly index: number;
  /** Lower case; empty = none. */
  readonly name: string;
  /** The argument of FROM before expansion. */
  readonly base: Word;
  /** Null = the target platform. */
  readonly platform: Word | null;
  readonly instructions: readonly Instruction[];
  readonly position: Position;
}

export interface Dockerfile {
  /** The file name that error messages show. */
  readonly name: string;
  /** From `# escape=`: a backslash or a backtick. */
  readonly escape: string;
  /** ARG before the first FROM. */
  readonly globals: readonly ArgumentDeclaration[];
  readonly stages: readonly Stage[];
  /** Sentences for the user with file, line and column. */
  readonly warnings: readonly string[];
}

const MAX_SHOWN = 80;

/** Formats `Dockerfile:12:5`. */
export function formatPosition(file: string, position: Position): string {
  return `${file}:${position.line}:${position.column}`;
}

export function problem(file: string, position: Position, message: string): SkepError {
  return new SkepError('INVALID_ARGUMENT', `${formatPosition(file, position)}: ${message}`);
}

export function tooLarge(file: string, position: Position, message: string): SkepError {
  return new SkepError('RESOURCE_EXHAUSTED', `${formatPosition(file, position)}: ${message}`);
}

export function quoted(text: string): string {
  return JSON.stringify(text.length > MAX_SHOWN ? `${text.slice(0, MAX_SHOWN)}…` : text);
}

export interface PlanOptions {
  readonly buildArgs: Readonly<Record<string, string>>;
  /** Name or number of a stage; empty = the last. */
  readonly target: string;
  /** The platform to build for, such as `linux/amd64`. */
  readonly platform: string;
  /** The platform of the node that runs the build. */
  readonly hostPlatform: string;
  /** The entitlements granted with `--allow`. */
  readonly allow?: readonly string[];
  /** What replaces the stages and images of these names: an image, or a folder of the client if empty. */
  readonly namedContexts?: Readonly<Record<string, string>>;
}

export interface StageOptions extends PlanOptions {
  /** For RUN without `--network`. */
  readonly network: 'default' | 'none' | 'host';
}

/** An inherited build argument; null = without a value. */
export interface StageArgument {
  readonly name: string;
  readonly value: string | null;
}

/** In characters; far more than the longest known Dockerfiles, which have a few tens of thousands. */
export const MAX_DOCKERFILE_LENGTH = 1 << 20;
/** In characters, with continued lines but without here-documents. */
export const MAX_INSTRUCTION_LENGTH = 65_536;
export const MAX_INSTRUCTIONS = 2_000;
export const MAX_STAGES = 200;
/** The maximum number of here-documents per instruction, and the maximum length of each in characters. */
export const MAX_DOCUMENTS = 32;
export const MAX_DOCUMENT_LENGTH = 256 << 10;
/** Nesting as in `${a:-${b:-…}}`. */
export const MAX_EXPANSION_DEPTH = 16;
/** In characters after expansion: Linux's limit for a variable. */
export const MAX_VALUE_LENGTH = 131_072;
/** In characters per stage, so that `ENV A=$A$A` cannot grow without end. */
export const MAX_ENVIRONMENT_LENGTH = 1 << 20;
/** Per stage: more would slow down the planning of every step. */
export const MAX_VARIABLES = 1_000;
export const MAX_ARGUMENTS = 500;
export const MAX_LABELS = 1_000;
/** In characters for all expansions of a stage. */
export const MAX_EXPANDED_LENGTH = 16 << 20;
/** Comparisons per stage for `${a%pattern}` and similar expansions. */
export const MAX_PATTERN_STEPS = 20_000_000;
/** Per file; further warnings are omitted. */
export const MAX_WARNINGS = 100;
