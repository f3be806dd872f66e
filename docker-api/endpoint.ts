import type { ErrorCode } from '../lib/errors.ts';
import type { TerminalSize } from '../proto/messages.ts';
import type { Call } from '../proto/method.ts';
import type { GuardedNode } from '../proto/node-services.ts';
import type { OpenBuilds } from './buildkit/open-builds.ts';
import type { Fields } from './json/fields.ts';
import type { Query } from './query.ts';
import type { ExecTable } from './server/exec-table.ts';
import type { WaitingClients } from './server/waiting-clients.ts';

/** The node as the endpoints see it. Calls stay in the process and are not serialized. */
export interface NodeCalls extends GuardedNode {
  /** State for operations that clients split into several requests. */
  readonly sessions: Sessions;
}

export interface Sessions {
  readonly execs: ExecTable;
  readonly waitingClients: WaitingClients;
  readonly firstSizes: InitialTerminalSizes;
  readonly builds: BuildTable;
  readonly buildx: OpenBuilds;
}

export interface DockerRequest {
  /** The minor version of the client's API: 47. */
  readonly version: number;
  /** Decoded values for the names in braces in the path. */
  readonly parameters: Readonly<Record<string, string>>;
  readonly query: Query;
  header(name: string): string | undefined;
  /** Returns the JSON body; empty means {}. Throws INVALID_ARGUMENT, RESOURCE_EXHAUSTED. */
  body(): Promise<Fields>;
  /** The raw body, for archives. */
  readonly input: AsyncIterable<Uint8Array>;
  /** The same for all requests of one connection. */
  readonly connection: object;
  /** Options for every call made for the request. */
  readonly call: Call;
}

export type Headers = Readonly<Record<string, string>>;

export type Answer =
  /** The default status is 200. */
  | { readonly kind: 'json'; readonly value: unknown; readonly status?: number; readonly headers?: Headers }
  | { readonly kind: 'text'; readonly text: string; readonly headers?: Headers }
  | { readonly kind: 'empty'; readonly status: number; readonly headers?: Headers }
  /** A stream. `head` says when the HTTP headers are sent. Only an error before then sets the HTTP status. */
  | {
      readonly kind: 'stream';
      readonly contentType: string;
      readonly parts: AsyncIterable<Uint8Array>;
      readonly head?: 'at once' | 'with the first part';
      readonly headers?: Headers;
    }
  /** A raw connection whose `input` is the client's data. */
  | {
      readonly kind: 'connection';
      readonly contentType: string;
      /** The protocol for clients that requested an upgrade: h2c, websocket; absent = tcp. */
      readonly protocol?: string;
      readonly talk: (input: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
    };

/** Answers a request by translating it into calls to the node, whose handlers decide what is allowed. */
export type Endpoint = (request: DockerRequest, node: NodeCalls) => Promise<Answer>;

export interface Route {
  readonly method: 'GET' | 'HEAD' | 'POST' | 'PUT' | 'DELETE';
  /** `/containers/{id}/json`; `{name...}` may contain slashes. */
  readonly path: string;
  readonly answer: Endpoint;
  /** Unsupported parts of Docker's endpoint; absent = none. */
  readonly missing?: string;
  /** Overrides the default HTTP status (see refusal-text.ts) of these error codes. */
  readonly statuses?: Readonly<Partial<Record<ErrorCode, number>>>;
}

/** A Docker endpoint that Skep does not support. Requests for it get status 501. */
export interface MissingRoute {
  readonly method: Route['method'];
  readonly path: string;
  /** What to use instead. Shown at the end of the error message; written without a full stop. */
  readonly instead: string;
}

/** The running builds, keyed by the build ID that the client chose. */
type BuildTable = ReturnType<typeof createBuildTable>;

/** Docker clients cancel a build with a separate request, so running builds are tracked. */
export function createBuildTable() {
  const builds = new Set<{ readonly name: string; readonly cancelled: AbortController }>();
  return {
    /** Returns a signal that aborts with the caller or when the build is canceled; `done` removes the build. */
    add: (name: string, caller: AbortSignal): { readonly signal: AbortSignal; done(): void } => {
      const build = { name, cancelled: new AbortController() };
      if (name !== '') builds.add(build);
      return {
        signal: AbortSignal.any([caller, build.cancelled.signal]),
        done: () => void builds.delete(build),
      };
    },
    cancel: (name: string) => {
      for (const build of builds) if (build.name === name) build.cancelled.abort();
    },
  };
}

/** The maximum number of stored terminal sizes. The oldest is evicted first. */
const MAX_SIZES = 4_096;

/** Holds the terminal size from the request that created a container until the first client attaches. */
type InitialTerminalSizes = ReturnType<typeof createInitialTerminalSizes>;

export function createInitialTerminalSizes() {
  const sizes = new Map<string, TerminalSize>();
  return {
    add: (containerId: string, size: TerminalSize) => {
      const [oldest] = sizes.keys();
      if (sizes.size >= MAX_SIZES && oldest !== undefined) sizes.delete(oldest);
      sizes.set(containerId, size);
    },
    /** Removes and returns the size; undefined if none is stored. */
    take: (containerId: string): TerminalSize | undefined => {
      const size = sizes.get(containerId);
      sizes.delete(containerId);
      return size;
    },
  };
}
