// The messages between the page and a manager: JSON texts over one WebSocket. The manager starts with `hello` and
// `all`, then sends changes, and answers calls. A page that reads too slowly gets `all` again, which replaces its
// state.

import type { Problem, Right } from '../lib/domain/objects.ts';

export const LIVE_PATH = '/live';
/** `POST` ends the session. */
export const LOGOUT_PATH = '/logout';

/**
 * The close code of the WebSocket when the session has ended. After any other code the page reconnects. Browsers do not
 * tell the page why a WebSocket could not be opened, but `GET /` answers with 401 when there is no session.
 */
export const SESSION_ENDED = 4401;

/** Whether a link only reads, or has all rights. */
export type Role = 'viewer' | 'operator';

export interface NodeRow {
  readonly id: string;
  readonly name: string;
  readonly role: 'manager' | 'worker';
  readonly isLeader: boolean;
  /** True for a manager that the others can reach. */
  readonly isReachable: boolean;
  readonly availability: 'active' | 'pause' | 'drain';
  readonly state: 'unknown' | 'down' | 'ready' | 'disconnected';
  /** Why the node is not ready; otherwise empty. */
  readonly message: string;
  readonly downSinceMs?: number;
  readonly address: string;
  /** The node's stage, and the nodes to which it has no encrypted connection; absent = it does not encrypt. */
  readonly encryption?: { readonly stage: string; readonly unreachedNodeIds: readonly string[] };
  readonly version: string;
  readonly platform: string;
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly labels: Readonly<Record<string, string>>;
}

/** Why a service does not run the version that was last deployed, or why that deploy is incomplete. */
export type Setback = 'before-failed' | 'after-failed' | 'paused' | 'withdrawn' | 'failed' | 'kept-back';

export interface ServiceRow {
  readonly id: string;
  /** The version of the stored service. Update calls must pass this version. */
  readonly version: number;
  readonly name: string;
  /** Empty without a stack. */
  readonly stack: string;
  readonly mode: 'replicated' | 'global' | 'replicated-job' | 'global-job';
  readonly image: string;
  readonly running: number;
  readonly desired: number;
  /** The number of running tasks that an update still has to replace; absent = none. */
  readonly outdated?: number;
  /** The `version` and the image of those tasks; absent = none. */
  readonly outdatedVersions?: readonly { readonly version: number; readonly image: string }[];
  readonly setback?: Setback;
  /** Set for a paused update that has no version to return to. */
  readonly isFirstVersion?: true;
  /** Set while the command before the deploy has not ended. */
  readonly awaitsCommand?: true;
  /** Only while a new version runs beside the old one. `share` is its percentage of the traffic. */
  readonly release?: { readonly kind: 'canary' | 'blue-green'; readonly share: number };
  /** Only with autoscaling. */
  readonly autoscale?: { readonly minReplicas: number; readonly maxReplicas: number };
  /** The replicas that have succeeded and do not run again; absent = none. */
  readonly completed?: number;
  /** As `service ls` shows them: `*:80->8080/tcp`. */
  readonly ports: readonly string[];
  /** Addresses for browsers: `https://shop.example.com/api`. */
  readonly domains: readonly string[];
  /** IDs of the service's networks. */
  readonly networks: readonly string[];
  /** IDs of its secrets and configs. */
  readonly files: readonly string[];
  /** Names of its volumes. */
  readonly volumes: readonly string[];
  /** Why the service has its number of replicas, and since when; only with autoscaling. */
  readonly scaling?: { readonly text: string; readonly changedAtMs: number };
  readonly update?: { readonly state: string; readonly message: string; readonly startedAtMs: number };
  /** Only for services that run at certain times. */
  readonly schedule?: {
    /** The schedule as text, with the time zone unless it is UTC. */
    readonly times: string;
    /** Absent while suspended. */
    readonly nextAtMs?: number;
    readonly isSuspended: boolean;
    /** The result of the last run: `failed (3)`; empty before the first one. */
    readonly last: string;
    /** Set if the last run that has ended has failed. */
    readonly hasFailed?: true;
  };
}

export interface TaskRow {
  readonly id: string;
  readonly serviceId: string;
  /** 0 for a global service. */
  readonly slot: number;
  /** Empty without a node. */
  readonly nodeId: string;
  /** In upper case, as in the store. */
  readonly state: string;
  readonly desiredState: string;
  readonly sinceMs: number;
  /** The `specVersion` of the task. */
  readonly version: number;
  readonly image: string;
  /** Why the task failed or what it waits for; otherwise empty. */
  readonly message: string;
  readonly health?: 'starting' | 'healthy' | 'failing' | 'unhealthy';
}

export interface NetworkRow {
  readonly id: string;
  readonly name: string;
  readonly driver: string;
  readonly stack: string;
  readonly subnets: readonly string[];
  readonly problem: string;
}

/** A secret or config without its content. */
export interface FileRow {
  readonly id: string;
  readonly kind: 'secret' | 'config';
  readonly name: string;
  readonly stack: string;
  readonly createdAtMs: number;
  readonly updatedAtMs: number;
  /** The number of the current version. */
  readonly number: number;
}

export interface ProblemRow {
  readonly problem: Problem;
  /** Absent = no silence covers it. */
  readonly silencedUntilMs?: number;
}

/** The tables that the manager keeps up to date on the page. */
export interface Tables {
  readonly nodes: readonly NodeRow[];
  readonly services: readonly ServiceRow[];
  readonly tasks: readonly TaskRow[];
  readonly networks: readonly NetworkRow[];
  readonly files: readonly FileRow[];
}

export type TableName = keyof Tables;

export type ServerMessage =
  | {
      readonly kind: 'hello';
      /** The page uses them to choose its buttons. When they change, the manager closes the connection. */
      readonly rights: readonly Right[];
      readonly user: string;
      /** Absent after a link or a sign-on. */
      readonly hasPassword?: true;
      readonly cluster: string;
      /** The ID of the manager that answers. */
      readonly nodeId: string;
      readonly version: string;
      readonly nowMs: number;
    }
  | { readonly kind: 'all'; readonly tables: Tables }
  | {
      readonly kind: 'changes';
      /** New and changed rows. */
      readonly put: Partial<Tables>;
      /** The IDs of removed rows. */
      readonly gone: Partial<Readonly<Record<TableName, readonly string[]>>>;
    }
  /** The list of `skep alert ls`, whenever it changes. Absent = the manager cannot tell it now. */
  | { readonly kind: 'problems'; readonly problems?: readonly ProblemRow[] }
  | { readonly kind: 'answer'; readonly call: number; readonly value: unknown }
  /** One message of a stream, which ends with `end` or `refused`. */
  | { readonly kind: 'item'; readonly call: number; readonly value: unknown }
  | { readonly kind: 'end'; readonly call: number }
  | {
      readonly kind: 'refused';
      readonly call: number;
      /** One of the error codes in docs/reference/errors.md. */
      readonly code: string;
      readonly message: string;
      readonly help: string;
      /** The name of the object of a stack that was refused. */
      readonly subject?: string;
    };

/**
 * `method` has `on_page` in its rule. Requests and answers are the method's messages in proto/ as JSON, with bytes in base64.
 * Missing fields have their defaults, and unknown fields are refused. For a bidirectional stream, `request` is the
 * first message.
 */
export type ClientMessage =
  | { readonly kind: 'call'; readonly call: number; readonly method: string; readonly request: unknown }
  /** Another message of a bidirectional stream, such as the input of a terminal. */
  | { readonly kind: 'say'; readonly call: number; readonly value: unknown }
  | { readonly kind: 'cancel'; readonly call: number };
