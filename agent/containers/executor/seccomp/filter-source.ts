import {
  type ArgumentCondition,
  type KernelVersion,
  parseSeccompProfile,
  type RuleScope,
  type SeccompAction,
  type SeccompProfile,
  type SeccompRule,
  UNCONFINED,
} from '../../../../lib/containers/seccomp-profile.ts';
import { ENOSYS, EPERM } from '../../../../lib/errno.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { capabilityMask } from '../core/capabilities.ts';
import { type CallRule, isSameAction, type ResolvedProfile, resolveProfile } from './resolve.ts';

// Constants of classic BPF and seccomp are from linux/filter.h, linux/seccomp.h and linux/audit.h.

/** The kernel's limit (linux/bpf_common.h). */
export const MAX_FILTER_INSTRUCTIONS = 4_096;
const INSTRUCTION_BYTES = 8;

const LOAD = 0x20;
const AND = 0x54;
const RETURN = 0x06;
const JUMP = 0x05;
const JUMP_EQUAL = 0x15;
const JUMP_GREATER = 0x25;
const JUMP_AT_LEAST = 0x35;
/** The offset of a conditional jump has eight bits. */
const MAX_SHORT_JUMP = 255;

/** struct seccomp_data. */
const NUMBER_OFFSET = 0;
const ARCHITECTURE_OFFSET = 4;
const ARGUMENTS_OFFSET = 16;
const ARGUMENT_BYTES = 8;

const AUDIT_ARCH_X86_64 = 0xc000003e;
/** Set in the call numbers of the x32 ABI. These calls are refused, because no rule would match their numbers. */
const X32_BIT = 0x4000_0000;

interface Instruction {
  readonly code: number;
  readonly whenTrue: number;
  readonly whenFalse: number;
  readonly operand: number;
}

function statement(code: number, operand: number): Instruction {
  return { code, whenTrue: 0, whenFalse: 0, operand };
}

/** SECCOMP_RET_…. */
function returnValue(action: SeccompAction): number {
  switch (action.kind) {
    case 'allow':
      return 0x7fff_0000;
    case 'log':
      return 0x7ffc_0000;
    case 'errno':
      return 0x0005_0000 + action.errno;
    case 'trap':
      return 0x0003_0000;
    case 'kill-thread':
      return 0;
    case 'kill-process':
      return 0x8000_0000;
  }
}

function returnAction(action: SeccompAction): Instruction {
  return statement(RETURN, returnValue(action));
}

/** The target of a jump inside a condition: the next instruction, the end of the condition, or past the rule. */
type Target = 'next' | 'pass' | 'fail';
type Draft =
  Instruction | { readonly code: number; readonly operand: number; readonly to: readonly [Target, Target] };

function jumpIf(code: number, operand: number, whenTrue: Target, whenFalse: Target): Draft {
  return { code, operand, to: [whenTrue, whenFalse] };
}

function halves(value: bigint): readonly [high: number, low: number] {
  return [Number(value >> 32n), Number(value & 0xffff_ffffn)];
}

/** Compares an argument in two halves, because BPF is 32 bits wide. On x86, the low half comes first in memory. */
function draftCondition({ index, operator, value, valueTwo }: ArgumentCondition): readonly Draft[] {
  const low = statement(LOAD, ARGUMENTS_OFFSET + index * ARGUMENT_BYTES);
  const high = statement(LOAD, ARGUMENTS_OFFSET + index * ARGUMENT_BYTES + 4);
  const [valueHigh, valueLow] = halves(value);
  const compare = (code: number, pass: Target, fail: Target): readonly Draft[] => [
    high,
    jumpIf(JUMP_GREATER, valueHigh, pass, 'next'),
    jumpIf(JUMP_EQUAL, valueHigh, 'next', fail),
    low,
    jumpIf(code, valueLow, pass, fail),
  ];
  switch (operator) {
    case 'eq':
      return [
        high,
        jumpIf(JUMP_EQUAL, valueHigh, 'next', 'fail'),
        low,
        jumpIf(JUMP_EQUAL, valueLow, 'pass', 'fail'),
      ];
    case 'ne':
      return [
        high,
        jumpIf(JUMP_EQUAL, valueHigh, 'next', 'pass'),
        low,
        jumpIf(JUMP_EQUAL, valueLow, 'fail', 'pass'),
      ];
    case 'gt':
      return compare(JUMP_GREATER, 'pass', 'fail');
    case 'ge':
      return compare(JUMP_AT_LEAST, 'pass', 'fail');
    case 'lt':
      return compare(JUMP_AT_LEAST, 'fail', 'pass');
    case 'le':
      return compare(JUMP_GREATER, 'fail', 'pass');
    case 'masked-eq': {
      const [wantedHigh, wantedLow] = halves(valueTwo);
      return [
        high,
        statement(AND, valueHigh),
        jumpIf(JUMP_EQUAL, wantedHigh, 'next', 'fail'),
        low,
        statement(AND, valueLow),
        jumpIf(JUMP_EQUAL, wantedLow, 'pass', 'fail'),
      ];
    }
  }
}

/** Compiles a rule whose action is skipped unless all its conditions hold. Short jumps suffice for six conditions. */
function compileRule(rule: CallRule): readonly Instruction[] {
  const conditions = rule.conditions.map(draftCondition);
  const ruleLength = conditions.reduce((sum, drafts) => sum + drafts.length, 0) + 1;
  const code: Instruction[] = [];
  let conditionEnd = 0;
  for (const drafts of conditions) {
    conditionEnd += drafts.length;
    for (const draft of drafts) {
      if (!('to' in draft)) {
        code.push(draft);
        continue;
      }
      const after = code.length + 1;
      const offsets = { next: 0, pass: conditionEnd - after, fail: ruleLength - after };
      const [whenTrue, whenFalse] = draft.to;
      code.push({
        code: draft.code,
        whenTrue: offsets[whenTrue],
        whenFalse: offsets[whenFalse],
        operand: draft.operand,
      });
    }
  }
  return [...code, returnAction(rule.action)];
}

/** Adjacent call numbers with the same action; the run ends before the start of the next one. */
interface Run {
  readonly start: number;
  /** Null when the action depends on the arguments. */
  readonly action: SeccompAction | null;
  readonly code: readonly Instruction[];
}

function runOf(start: number, rules: readonly CallRule[], defaultAction: SeccompAction): Run {
  const [first] = rules;
  const dependsOnArguments = first !== undefined && first.conditions.length > 0;
  if (dependsOnArguments)
    return { start, action: null, code: [...rules.flatMap(compileRule), returnAction(defaultAction)] };
  const action = first?.action ?? defaultAction;
  return { start, action, code: [returnAction(action)] };
}

function runsOf({ calls, defaultAction, unknownCalls }: ResolvedProfile): readonly Run[] {
  const last = Math.max(-1, ...calls.keys());
  const runs: Run[] = [];
  const add = (run: Run): void => {
    const before = runs.at(-1)?.action ?? null;
    if (before === null || run.action === null || !isSameAction(before, run.action)) runs.push(run);
  };
  for (let number = 0; number <= last; number++) add(runOf(number, calls.get(number) ?? [], defaultAction));
  add({ start: last + 1, action: unknownCalls, code: [returnAction(unknownCalls)] });
  return runs;
}

/** Compiles a binary search for the call number in the accumulator. Every path ends in a return. */
function searchTree(runs: readonly Run[]): readonly Instruction[] {
  const middle = Math.floor(runs.length / 2);
  const pivot = runs[middle];
  if (pivot === undefined) return [];
  if (middle === 0) return pivot.code;
  const below = searchTree(runs.slice(0, middle));
  const above = searchTree(runs.slice(middle));
  const isFar = below.length > MAX_SHORT_JUMP;
  return [
    {
      code: JUMP_AT_LEAST,
      whenTrue: isFar ? 0 : below.length,
      whenFalse: isFar ? 1 : 0,
      operand: pivot.start,
    },
    ...(isFar ? [statement(JUMP, below.length)] : []),
    ...below,
    ...above,
  ];
}

function encode(code: readonly Instruction[]): Uint8Array {
  const bytes = new Uint8Array(code.length * INSTRUCTION_BYTES);
  const view = new DataView(bytes.buffer);
  code.forEach(({ code: operation, whenTrue, whenFalse, operand }, index) => {
    const at = index * INSTRUCTION_BYTES;
    view.setUint16(at, operation, true);
    view.setUint8(at + 2, whenTrue);
    view.setUint8(at + 3, whenFalse);
    view.setUint32(at + 4, operand, true);
  });
  return bytes;
}

/**
 * Compiles the filter to an array of `struct sock_filter`, 8 bytes each. Programs of another architecture are killed,
 * as by libseccomp, and calls of the x32 ABI return ENOSYS, as from a kernel without it. Throws FAILED_PRECONDITION
 * when the filter is too long for the kernel.
 */
export function compileFilter(profile: ResolvedProfile): Uint8Array {
  const code: readonly Instruction[] = [
    statement(LOAD, ARCHITECTURE_OFFSET),
    { code: JUMP_EQUAL, whenTrue: 1, whenFalse: 0, operand: AUDIT_ARCH_X86_64 },
    returnAction({ kind: 'kill-process' }),
    statement(LOAD, NUMBER_OFFSET),
    { code: JUMP_AT_LEAST, whenTrue: 0, whenFalse: 1, operand: X32_BIT },
    returnAction({ kind: 'errno', errno: ENOSYS }),
    ...searchTree(runsOf(profile)),
  ];
  if (code.length > MAX_FILTER_INSTRUCTIONS) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `the seccomp profile is too long: ${code.length} instructions, the limit of the kernel is ${MAX_FILTER_INSTRUCTIONS}`,
      { help: 'use fewer comparisons of arguments' },
    );
  }
  return encode(code);
}

/** The size of the filter cache. The services of a node rarely differ in profile and capabilities. */
const MAX_CACHED_FILTERS = 64;
const SUPPORTED_ARCHITECTURE = 'x64';

export interface NodeKernel {
  readonly version: KernelVersion;
  /** In Node's notation: `x64`. */
  readonly architecture: string;
}

/**
 * Returns the filter of a profile, the default filter if `profileText` is undefined, or null for `unconfined`. Throws
 * INVALID_ARGUMENT for an invalid profile, FAILED_PRECONDITION when this node does not support filters.
 */
export type FilterSource = (
  profileText: string | undefined,
  capabilities: readonly string[],
) => Uint8Array | null;

/** Parses `6.1.0-28-amd64` from uname(2). Throws FAILED_PRECONDITION for an invalid version. */
export function parseKernelRelease(release: string): KernelVersion {
  const match = /^(\d+)\.(\d+)/.exec(release);
  if (match === null)
    throw new SkepError('FAILED_PRECONDITION', `cannot parse the kernel version ${release}`);
  return { major: Number(match[1]), minor: Number(match[2]) };
}

/** Creates a source that compiles each pair of profile and capabilities once, so that most starts only look it up. */
export function createFilterSource(kernel: NodeKernel): FilterSource {
  const cache = new Map<string, Uint8Array>();
  return (profileText, capabilities) => {
    if (profileText === UNCONFINED) return null;
    if (kernel.architecture !== SUPPORTED_ARCHITECTURE) {
      throw new SkepError(
        'FAILED_PRECONDITION',
        `system call filters are not supported on architecture ${kernel.architecture}`,
        { help: 'run the container with --security-opt seccomp=unconfined' },
      );
    }
    const key = `${capabilityMask(capabilities)} ${profileText ?? ''}`;
    const cached = cache.get(key);
    if (cached !== undefined) return cached;
    const profile = profileText === undefined ? DEFAULT_PROFILE : parseSeccompProfile(profileText);
    const filter = compileFilter(resolveProfile(profile, { capabilities, kernel: kernel.version }));
    const [oldest] = cache.keys();
    if (cache.size >= MAX_CACHED_FILTERS && oldest !== undefined) cache.delete(oldest);
    cache.set(key, filter);
    return filter;
  };
}

/** The system calls that the default profile always allows. Calls that x86_64 does not have are omitted. */
const ALLOWED = `
  read write open close stat fstat lstat poll lseek mmap mprotect munmap brk ioctl pread64 pwrite64 readv writev access
  pipe select dup dup2 pause fcntl flock fsync fdatasync truncate ftruncate getdents getcwd chdir fchdir rename mkdir
  rmdir creat link unlink symlink readlink chmod fchmod chown fchown lchown umask mknod utime statfs fstatfs sync
  getdents64 fadvise64 readahead sendfile utimes openat mkdirat mknodat fchownat futimesat newfstatat unlinkat renameat
  linkat symlinkat readlinkat fchmodat faccessat pselect6 ppoll splice tee sync_file_range vmsplice utimensat fallocate
  dup3 pipe2 preadv pwritev name_to_handle_at syncfs renameat2 copy_file_range preadv2 pwritev2 statx close_range openat2
  faccessat2 cachestat fchmodat2 statmount listmount

  setxattr lsetxattr fsetxattr getxattr lgetxattr fgetxattr listxattr llistxattr flistxattr removexattr lremovexattr
  fremovexattr setxattrat getxattrat listxattrat removexattrat
  inotify_init inotify_add_watch inotify_rm_watch inotify_init1 fanotify_mark
  epoll_create epoll_ctl_old epoll_wait_old epoll_wait epoll_ctl epoll_pwait epoll_create1 epoll_pwait2
  signalfd signalfd4 eventfd eventfd2 timerfd_create timerfd_settime timerfd_gettime
  io_setup io_destroy io_getevents io_submit io_cancel io_pgetevents

  mremap msync mincore madvise mlock munlock mlockall munlockall remap_file_pages mlock2 pkey_mprotect pkey_alloc pkey_free
  memfd_create memfd_secret map_shadow_stack mseal
  shmget shmat shmctl shmdt semget semop semctl semtimedop msgget msgsnd msgrcv msgctl
  mq_open mq_unlink mq_timedsend mq_timedreceive mq_notify mq_getsetattr

  socketpair connect accept accept4 sendto recvfrom sendmsg recvmsg sendmmsg recvmmsg shutdown bind listen getsockname
  getpeername setsockopt getsockopt

  fork vfork execve execveat exit exit_group wait4 waitid kill tkill tgkill getpid getppid gettid uname prctl arch_prctl
  set_tid_address set_thread_area get_thread_area modify_ldt restart_syscall futex futex_waitv futex_wake futex_wait
  futex_requeue set_robust_list get_robust_list rseq membarrier seccomp uretprobe landlock_create_ruleset
  landlock_add_rule landlock_restrict_self pidfd_open pidfd_send_signal process_mrelease
  rt_sigaction rt_sigprocmask rt_sigreturn rt_sigpending rt_sigtimedwait rt_sigqueueinfo rt_sigsuspend sigaltstack
  rt_tgsigqueueinfo

  getuid getgid setuid setgid geteuid getegid setpgid getpgrp setsid setreuid setregid getgroups setgroups setresuid
  getresuid setresgid getresgid getpgid setfsuid setfsgid getsid capget capset
  getrlimit setrlimit prlimit64 getrusage sysinfo times getpriority setpriority ioprio_set ioprio_get getcpu
  sched_setparam sched_getparam sched_setscheduler sched_getscheduler sched_get_priority_max sched_get_priority_min
  sched_rr_get_interval sched_setaffinity sched_getaffinity sched_setattr sched_getattr sched_yield

  nanosleep getitimer alarm setitimer gettimeofday time timer_create timer_settime timer_gettime timer_getoverrun
  timer_delete clock_gettime clock_getres clock_nanosleep adjtimex clock_adjtime getrandom
`;

/** System calls that are allowed only if the container has the capability. */
const BY_CAPABILITY: Readonly<Record<string, string>> = {
  CAP_DAC_READ_SEARCH: 'open_by_handle_at',
  CAP_SYS_ADMIN: `bpf clone clone3 fanotify_init fsconfig fsmount fsopen fspick lookup_dcookie lsm_get_self_attr
    lsm_list_modules lsm_set_self_attr mount mount_setattr move_mount open_tree perf_event_open quotactl quotactl_fd
    setdomainname sethostname setns syslog umount2 unshare`,
  CAP_SYS_BOOT: 'reboot',
  CAP_SYS_CHROOT: 'chroot',
  CAP_SYS_MODULE: 'delete_module init_module finit_module',
  CAP_SYS_PACCT: 'acct',
  CAP_SYS_PTRACE: 'kcmp pidfd_getfd process_madvise process_vm_readv process_vm_writev ptrace',
  CAP_SYS_RAWIO: 'iopl ioperm',
  CAP_SYS_TIME: 'settimeofday clock_settime',
  CAP_SYS_TTY_CONFIG: 'vhangup',
  CAP_SYS_NICE: 'get_mempolicy mbind set_mempolicy set_mempolicy_home_node',
  CAP_SYSLOG: 'syslog',
  CAP_BPF: 'bpf',
  CAP_PERFMON: 'perf_event_open',
};

/** Calls that are allowed since Linux 4.8. Before, a tracer could bypass the filter (seccomp(2)). */
const FROM_KERNEL_4_8 = 'process_vm_readv process_vm_writev ptrace';

/** All CLONE_NEW… bits except CLONE_NEWTIME, because clone cannot create time namespaces. */
const CLONE_NAMESPACE_BITS = 0x7e02_0000n;

/** PER_LINUX and PER_LINUX32, each with and without UNAME26, and the value that queries the current personality. */
const PERSONALITIES = [0x0n, 0x8n, 0x2_0000n, 0x2_0008n, 0xffff_ffffn];

/**
 * Allowed socket address families: all below FAMILIES_BELOW, and FAMILIES. Other families, such as AF_ALG (38) and
 * AF_VSOCK (40), reach kernel code that no container needs. The kernel ignores the upper 32 bits of the argument, so a
 * rule for all families "above 40" would also allow AF_VSOCK with an upper bit set.
 */
const FAMILIES_BELOW = 12n;
const FAMILIES = [
  13, 14, 15, 16, 17, 18, 21, 22, 24, 26, 27, 28, 29, 30, 31, 32, 33, 35, 36, 39, 41, 42, 43, 44, 45,
];

const ALLOW: SeccompAction = { kind: 'allow' };
const ANYWHERE: RuleScope = { capabilities: [], architectures: [] };
const ADMINISTRATOR: RuleScope = { ...ANYWHERE, capabilities: ['CAP_SYS_ADMIN'] };

function words(text: string): readonly string[] {
  return text.trim().split(/\s+/);
}

function rule(names: string, overrides: Partial<SeccompRule> = {}): SeccompRule {
  return {
    names: words(names),
    action: ALLOW,
    conditions: [],
    includes: ANYWHERE,
    excludes: ANYWHERE,
    ...overrides,
  };
}

function firstArgument(
  operator: ArgumentCondition['operator'],
  value: bigint,
): Pick<SeccompRule, 'conditions'> {
  return { conditions: [{ index: 0, operator, value, valueTwo: 0n }] };
}

/** The rules of Docker's default seccomp profile for x86_64. All other calls return EPERM. */
export const DEFAULT_PROFILE: SeccompProfile = {
  defaultAction: { kind: 'errno', errno: EPERM },
  rules: [
    rule(ALLOWED),
    rule(FROM_KERNEL_4_8, { includes: { ...ANYWHERE, minimumKernel: { major: 4, minor: 8 } } }),
    rule('socket', firstArgument('lt', FAMILIES_BELOW)),
    ...FAMILIES.map((family) => rule('socket', firstArgument('eq', BigInt(family)))),
    ...PERSONALITIES.map((persona) => rule('personality', firstArgument('eq', persona))),
    ...Object.entries(BY_CAPABILITY).map(([capability, names]) =>
      rule(names, { includes: { ...ANYWHERE, capabilities: [capability] } }),
    ),
    rule('clone', { ...firstArgument('masked-eq', CLONE_NAMESPACE_BITS), excludes: ADMINISTRATOR }),
    // A filter cannot read the flags of clone3, which are in memory. After ENOSYS, libraries use clone instead.
    rule('clone3', { action: { kind: 'errno', errno: ENOSYS }, excludes: ADMINISTRATOR }),
  ],
};
