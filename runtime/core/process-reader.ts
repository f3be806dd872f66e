import { CAPABILITY_NAMES } from '../../agent/containers/executor/core/capabilities.ts';
import { ULIMIT_RESOURCES } from '../../lib/containers/ulimit.ts';
import { invalidArgument } from '../../lib/errors.ts';
import {
  entryOf,
  isBlank,
  listOf,
  numberOr,
  readFields,
  readFlag,
  readNumber,
  readText,
  readTexts,
  unsupported,
} from './json-reader.ts';

/** The kernel's number of RLIMIT_AS, for which Docker has no name. */
const ADDRESS_SPACE = 9;
const UNSIGNED_64_BITS = 2n ** 64n;
/** JSON numbers above this value lose precision. Such large limits are treated as "no limit". */
const MAX_EXACT_LIMIT = BigInt(Number.MAX_SAFE_INTEGER);

/** Fields of `process` that are refused when they are set. */
const UNSUPPORTED = ['scheduler', 'ioPriority', 'execCPUAffinity'];

function readLimit(where: string, value: unknown): bigint {
  const limit = typeof value === 'number' && Number.isInteger(value) && value >= 0 ? BigInt(value) : null;
  if (limit === null || limit > UNSIGNED_64_BITS)
    throw invalidArgument(`${where} is not a valid limit: ${JSON.stringify(value)}`);
  return limit > MAX_EXACT_LIMIT ? UNSIGNED_64_BITS - 1n : limit;
}

const readRlimitEntry = entryOf({ type: readText, soft: readLimit, hard: readLimit });

/** Converts a `type` such as `RLIMIT_NOFILE` to the kernel's number `resource`. */
function readRlimit(where: string, value: unknown) {
  const limit = readRlimitEntry(where, value);
  const name = limit.type.replace(/^RLIMIT_/, '').toLowerCase();
  const resource = name === 'as' ? ADDRESS_SPACE : ULIMIT_RESOURCES.get(name);
  if (resource === undefined || !limit.type.startsWith('RLIMIT_'))
    throw invalidArgument(`${where}.type: unknown limit ${limit.type}`);
  return { ...limit, resource };
}

const readSets = entryOf({
  bounding: readTexts,
  effective: readTexts,
  permitted: readTexts,
  inheritable: readTexts,
  ambient: readTexts,
});

/** Parses the `CAP_…` names of each set. Capabilities that the kernel does not have are returned in `unknown`. */
function readCapabilities(where: string, value: unknown) {
  const sets = readSets(where, value);
  const isKnown = (name: string): boolean => CAPABILITY_NAMES.includes(name);
  const named = new Set(Object.values(sets).flat());
  return {
    bounding: sets.bounding.filter(isKnown),
    effective: sets.effective.filter(isKnown),
    permitted: sets.permitted.filter(isKnown),
    inheritable: sets.inheritable.filter(isKnown),
    ambient: sets.ambient.filter(isKnown),
    unknown: [...named].filter((name) => !isKnown(name)),
  };
}

const readSize = entryOf({ columns: ['width', numberOr(0)], rows: ['height', numberOr(0)] });

function readConsoleSize(where: string, value: unknown) {
  const size = readSize(where, value);
  return size.rows > 0 && size.columns > 0 ? size : null;
}

const readIds = entryOf({
  userId: ['uid', numberOr(0)],
  groupId: ['gid', numberOr(0)],
  groups: ['additionalGids', listOf(numberOr(0))],
  umask: readNumber,
});

function readUser(where: string, value: unknown) {
  const { username } = readFields(where, value);
  if (!isBlank(username)) throw unsupported(`${where}.username`, 'it is only for Windows');
  return readIds(where, value);
}

const readEntry = entryOf(
  {
    user: readUser,
    argv: ['args', readTexts],
    workdir: ['cwd', readText],
    env: readTexts,
    terminal: readFlag,
    consoleSize: readConsoleSize,
    capabilities: readCapabilities,
    rlimits: listOf(readRlimit),
    noNewPrivileges: readFlag,
    /** Empty = not set. */
    apparmorProfile: readText,
    /** If empty, the label is inherited from the caller. */
    selinuxLabel: readText,
    /** If null, the value is inherited from the caller. */
    oomScoreAdj: readNumber,
  },
  UNSUPPORTED,
);

/** Parses `process` of a config.json, or a whole process.json. Errors name the field. */
export function readProcess(where: string, value: unknown) {
  const { user, ...program } = readEntry(where, value);
  if (program.argv.length === 0 || program.argv[0] === '')
    throw invalidArgument(`${where}.args: no command specified`);
  if (!program.workdir.startsWith('/')) throw invalidArgument(`${where}.cwd must be an absolute path`);
  return { ...program, ...user };
}

export type BundleProcess = ReturnType<typeof readProcess>;
export type BundleCapabilities = BundleProcess['capabilities'];
