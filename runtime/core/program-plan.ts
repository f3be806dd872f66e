import { capabilityMask } from '../../agent/containers/executor/core/capabilities.ts';
import { planConfinement } from '../../agent/containers/executor/core/container-plan.ts';
import { DEFAULT_UMASK, planLimit } from '../../agent/containers/executor/core/process-plan.ts';
import {
  AWAIT_GATE,
  EXEC_OUTLIVES_KEEPER,
  USER_EXACT_GROUPS,
} from '../../agent/containers/executor/core/step-flags.ts';
import type { Step } from '../../agent/containers/executor/protocol.ts';
import type { BundleCapabilities, BundleProcess } from './process-reader.ts';

/** The size of the effective, inheritable and ambient capability sets, at 64 bits each. */
const SETS_BYTES = 24;
/** RLIMIT_NOFILE of asm-generic/resource.h. */
const OPEN_FILES = 7;

export function planRlimits({ rlimits }: BundleProcess): Step[] {
  return rlimits.map(({ type, resource, soft, hard }) => planLimit(type, resource, soft, hard));
}

/** Like runc, omits ambient capabilities that the kernel would reject: each must also be permitted and inheritable. */
function ambientOf({ ambient, inheritable, permitted }: BundleCapabilities): readonly string[] {
  return ambient.filter((name) => inheritable.includes(name) && permitted.includes(name));
}

/**
 * Restores the caller's open file limit unless the bundle sets one. Node.js raises the soft limit to the hard limit,
 * which slows down old programs that close every possible descriptor. `limits` is the text of /proc/self/limits.
 */
export function withOpenFiles(program: BundleProcess, soft: number | null, limits: string): BundleProcess {
  const [, hard] = /^Max open files\s+\d+\s+(\d+)/m.exec(limits) ?? [];
  if (soft === null || hard === undefined) return program;
  if (program.rlimits.some(({ resource }) => resource === OPEN_FILES)) return program;
  const limit = { type: 'RLIMIT_NOFILE', resource: OPEN_FILES, soft: BigInt(soft), hard: BigInt(hard) };
  return { ...program, rlimits: [...program.rlimits, limit] };
}

function planCapabilities(sets: BundleCapabilities): Step {
  const bytes = new DataView(new ArrayBuffer(SETS_BYTES));
  bytes.setBigUint64(0, capabilityMask(sets.effective), true);
  bytes.setBigUint64(8, capabilityMask(sets.inheritable), true);
  bytes.setBigUint64(16, capabilityMask(ambientOf(sets)), true);
  return {
    kind: 'capabilities',
    name: 'set capabilities',
    flags: capabilityMask(sets.permitted),
    bytes: new Uint8Array(bytes.buffer),
  };
}

function planUser({ userId, groupId, groups }: BundleProcess): Step {
  return {
    kind: 'user',
    name: `become user ${userId}`,
    text: `${userId}:${groupId}`,
    // Use the groups as given, because Docker's list already includes the primary group.
    flags: USER_EXACT_GROUPS,
    ...(groups.length === 0 ? {} : { argv: groups.map(String) }),
  };
}

/** Plans the step in which a created container checks that its program can run and then waits for `start`. */
function planGate(program: BundleProcess): Step {
  return {
    kind: 'awaitStart',
    name: `exec ${program.argv[0] ?? ''}`,
    flags: AWAIT_GATE,
    argv: program.argv.slice(0, 1),
    env: program.env.filter((variable) => variable.startsWith('PATH=')),
  };
}

/**
 * Like `planConfinement`, but the change of user always keeps all capabilities: a process can only set inheritable and
 * ambient capabilities that it still has.
 */
function planKeepingCapabilities(
  program: BundleProcess,
  filter: Uint8Array | null,
): ReturnType<typeof planConfinement> {
  const keepRights: Step = { kind: 'keepRights', name: 'keep rights for the capability sets' };
  const confinement = planConfinement(filter, program.noNewPrivileges);
  if (program.noNewPrivileges || filter === null) return { ...confinement, beforeUser: [keepRights] };
  const loadFilter: Step = { kind: 'filterSyscalls', name: 'load the system call filter', bytes: filter };
  return { beforeUser: [keepRights], afterUser: [loadFilter], last: [] };
}

/** Plans the steps that drop privileges and execute the program. If `gated`, the program waits for `start`. */
export function planBundleProgram(program: BundleProcess, filter: Uint8Array | null, gated: boolean): Step[] {
  const confinement =
    program.capabilities.inheritable.length > 0
      ? planKeepingCapabilities(program, filter)
      : planConfinement(filter, program.noNewPrivileges);
  return [
    { kind: 'workdir', name: `change to ${program.workdir}`, path: program.workdir },
    ...planRlimits(program),
    {
      kind: 'bounding',
      name: 'drop bounding capabilities',
      flags: capabilityMask(program.capabilities.bounding),
    },
    ...confinement.beforeUser,
    planUser(program),
    { kind: 'umask', name: 'set umask', mode: BigInt(program.umask ?? DEFAULT_UMASK) },
    ...confinement.afterUser,
    planCapabilities(program.capabilities),
    ...(gated ? [planGate(program)] : []),
    ...confinement.last,
    {
      kind: 'exec',
      name: `exec ${program.argv[0] ?? ''}`,
      argv: program.argv,
      env: program.env,
      flags: EXEC_OUTLIVES_KEEPER,
    },
  ];
}
