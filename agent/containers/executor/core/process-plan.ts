import { ULIMIT_RESOURCES } from '../../../../lib/containers/ulimit.ts';
import type { Ulimit } from '../../../../lib/domain/container-spec.ts';
import { SkepError } from '../../../../lib/errors.ts';
import type { ContainerRequest, TerminalSize } from '../executor.ts';
import type { Step } from '../protocol.ts';
import { utf8 } from './field-writer.ts';
import { TERMINAL_CONSOLE, WRITE_OPTIONAL } from './step-flags.ts';

/** Settings that apply to every process of a container: its main program and each exec. */
export interface ProcessOptions {
  /** Additional groups: names inside the image, or numbers. */
  readonly groups: readonly string[];
  readonly ulimits: readonly Ulimit[];
  /** -1000 to 1000. */
  readonly oomScoreAdj: number;
  readonly umask: number;
}

/** The default of Docker and runc. */
export const DEFAULT_UMASK = 0o022;

const RLIMIT_BYTES = 16;

/** Plans a setrlimit call. It must run before capabilities are dropped: raising a limit may need CAP_SYS_RESOURCE. */
export function planLimit(name: string, resource: number, soft: bigint, hard: bigint): Step {
  const bytes = new Uint8Array(RLIMIT_BYTES);
  const view = new DataView(bytes.buffer);
  // -1 means unlimited: all bits set, like the kernel's RLIM_INFINITY.
  view.setBigInt64(0, soft, true);
  view.setBigInt64(8, hard, true);
  return { kind: 'rlimit', name: `set ${name}`, number: BigInt(resource), bytes };
}

/** Throws INVALID_ARGUMENT for an unknown ulimit. */
export function planUlimits(ulimits: readonly Ulimit[]): Step[] {
  return ulimits.map(({ name, soft, hard }): Step => {
    const resource = ULIMIT_RESOURCES.get(name);
    if (resource === undefined) throw new SkepError('INVALID_ARGUMENT', `unknown ulimit "${name}"`);
    return planLimit(`ulimit ${name}`, resource, BigInt(soft), BigInt(hard));
  });
}

/**
 * Sets the OOM score. This step must run before the process enters the container, while /proc is still the node's. Even
 * the default of 0 is written, because the process inherits the keeper's score, which may be different.
 */
export function planOomScore(oomScoreAdj: number, isOptional = oomScoreAdj === 0): Step {
  return {
    kind: 'write',
    name: `set oom_score_adj ${oomScoreAdj}`,
    path: '/proc/self/oom_score_adj',
    bytes: utf8(String(oomScoreAdj)),
    ...(isOptional ? { flags: WRITE_OPTIONAL } : {}),
  };
}

/** Sets sysctls in the container's namespaces. These steps run after its network links have been created. */
export function planSysctls(sysctls: Readonly<Record<string, string>>): Step[] {
  return Object.entries(sysctls).map(([name, value]) => ({
    kind: 'sysctl',
    name: `set sysctl ${name}`,
    path: name.replaceAll('.', '/'),
    bytes: utf8(value),
  }));
}

export function planHostname(hostname: string): Step[] {
  return hostname === '' ? [] : [{ kind: 'hostname', name: `set hostname ${hostname}`, text: hostname }];
}

const MAX_CELLS = 65_535;
const DEFAULT_SIZE: TerminalSize = { columns: 0, rows: 0 };

/** Limits a terminal size to the kernel's 16-bit numbers. */
export function clampSize(size: TerminalSize): TerminalSize {
  const clamp = (cells: number): number => Math.min(MAX_CELLS, Math.max(0, Math.trunc(cells) || 0));
  return { columns: clamp(size.columns), rows: clamp(size.rows) };
}

/** Creates a terminal in the root's devpts for the standard streams. `onConsole` also binds it to /dev/console. */
export function planTerminal(size: TerminalSize | undefined, onConsole: boolean): Step {
  const { columns, rows } = clampSize(size ?? DEFAULT_SIZE);
  return {
    kind: 'terminal',
    name: 'make a terminal',
    number: BigInt(columns) | (BigInt(rows) << 16n),
    flags: onConsole ? TERMINAL_CONSOLE : 0n,
  };
}

/** Plans the terminal of a container that asks for one; the devices must exist already. */
export function planConsole(request: Pick<ContainerRequest, 'tty' | 'terminalSize'>): Step[] {
  return request.tty === true ? [planTerminal(request.terminalSize, true)] : [];
}

/** Connects standard input to the container's /dev/null, unless `isOpen` says that it is a pipe or a terminal. */
export function planStandardInput(isOpen: boolean): Step[] {
  return isOpen ? [] : [{ kind: 'stdinNull', name: 'open /dev/null' }];
}
