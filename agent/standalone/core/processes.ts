import { invalidArgument } from '../../../lib/errors.ts';
import { DAY_MS, KIB } from '../../../lib/text/units.ts';

export interface ProcessFacts {
  readonly pid: number;
  readonly uid: number;
  readonly gid: number;
  /** /proc/PID/stat. */
  readonly stat: string;
  /** /proc/PID/cmdline, with zero bytes between the arguments. */
  readonly commandLine: string;
}

export interface ProcessInputs {
  readonly nowMs: number;
  readonly bootedAtMs: number;
  readonly memoryBytes: number;
  /** Formats the month and day: `Jan02`. */
  readonly dateOf: (atMs: number) => string;
  readonly userNames: ReadonlyMap<number, string>;
  readonly groupNames: ReadonlyMap<number, string>;
}

/** Clock ticks per second in /proc (USER_HZ), on all machines that Node supports. */
const TICKS_PER_SECOND = 100;
const PAGE_BYTES = 4_096;
const MAX_ARGUMENTS = 64;

interface Process {
  readonly facts: ProcessFacts;
  readonly command: string;
  readonly state: string;
  readonly ppid: number;
  readonly processGroup: number;
  readonly session: number;
  readonly terminal: number;
  readonly foregroundGroup: number;
  readonly cpuSeconds: number;
  readonly priority: number;
  readonly nice: number;
  readonly threads: number;
  readonly startedAtMs: number;
  readonly virtualBytes: number;
  readonly residentBytes: number;
}

/** Parses proc_pid_stat(5). Returns null for invalid text, which means that the process has ended. */
function parseProcess(facts: ProcessFacts, { bootedAtMs }: ProcessInputs): Process | null {
  const open = facts.stat.indexOf('(');
  // The name is in parentheses, and may itself contain parentheses and blanks.
  const close = facts.stat.lastIndexOf(')');
  if (open < 0 || close < open) return null;
  const fields = facts.stat
    .slice(close + 2)
    .trim()
    .split(' ');
  // The manual counts the PID and the name as fields 1 and 2.
  const number = (field: number): number => Number(fields[field - 3] ?? 0);
  return {
    facts,
    command: facts.stat.slice(open + 1, close),
    state: fields[0] ?? '?',
    ppid: number(4),
    processGroup: number(5),
    session: number(6),
    terminal: number(7),
    foregroundGroup: number(8),
    cpuSeconds: (number(14) + number(15)) / TICKS_PER_SECOND,
    priority: number(18),
    nice: number(19),
    threads: number(20),
    startedAtMs: bootedAtMs + (number(22) * 1_000) / TICKS_PER_SECOND,
    virtualBytes: number(23),
    residentBytes: number(24) * PAGE_BYTES,
  };
}

function twoDigits(value: number): string {
  return String(value).padStart(2, '0');
}

/** Formats `[dd-]hh:mm:ss`. */
function longTime(seconds: number): string {
  const fullSeconds = Math.max(0, Math.floor(seconds));
  const days = Math.floor(fullSeconds / 86_400);
  const hours = Math.floor(fullSeconds / 3_600) % 24;
  const minutes = Math.floor(fullSeconds / 60) % 60;
  const clock = [hours, minutes, fullSeconds % 60].map(twoDigits).join(':');
  return days > 0 ? `${twoDigits(days)}-${clock}` : clock;
}

/** Formats `[[dd-]hh:]mm:ss`. */
function elapsed(seconds: number): string {
  const text = longTime(seconds);
  return seconds < 3_600 ? text.slice(3) : text;
}

/** Formats `mm:ss` with unlimited minutes, as in the BSD format. */
function shortTime(seconds: number): string {
  return `${Math.floor(seconds / 60)}:${twoDigits(Math.floor(seconds) % 60)}`;
}

/** Returns the time of a start within the last day, and the date of an earlier one; UTC. */
function startTime({ startedAtMs }: Process, { nowMs, dateOf }: ProcessInputs): string {
  if (nowMs - startedAtMs >= DAY_MS) return dateOf(startedAtMs);
  const minutes = Math.floor(startedAtMs / 60_000);
  return `${twoDigits(Math.floor(minutes / 60) % 24)}:${twoDigits(minutes % 60)}`;
}

/** Returns a name such as `pts/0`. In a device number, the minor bits surround the major bits (linux/kdev_t.h). */
function terminalName({ terminal }: Process): string {
  const major = (terminal >> 8) & 0xfff;
  const minor = (terminal & 0xff) | ((terminal >> 12) & 0xfff00);
  if (terminal === 0) return '?';
  if (major >= 136 && major <= 143) return `pts/${(major - 136) * 256 + minor}`;
  if (major === 4) return minor < 64 ? `tty${minor}` : `ttyS${minor - 64}`;
  return `${major},${minor}`;
}

function lifetimeSeconds(program: Process, { nowMs }: ProcessInputs): number {
  return Math.max(0, nowMs - program.startedAtMs) / 1_000;
}

/** Returns the average CPU usage since the process started, as a percentage of one processor. */
function cpuPercent(program: Process, inputs: ProcessInputs): number {
  const seconds = lifetimeSeconds(program, inputs);
  return seconds < 0.01 ? 0 : (program.cpuSeconds * 100) / seconds;
}

function commandWithArguments({ facts, command }: Process): string {
  const text = facts.commandLine.replace(/\0+$/, '').replaceAll('\0', ' ');
  // Kernel threads and zombies have no command line.
  return text === '' ? `[${command}]` : text;
}

function longState(program: Process): string {
  const { state, nice, session, threads, foregroundGroup, processGroup, facts } = program;
  let text = state;
  if (nice < 0) text += '<';
  if (nice > 0) text += 'N';
  if (session === facts.pid) text += 's';
  if (threads > 1) text += 'l';
  if (foregroundGroup === processGroup) text += '+';
  return text;
}

type Show = (program: Process, inputs: ProcessInputs) => string;
interface Column {
  readonly title: string;
  readonly show: Show;
}

const user: Show = ({ facts: { uid } }, { userNames }) => userNames.get(uid) ?? String(uid);
const group: Show = ({ facts: { gid } }, { groupNames }) => groupNames.get(gid) ?? String(gid);
const column = (title: string, show: Show): Column => ({ title, show });
const pid = column('PID', ({ facts }) => String(facts.pid));
const cpu: Show = (program, inputs) => cpuPercent(program, inputs).toFixed(1);
const memory: Show = ({ residentBytes }, { memoryBytes }) =>
  ((residentBytes * 100) / Math.max(1, memoryBytes)).toFixed(1);
const resident: Show = ({ residentBytes }) => String(Math.floor(residentBytes / KIB));
const virtual: Show = ({ virtualBytes }) => String(Math.floor(virtualBytes / KIB));
const cpuTime = column('TIME', ({ cpuSeconds }) => longTime(cpuSeconds));
const sinceStart = column('ELAPSED', (program, inputs) => elapsed(lifetimeSeconds(program, inputs)));
const ppid = column('PPID', (program) => String(program.ppid));
const terminal = column('TT', terminalName);
const usage = column('C', (program, inputs) => String(Math.min(99, Math.floor(cpuPercent(program, inputs)))));

/** The column names for `-o`, a subset of ps(1). */
const COLUMNS: Readonly<Record<string, Column>> = {
  pid,
  ppid,
  pgid: column('PGID', ({ processGroup }) => String(processGroup)),
  sid: column('SID', ({ session }) => String(session)),
  user: column('USER', user),
  euser: column('EUSER', user),
  uid: column('UID', ({ facts }) => String(facts.uid)),
  group: column('GROUP', group),
  gid: column('GID', ({ facts }) => String(facts.gid)),
  c: usage,
  pcpu: column('%CPU', cpu),
  '%cpu': column('%CPU', cpu),
  pmem: column('%MEM', memory),
  '%mem': column('%MEM', memory),
  rss: column('RSS', resident),
  rssize: column('RSS', resident),
  vsz: column('VSZ', virtual),
  vsize: column('VSZ', virtual),
  stime: column('STIME', startTime),
  start_time: column('START', startTime),
  tty: terminal,
  tt: terminal,
  tname: column('TTY', terminalName),
  time: cpuTime,
  cputime: cpuTime,
  etime: sinceStart,
  etimes: column('ELAPSED', (program, inputs) => String(Math.floor(lifetimeSeconds(program, inputs)))),
  stat: column('STAT', longState),
  state: column('S', ({ state }) => state),
  s: column('S', ({ state }) => state),
  ni: column('NI', ({ nice }) => String(nice)),
  nice: column('NI', ({ nice }) => String(nice)),
  pri: column('PRI', ({ priority }) => String(39 - priority)),
  nlwp: column('NLWP', ({ threads }) => String(threads)),
  comm: column('COMMAND', ({ command }) => command),
  ucmd: column('CMD', ({ command }) => command),
  cmd: column('CMD', commandWithArguments),
  args: column('COMMAND', commandWithArguments),
  command: column('COMMAND', commandWithArguments),
};

const named = (title: string, name: string): Column => ({ title, show: COLUMNS[name]?.show ?? (() => '') });
const FULL: readonly Column[] = [
  named('UID', 'user'),
  named('PID', 'pid'),
  named('PPID', 'ppid'),
  named('C', 'c'),
  named('STIME', 'stime'),
  named('TTY', 'tty'),
  named('TIME', 'time'),
  named('CMD', 'cmd'),
];
const BRIEF: readonly Column[] = [named('PID', 'pid'), named('TTY', 'tty'), cpuTime, named('CMD', 'comm')];
const USER_ORIENTED: readonly Column[] = [
  named('USER', 'user'),
  named('PID', 'pid'),
  named('%CPU', '%cpu'),
  named('%MEM', '%mem'),
  named('VSZ', 'vsz'),
  named('RSS', 'rss'),
  named('TTY', 'tty'),
  named('STAT', 'stat'),
  named('START', 'stime'),
  column('TIME', ({ cpuSeconds }) => shortTime(cpuSeconds)),
  named('COMMAND', 'args'),
];

function refuse(argument: string): never {
  throw invalidArgument(`unsupported argument of top: ${JSON.stringify(argument.slice(0, 80))}`, {
    help: `use -ef, aux, or -o with ${Object.keys(COLUMNS).join(', ')}`,
  });
}

/** Parses a list such as `pid,cmd=TITLE`. As in ps(1), everything after `=` is the title of the last column. */
function parseColumns(list: string): readonly Column[] {
  const equals = list.indexOf('=');
  const names = (equals < 0 ? list : list.slice(0, equals)).split(/[, ]+/).filter((name) => name !== '');
  if (names.length === 0) refuse(`-o ${list}`);
  const columns = names.map((name) =>
    Object.hasOwn(COLUMNS, name) ? (COLUMNS[name] ?? refuse(name)) : refuse(name),
  );
  const last = columns.at(-1);
  if (equals < 0 || last === undefined) return columns;
  return [...columns.slice(0, -1), { ...last, title: list.slice(equals + 1) }];
}

/**
 * Returns the columns for arguments of ps. Arguments that select processes (`-e`, `-A`, `a`, `x`) have no effect: the
 * list always has the container's processes. Throws INVALID_ARGUMENT for unknown arguments.
 */
export function processColumns(psArguments: readonly string[]): readonly Column[] {
  const words = psArguments.flatMap((argument) => argument.split(/\s+/)).filter((word) => word !== '');
  if (words.length > MAX_ARGUMENTS) {
    throw invalidArgument(`top has ${words.length} arguments, more than the ${MAX_ARGUMENTS} allowed`);
  }
  if (words.length === 0) return FULL;
  const chosen: Column[] = [];
  let defaultColumns = BRIEF;
  for (let index = 0; index < words.length; index++) {
    const word = words[index] ?? '';
    // One word can combine letters, and end with the columns: `-eopid,cmd`.
    const match = /^(-?)([aAdefxuw]*)(o?)(.*)$/s.exec(word);
    const [, dash = '', letters = '', wantsColumns = '', rest = ''] = match ?? [];
    if (wantsColumns === '' && rest !== '') refuse(word);
    if (letters.includes('f')) defaultColumns = FULL;
    if (letters.includes('u')) {
      // `-u` selects the processes of a user, which is not supported. ps(1) reads `-aux` as `aux`.
      if (dash !== '' && !letters.includes('a')) refuse(word);
      defaultColumns = USER_ORIENTED;
    }
    if (wantsColumns !== '') chosen.push(...parseColumns(rest === '' ? (words[++index] ?? '') : rest));
  }
  return chosen.length > 0 ? chosen : defaultColumns;
}

export function processTable(
  columns: ReturnType<typeof processColumns>,
  all: readonly ProcessFacts[],
  inputs: ProcessInputs,
): {
  readonly titles: readonly string[];
  readonly processes: readonly { readonly fields: readonly string[] }[];
} {
  const processes = all
    .map((facts) => parseProcess(facts, inputs))
    .filter((program) => program !== null)
    .sort((left, right) => left.facts.pid - right.facts.pid);
  return {
    titles: columns.map(({ title }) => title),
    processes: processes.map((program) => ({
      fields: columns.map(({ show }) => show(program, inputs)),
    })),
  };
}

/** Returns names by number from a passwd or group file: `name:x:number:…`. */
export function parseNames(text: string): ReadonlyMap<number, string> {
  const names = new Map<number, string>();
  for (const line of text.split('\n')) {
    const [name = '', , number = ''] = line.split(':');
    if (name !== '' && /^\d+$/.test(number) && !names.has(Number(number))) names.set(Number(number), name);
  }
  return names;
}
