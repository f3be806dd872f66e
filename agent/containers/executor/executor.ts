import type {
  BindRecursion,
  ContainerSpec,
  DeviceMapping,
  MountPropagation,
} from '../../../lib/domain/container-spec.ts';
import type { NetlinkMessage } from '../../../lib/network/netlink-message.ts';

export type ContainerNetwork =
  | { readonly kind: 'host' }
  | { readonly kind: 'none' }
  /** The network of a running container, and its files for host names and DNS unless `hasOwnFiles` is set. */
  | { readonly kind: 'container'; readonly id: string; readonly hasOwnFiles?: boolean }
  | {
      readonly kind: 'link';
      /** Sent in the node's namespace once the container's namespace exists. */
      readonly hostMessages: readonly NetlinkMessage[];
      /** Sent inside the container's namespace afterwards. */
      readonly containerMessages: readonly NetlinkMessage[];
    };

export interface ContainerBind {
  readonly source: string;
  readonly target: string;
  readonly readOnly: boolean;
  readonly propagation: MountPropagation;
  /** Absent = `enabled`. */
  readonly recursive?: BindRecursion;
  /**
   * True for volumes and files that Skep creates. With user namespace remapping, the container sees their on-disk
   * owners unchanged. Other sources belong to the node's users, which are not mapped into the container.
   */
  readonly isManaged?: boolean;
  /** A path below `source` to bind instead; its links cannot lead out of `source`. */
  readonly below?: string;
  /** The SELinux label: this container's own, or one for all containers. Absent = unchanged. */
  readonly relabel?: 'private' | 'shared';
  /** True when a missing source is created as a folder. */
  readonly createMountpoint?: boolean;
}

export interface ContainerTmpfs {
  readonly target: string;
  readonly readOnly: boolean;
  readonly sizeBytes: number | null;
  readonly mode: number;
  /** More options, as in lib/validation/mount.ts: `exec,uid=1000`. */
  readonly options?: string;
}

/** A small file that the node writes and binds into the container: /etc/hosts, /etc/resolv.conf. */
export interface ContainerFile {
  readonly target: string;
  readonly content: string;
}

export type ContainerLog =
  | { readonly kind: 'none' }
  | {
      readonly kind: 'json-file';
      /** Size at which the file is renamed to `<logPath>.1`; null = never. */
      readonly maxBytes: number | null;
      /** Total number of files, including the current one. */
      readonly maxFiles: number;
    };

/** A new namespace, the node's namespace, or the namespace of a running container. */
export type NamespaceChoice =
  { readonly kind: 'own' } | { readonly kind: 'host' } | { readonly kind: 'container'; readonly id: string };

/** A range of user or group IDs in the container and the node's IDs for them. */
export interface IdRange {
  readonly inside: number;
  readonly outside: number;
  readonly count: number;
}

export interface IdMap {
  readonly users: readonly IdRange[];
  readonly groups: readonly IdRange[];
}

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** Options with the same meaning as in a specification. */
type SharedOption =
  | 'apparmorProfile'
  | 'controlGroup'
  | 'groups'
  | 'noNewPrivileges'
  | 'oomScoreAdj'
  | 'openStdin'
  | 'privileged'
  | 'seccompProfile'
  | 'selinux'
  | 'shmSizeBytes'
  | 'sysctls'
  | 'tty'
  | 'ulimits';

/** The complete settings of a container; nothing is looked up in a specification later. */
export interface ContainerRequest
  extends Pick<ContainerSpec, 'readOnlyRoot' | 'init' | 'env'>,
    Partial<Pick<ContainerSpec, SharedOption>> {
  /** Unique on the node; the task ID for a task. Letters, digits, `-`, `_`, `.`. */
  readonly id: string;
  /** Absolute paths of the unpacked layers, lowest first. */
  readonly layers: readonly string[];
  readonly argv: readonly string[];
  readonly workdir: string;
  /** `name|uid[:group|gid]`, looked up in the image's /etc/passwd and /etc/group; empty = root. */
  readonly user: string;
  readonly hostname: string;
  readonly binds: readonly ContainerBind[];
  readonly tmpfs: readonly ContainerTmpfs[];
  readonly files: readonly ContainerFile[];
  /** The complete set of `CAP_…` names. */
  readonly capabilities: readonly string[];
  /** True if no path of /proc and /sys is hidden. */
  readonly showsMaskedPaths?: boolean;
  /** True if no path of /proc is made read-only. */
  readonly hasWritableProc?: boolean;
  readonly network: ContainerNetwork;
  readonly nanoCpus: number | null;
  readonly memoryBytes: number | null;
  readonly pids: number | null;
  /** Path of the json-file log, which the keeper creates. */
  readonly logPath: string;
  /** Absent = one file of unlimited size. */
  readonly log?: ContainerLog;
  /** Absolute path of a writable layer that outlives the container. Absent = removed with the container. */
  readonly writableFolder?: string;
  /** True if `writableFolder` need not survive a crash. Its `work` folder then cannot be mounted a second time. */
  readonly writableIsVolatile?: boolean;
  readonly terminalSize?: TerminalSize;
  /** True if the program's stdin is closed as soon as one attached stream ends its input; absent = it stays open. */
  readonly stdinOnce?: boolean;
  /** True when the program's output is not read until a stream is attached or ten seconds have passed. */
  readonly holdOutput?: boolean;
  /** The soft limit: memory that the kernel lets the container keep when the node runs short. */
  readonly memoryReservationBytes?: number | null;
  readonly devices?: readonly DeviceMapping[];
  /** In the syntax of cgroup v1's devices.allow. */
  readonly deviceRules?: readonly string[];
  /** Absent = a new one. The network namespace is set by `network`. */
  readonly pidNamespace?: NamespaceChoice;
  readonly ipcNamespace?: NamespaceChoice;
  readonly utsNamespace?: NamespaceChoice;
  /** The IDs of the container's user namespace; absent = the node's users. */
  readonly idMap?: IdMap;
  /** `shareable` lets others join the IPC namespace; `none` is `private` without /dev/shm. Absent = `private`. */
  readonly ipcSharing?: 'private' | 'shareable' | 'none';
  /** The parent of the container's group, instead of the executor's: `/web`. It is not removed with the container. */
  readonly cgroupParent?: string;
  /** True if the container's cgroup mount, where it has one, shows all control groups of the node. */
  readonly seesAllGroups?: boolean;
  readonly domainname?: string;
  /** Absent = 022. */
  readonly umask?: number;
  /** Set by the executor: the container whose user namespace is joined. */
  readonly usersOf?: string;
}

export type CgroupLimits = Pick<
  ContainerRequest,
  'nanoCpus' | 'memoryBytes' | 'pids' | 'memoryReservationBytes' | 'controlGroup'
>;

export interface LimitsChange {
  readonly before: CgroupLimits;
  readonly after: CgroupLimits;
}

export interface ContainerExit {
  /** 128 + signal when a signal ended it. */
  readonly exitCode: number;
  readonly signal: number | null;
  /** True when the kernel killed a process of the container for lack of memory. */
  readonly oomKilled: boolean;
  /** True when it was the node that lacked it, while the container was below its own limit. */
  readonly wasNodeFull?: boolean;
  readonly finishedAtMs: number;
}

export interface ContainerState {
  readonly id: string;
  /** In the agent's process namespace. */
  readonly pid: number;
  readonly startedAtMs: number;
  /** Null while it runs. */
  readonly exit: ContainerExit | null;
  readonly paused?: boolean;
}

export interface ExecResult {
  readonly exitCode: number;
  readonly timedOut: boolean;
  /** Start of stdout and stderr together, at most 4 KiB. */
  readonly output: string;
}

export interface OutputPiece {
  /** Always `stdout` with a terminal. */
  readonly stream: 'stdout' | 'stderr';
  readonly data: Uint8Array;
}

/** A connection to the standard streams of a container or of an exec. */
export interface ContainerStream {
  /**
   * The program's output, for one reader. Also ends after `close` or when the keeper exits. A slow reader slows the
   * program down. A reader that blocks other readers for a minute is disconnected with DEADLINE_EXCEEDED.
   */
  readonly output: AsyncIterable<OutputPiece>;
  /** Resolves once more can be written. Rejects with CANCELLED when the other side accepts no more input. */
  write(data: Uint8Array): Promise<void>;
  /** Closes the program's stdin once earlier writes are delivered. The input of a terminal cannot be closed. */
  endInput(): void;
  resize(size: TerminalSize): void;
  /** The program's exit code, once all output was received; null when the stream ended first. */
  readonly ended: Promise<number | null>;
  /** The process ID of an exec, as the keeper sees it; 0 for the streams of a container. */
  readonly pid: number;
  /** Disconnects. An exec loses its terminal or input; a container keeps running. */
  close(): void;
}

/** Settings of every program of a container, including its health checks. */
export type ProcessSettings = Pick<ContainerRequest, 'env' | 'workdir' | 'user'>;

export interface StreamedExec extends ProcessSettings {
  readonly tty: boolean;
  readonly stdin: boolean;
  /** All capabilities and no system call filter. */
  readonly privileged: boolean;
  readonly size?: TerminalSize;
}

/** Runs containers through the keeper: containers outlive the client, and exit codes are kept until `remove`. */
export interface Executor {
  /** Resolves after the exec of the program. Rejects with FAILED_PRECONDITION, with the name of the failed step. */
  start(request: ContainerRequest): Promise<ContainerState>;
  /** Signals the container's first process. Throws NOT_FOUND when it has ended; its exit event follows. */
  signal(id: string, signal: number): Promise<void>;
  kill(id: string): Promise<void>;
  /** Returns all containers that were not removed, running or ended. */
  list(): Promise<readonly ContainerState[]>;
  /** Removes an ended container with its mounts, cgroups and folders. Idempotent. */
  remove(id: string): Promise<void>;
  /** Runs a program inside a running container (health checks) and kills it after `timeoutMs`. */
  exec(
    id: string,
    argv: readonly string[],
    options: ProcessSettings & { readonly timeoutMs: number },
  ): Promise<ExecResult>;
  /** Opens the standard streams of a running container. NOT_FOUND when it is not running. */
  attach(
    id: string,
    options: { readonly stdin: boolean; readonly output: boolean },
  ): Promise<ContainerStream>;
  /**
   * Runs a program inside a running container and returns its stream. Throws NOT_FOUND if the container is not running.
   * Throws FAILED_PRECONDITION if it is paused or the program cannot run; in the latter case, `exitCodeOfError` returns
   * 127 or 126.
   */
  execStream(id: string, argv: readonly string[], options: StreamedExec): Promise<ContainerStream>;
  /** Pauses or resumes every process of the container. NOT_FOUND when it is not running. */
  pause(id: string): Promise<void>;
  unpause(id: string): Promise<void>;
  /** Changes the limits of a running container. Throws NOT_FOUND, or FAILED_PRECONDITION with nothing changed. */
  limit(id: string, change: LimitsChange): Promise<void>;
  /** Replaces mounted files atomically; programs keep files that they have open. Throws NOT_FOUND. */
  replaceFiles(id: string, files: readonly ContainerBind[]): Promise<void>;
  /**
   * Sends netlink messages in the network namespace of the node or of a running container, with one answer for each.
   * In a container, the keeper inserts a descriptor of the node's namespace at each `namespaceOffset`. Throws NOT_FOUND
   * if the container is not running, FAILED_PRECONDITION or INTERNAL if it has no network of its own.
   */
  netlink(messages: readonly NetlinkMessage[], containerId?: string): Promise<readonly NetlinkAnswer[]>;
  onExit(listener: (state: ContainerState) => void): () => void;
}

export interface NetlinkAnswer {
  /** 0, or the positive errno from the kernel. */
  readonly errno: number;
  /** The messages of a dump, each with its netlink header. */
  readonly messages: readonly Uint8Array[];
}
