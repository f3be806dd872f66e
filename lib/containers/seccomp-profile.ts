import { EPERM } from '../errno.ts';
import { invalidArgument, type SkepError } from '../errors.ts';
import { ownEntry } from '../same-data.ts';

/** What happens to a system call. */
export type SeccompAction =
  | { readonly kind: 'allow' }
  /** The call is allowed and logged in the kernel's audit log. */
  | { readonly kind: 'log' }
  | { readonly kind: 'errno'; readonly errno: number }
  /** The calling thread receives SIGSYS. */
  | { readonly kind: 'trap' }
  | { readonly kind: 'kill-thread' }
  | { readonly kind: 'kill-process' };

type ArgumentOperator = 'eq' | 'ne' | 'lt' | 'le' | 'gt' | 'ge' | 'masked-eq';

/** A comparison of one argument as an unsigned 64-bit number. */
export interface ArgumentCondition {
  /** From 0 to 5. */
  readonly index: number;
  readonly operator: ArgumentOperator;
  /** The value to compare with; the mask for `masked-eq`. */
  readonly value: bigint;
  /** The expected masked value for `masked-eq`. */
  readonly valueTwo: bigint;
}

/** Conditions on the container and machine that decide whether a rule applies. Empty lists are ignored. */
export interface RuleScope {
  /** Names with the prefix `CAP_`. */
  readonly capabilities: readonly string[];
  /** GOARCH names, as in Docker: `amd64`. */
  readonly architectures: readonly string[];
  readonly minimumKernel?: KernelVersion;
}

export interface KernelVersion {
  readonly major: number;
  readonly minor: number;
}

export interface SeccompRule {
  /** Names unknown on this machine are ignored: profiles list the calls of many architectures. */
  readonly names: readonly string[];
  readonly action: SeccompAction;
  readonly conditions: readonly ArgumentCondition[];
  /** The rule applies only if all of these conditions hold. */
  readonly includes: RuleScope;
  /** The rule does not apply if any of these conditions holds. */
  readonly excludes: RuleScope;
}

export interface SeccompProfile {
  readonly defaultAction: SeccompAction;
  readonly rules: readonly SeccompRule[];
}

/** The value that disables the filter. */
export const UNCONFINED = 'unconfined';

/** The maximum length of a profile; Docker's default profile has 17 KB. */
export const MAX_PROFILE_LENGTH = 128 * 1_024;
/**
 * The maximum number of argument comparisons; each counts once per system call in its rule. This limit keeps the filter
 * below the kernel's limit of 4,096 instructions.
 */
export const MAX_PROFILE_CONDITIONS = 300;
/** The maximum number of names in all rules. */
export const MAX_PROFILE_NAMES = 4_000;
/** The kernel's MAX_ERRNO. */
const MAX_ERRNO = 4_095;
const MAX_ARGUMENT_INDEX = 5;
const UNSIGNED_64_BITS = 2n ** 64n;
const MAX_SHOWN_LENGTH = 60;

const OPERATORS: ReadonlyMap<string, ArgumentOperator> = new Map([
  ['SCMP_CMP_EQ', 'eq'],
  ['SCMP_CMP_NE', 'ne'],
  ['SCMP_CMP_LT', 'lt'],
  ['SCMP_CMP_LE', 'le'],
  ['SCMP_CMP_GT', 'gt'],
  ['SCMP_CMP_GE', 'ge'],
  ['SCMP_CMP_MASKED_EQ', 'masked-eq'],
]);

const REFUSED_ACTIONS: Readonly<Record<string, string>> = {
  SCMP_ACT_TRACE: 'needs a tracer, which Skep does not support',
  SCMP_ACT_NOTIFY: 'needs a process that answers notifications, which Skep does not support',
};

type Entry = Readonly<Record<string, unknown>>;

function invalid(where: string, problem: string, help = ''): SkepError {
  return invalidArgument(`seccomp profile: ${where} ${problem}`, { help });
}

function show(value: unknown): string {
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}…` : text;
}

function readObject(where: string, value: unknown): Entry {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw invalid(where, `must be an object, not ${show(value)}`);
  }
  return Object.fromEntries(Object.entries(value));
}

/** Go writes an empty list as `null`. */
function readList(where: string, value: unknown): readonly unknown[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw invalid(where, `must be a list, not ${show(value)}`);
  return value;
}

function readTexts(where: string, value: unknown): readonly string[] {
  return readList(where, value).map((entry) => {
    if (typeof entry !== 'string' || entry === '')
      throw invalid(where, `contains ${show(entry)}, which is not a name`);
    return entry;
  });
}

function readErrno(where: string, value: unknown): number {
  if (value === undefined || value === null) return EPERM;
  if (typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= MAX_ERRNO) return value;
  throw invalid(where, `must be between 0 and ${MAX_ERRNO}, not ${show(value)}`);
}

function readAction(where: string, value: unknown, errnoWhere: string, errnoRet: unknown): SeccompAction {
  // An invalid errno is rejected for every action, although only SCMP_ACT_ERRNO uses it.
  const errno = readErrno(errnoWhere, errnoRet);
  switch (value) {
    case 'SCMP_ACT_ALLOW':
      return { kind: 'allow' };
    case 'SCMP_ACT_LOG':
      return { kind: 'log' };
    case 'SCMP_ACT_ERRNO':
      return { kind: 'errno', errno };
    case 'SCMP_ACT_TRAP':
      return { kind: 'trap' };
    case 'SCMP_ACT_KILL':
    case 'SCMP_ACT_KILL_THREAD':
      return { kind: 'kill-thread' };
    case 'SCMP_ACT_KILL_PROCESS':
      return { kind: 'kill-process' };
    default:
  }
  const reason = typeof value === 'string' ? ownEntry(REFUSED_ACTIONS, value) : undefined;
  if (reason !== undefined) throw invalid(where, `${show(value)} ${reason}`);
  throw invalid(
    where,
    `has the unknown action ${show(value)}`,
    'for example: SCMP_ACT_ALLOW or SCMP_ACT_ERRNO',
  );
}

/** Reads an unsigned number; strings of digits are accepted because JSON numbers above 2^53 lose precision. */
function readUnsigned(where: string, value: unknown): bigint {
  if (value === undefined || value === null) return 0n;
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return BigInt(value);
  if (typeof value === 'string' && /^(?:\d{1,20}|0x[0-9a-fA-F]{1,16})$/.test(value)) {
    const number = BigInt(value);
    if (number < UNSIGNED_64_BITS) return number;
  }
  throw invalid(
    where,
    `must be an integer of at most 64 bits, not ${show(value)}`,
    'write numbers above 2^53 as strings',
  );
}

function readCondition(where: string, value: unknown): ArgumentCondition {
  const entry = readObject(where, value);
  const { index = 0, op } = entry;
  if (typeof index !== 'number' || !Number.isInteger(index) || index < 0 || index > MAX_ARGUMENT_INDEX) {
    throw invalid(`${where}.index`, `must be between 0 and ${MAX_ARGUMENT_INDEX}, not ${show(index)}`);
  }
  const operator = typeof op === 'string' ? OPERATORS.get(op) : undefined;
  if (operator === undefined) {
    throw invalid(
      `${where}.op`,
      `has the unknown operator ${show(op)}`,
      `use one of ${[...OPERATORS.keys()].join(', ')}`,
    );
  }
  return {
    index,
    operator,
    value: readUnsigned(`${where}.value`, entry.value),
    valueTwo: readUnsigned(`${where}.valueTwo`, entry.valueTwo),
  };
}

function readKernel(where: string, value: unknown): KernelVersion | undefined {
  if (value === undefined || value === null || value === '') return undefined;
  const match = typeof value === 'string' ? /^(\d{1,4})\.(\d{1,4})$/.exec(value) : null;
  if (match === null) throw invalid(where, `must be a version such as 4.8, not ${show(value)}`);
  return { major: Number(match[1]), minor: Number(match[2]) };
}

function readScope(where: string, value: unknown): RuleScope {
  const entry = value === undefined || value === null ? {} : readObject(where, value);
  const minimumKernel = readKernel(`${where}.minKernel`, entry.minKernel);
  return {
    capabilities: readTexts(`${where}.caps`, entry.caps),
    architectures: readTexts(`${where}.arches`, entry.arches),
    ...(minimumKernel === undefined ? {} : { minimumKernel }),
  };
}

function readRule(where: string, value: unknown): SeccompRule {
  const entry = readObject(where, value);
  const single = entry.name === undefined || entry.name === '' ? [] : [entry.name];
  const names = readTexts(`${where}.names`, [...single, ...readList(`${where}.names`, entry.names)]);
  if (names.length === 0) throw invalid(where, 'has no system call names');
  return {
    names,
    action: readAction(`${where}.action`, entry.action, `${where}.errnoRet`, entry.errnoRet),
    conditions: readList(`${where}.args`, entry.args).map((argument, index) =>
      readCondition(`${where}.args[${index}]`, argument),
    ),
    includes: readScope(`${where}.includes`, entry.includes),
    excludes: readScope(`${where}.excludes`, entry.excludes),
  };
}

function requireSize(rules: readonly SeccompRule[]): void {
  const names = rules.reduce((sum, rule) => sum + rule.names.length, 0);
  if (names > MAX_PROFILE_NAMES) {
    throw invalid('syscalls', `contain ${names} names, more than the ${MAX_PROFILE_NAMES} allowed`);
  }
  const conditions = rules.reduce((sum, rule) => sum + rule.names.length * rule.conditions.length, 0);
  if (conditions > MAX_PROFILE_CONDITIONS) {
    const text = `contain ${conditions} argument comparisons, more than the ${MAX_PROFILE_CONDITIONS} allowed`;
    throw invalid('syscalls', text, 'each comparison counts once for every system call in its rule');
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw invalidArgument('seccomp profile: invalid JSON', {
      cause,
      help: "use the format of Docker's seccomp profiles, or the word unconfined",
    });
  }
}

/**
 * Parses a seccomp profile in Docker's JSON format: `defaultAction`, `defaultErrnoRet`, and `syscalls` with `names`,
 * `action`, `errnoRet`, `args`, `includes` and `excludes`. Ignores `archMap`: a filter is always for the machine's own
 * architecture. Throws INVALID_ARGUMENT with the place and the problem.
 */
export function parseSeccompProfile(text: string): SeccompProfile {
  if (text.length > MAX_PROFILE_LENGTH) {
    throw invalid(
      'the profile',
      `has ${text.length} characters, more than the ${MAX_PROFILE_LENGTH} allowed`,
    );
  }
  const document = readObject('the top level', parseJson(text));
  if (document.listenerPath !== undefined && document.listenerPath !== '') {
    throw invalid('listenerPath', 'requests notifications, which Skep does not support');
  }
  const rules = readList('syscalls', document.syscalls).map((rule, index) =>
    readRule(`syscalls[${index}]`, rule),
  );
  requireSize(rules);
  return {
    defaultAction: readAction(
      'defaultAction',
      document.defaultAction,
      'defaultErrnoRet',
      document.defaultErrnoRet,
    ),
    rules,
  };
}
