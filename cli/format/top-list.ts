import { nodeName } from '../../lib/cluster/nodes.ts';
import type { Node, Task } from '../../lib/domain/objects.ts';
import { formatMemory, NANO_PER_CPU } from '../../lib/text/units.ts';
import type { ContainerUsage } from '../../proto/messages.ts';
import { type Column, formatList } from './list.ts';

export const TOP_VIEWS = ['tasks', 'services', 'nodes'] as const;
export type TopView = (typeof TOP_VIEWS)[number];
export const TOP_ORDERS = ['cpu', 'memory'] as const;
export type TopOrder = (typeof TOP_ORDERS)[number];

export interface TopData {
  readonly nodes: readonly Node[];
  readonly tasks: readonly Task[];
  /** Resource usage by task ID. A task is missing when its node did not answer. */
  readonly usages: ReadonlyMap<string, ContainerUsage>;
  /** Load averages by node. */
  readonly loads: ReadonlyMap<string, number>;
}

export interface TopRow {
  readonly name: string;
  readonly node: string;
  readonly tasks: number;
  /** The CPU usage, where 1 is one full CPU; undefined when unknown. */
  readonly cpus: number | undefined;
  readonly memoryBytes: number | undefined;
  /** A node's load average of the last minute, including other programs. */
  readonly load: number | undefined;
  readonly cpuLimit: number | undefined;
  readonly memoryLimitBytes: number | undefined;
}

const UNKNOWN = '--';
const PERCENT = 100;

function nameOfTask({ serviceName, slot }: Task, node: string): string {
  return `${serviceName}.${slot > 0 ? slot : node}`;
}

/** Adds up the usage of tasks; undefined when none of their nodes answered. */
function sum(
  tasks: readonly Task[],
  usages: TopData['usages'],
  read: (usage: ContainerUsage) => number,
): number | undefined {
  const known = tasks.flatMap(({ id }) => usages.get(id) ?? []);
  if (known.length === 0 && tasks.length > 0) return undefined;
  return known.reduce((total, usage) => total + read(usage), 0);
}

function groupRow(name: string, tasks: readonly Task[], { usages }: TopData): TopRow {
  return {
    name,
    node: '',
    tasks: tasks.length,
    cpus: sum(tasks, usages, ({ cpuRatio }) => cpuRatio ?? 0),
    memoryBytes: sum(tasks, usages, ({ memoryBytes }) => memoryBytes),
    load: undefined,
    cpuLimit: undefined,
    memoryLimitBytes: undefined,
  };
}

function rowsOf(view: TopView, data: TopData): readonly TopRow[] {
  const { nodes, tasks, usages } = data;
  if (view === 'nodes') {
    return nodes.map((node) => ({
      ...groupRow(
        nodeName(node),
        tasks.filter(({ nodeId }) => nodeId === node.id),
        data,
      ),
      load: data.loads.get(node.id),
      cpuLimit: node.description && node.description.nanoCpus / NANO_PER_CPU,
      memoryLimitBytes: node.description?.memoryBytes,
    }));
  }
  if (view === 'services') {
    const names = [...new Set(tasks.map(({ serviceName }) => serviceName))];
    return names.map((name) =>
      groupRow(
        name,
        tasks.filter(({ serviceName }) => serviceName === name),
        data,
      ),
    );
  }
  const hostnames = new Map(nodes.map((node) => [node.id, nodeName(node)]));
  return tasks.map((task) => {
    const node = hostnames.get(task.nodeId) ?? task.nodeId;
    const memoryLimitBytes = usages.get(task.id)?.memoryLimitBytes;
    return { ...groupRow(nameOfTask(task, node), [task], data), node, memoryLimitBytes };
  });
}

/** Returns the rows, highest usage first and unknown usage last. */
export function topRows(view: TopView, data: TopData, order: TopOrder): readonly TopRow[] {
  const weight = ({ cpus, memoryBytes }: TopRow) => (order === 'cpu' ? cpus : memoryBytes) ?? -1;
  return rowsOf(view, data).toSorted(
    (left, right) => weight(right) - weight(left) || (left.name < right.name ? -1 : 1),
  );
}

function memoryCell({ memoryBytes, memoryLimitBytes }: TopRow): string {
  const used = memoryBytes === undefined ? UNKNOWN : formatMemory(memoryBytes);
  return memoryLimitBytes === undefined ? used : `${used} / ${formatMemory(memoryLimitBytes)}`;
}

/** Returns the columns of a view. `hasLimits` adds the limits and a node's load. Templates and JSON get numbers. */
export function topColumns(view: TopView, hasLimits = view !== 'services'): readonly Column<TopRow>[] {
  const name = { tasks: 'TASK', services: 'SERVICE', nodes: 'NODE' }[view];
  const nodeColumn: readonly Column<TopRow>[] = [{ title: 'NODE', field: 'Node', cell: ({ node }) => node }];
  const taskCountColumn: readonly Column<TopRow>[] = [
    { title: 'TASKS', field: 'Tasks', cell: ({ tasks }) => String(tasks), value: ({ tasks }) => tasks },
  ];
  return [
    { title: name, field: 'Name', cell: (row) => row.name },
    ...(view === 'tasks' ? nodeColumn : taskCountColumn),
    {
      title: 'CPU %',
      field: 'CPUs',
      cell: ({ cpus }) => (cpus === undefined ? UNKNOWN : `${(cpus * PERCENT).toFixed(1)}%`),
      value: ({ cpus }) => cpus ?? null,
    },
    ...(view === 'nodes' && hasLimits
      ? [
          {
            title: 'LOAD',
            field: 'Load',
            cell: ({ load }: TopRow) => load?.toFixed(2) ?? UNKNOWN,
            value: ({ load }: TopRow) => load ?? null,
          },
          {
            title: 'CPUS',
            field: 'CPULimit',
            cell: ({ cpuLimit }: TopRow) => String(cpuLimit ?? UNKNOWN),
            value: ({ cpuLimit }: TopRow) => cpuLimit ?? null,
          },
        ]
      : []),
    {
      title: hasLimits ? 'MEM USAGE / LIMIT' : 'MEM USAGE',
      field: 'MemoryBytes',
      cell: (row) => memoryCell(hasLimits ? row : { ...row, memoryLimitBytes: undefined }),
      value: ({ memoryBytes }) => memoryBytes ?? null,
    },
  ];
}

const MIN_NAME_LENGTH = 6;

/** Truncates the start of names, because the end distinguishes the tasks of a service and the services of a stack. */
function shortName(name: string, length: number): string {
  return name.length <= length ? name : `…${name.slice(1 - length)}`;
}

/** Formats a view in lines of at most `width`: first drops the limits, then truncates names. */
export function topTable(view: TopView, rows: readonly TopRow[], width: number): readonly string[] {
  const linesOf = (columns: readonly Column<TopRow>[], shown: readonly TopRow[]) =>
    formatList(columns, shown, {}, ({ name }) => name)
      .trimEnd()
      .split('\n');
  const excessOf = (lines: readonly string[]) => Math.max(...lines.map(({ length }) => length)) - width;
  const allLines = linesOf(topColumns(view), rows);
  if (excessOf(allLines) <= 0) return allLines;
  const columns = topColumns(view, false);
  const plain = linesOf(columns, rows);
  const excess = excessOf(plain);
  if (excess <= 0) return plain;
  const longest = Math.max(...rows.map(({ name }) => name.length));
  const length = Math.max(MIN_NAME_LENGTH, longest - excess);
  return linesOf(
    columns,
    rows.map((row) => ({ ...row, name: shortName(row.name, length) })),
  );
}

/** The sort order and scroll position of a live table. */
export interface TopState {
  readonly order: TopOrder;
  /** The number of rows above the visible ones. */
  readonly scrolledRows: number;
}

const ORDER_KEYS: Readonly<Record<string, TopOrder>> = { c: 'cpu', m: 'memory' };
const QUIT_KEYS = ['q', 'Q', '\x1b'];

/** Applies a key press; returns undefined to quit. The table has `rows` rows, of which `pageRows` are visible. */
export function applyKey(
  state: TopState,
  key: string,
  { rows, pageRows }: { readonly rows: number; readonly pageRows: number },
): TopState | undefined {
  if (QUIT_KEYS.includes(key)) return undefined;
  const order = ORDER_KEYS[key];
  if (order !== undefined) return { order, scrolledRows: 0 };
  const steps: Readonly<Record<string, number>> = {
    '\x1b[A': -1,
    k: -1,
    '\x1b[B': 1,
    j: 1,
    '\x1b[5~': -pageRows,
    '\x1b[6~': pageRows,
    ' ': pageRows,
    '\x1b[H': -rows,
    '\x1b[F': rows,
  };
  const step = Object.hasOwn(steps, key) ? (steps[key] ?? 0) : 0;
  return { ...state, scrolledRows: Math.max(0, Math.min(rows - pageRows, state.scrolledRows + step)) };
}

/** Returns the visible part of a table: the header, one page of rows, and a footer with position and key help. */
export function topWindow(
  [head = '', ...lines]: readonly string[],
  { order, scrolledRows }: TopState,
  terminalRows: number,
  hasKeys: boolean,
): readonly string[] {
  const pageRows = topPageRows(terminalRows);
  const first = Math.max(0, Math.min(scrolledRows, lines.length - pageRows));
  const shown = lines.slice(first, first + pageRows);
  const isScrollable = shown.length < lines.length;
  const position = isScrollable ? `${first + 1}-${first + shown.length} of ${lines.length}` : '';
  const keys = hasKeys
    ? `q: quit  c, m: sort by CPU or memory (now ${order})${isScrollable ? '  arrows: scroll' : ''}`
    : '';
  const footer = [position, keys].filter((part) => part !== '').join('  ');
  return footer === '' ? [head, ...shown] : [head, ...shown, footer];
}

/** Returns the number of lines between header and footer. The cursor uses the last row. */
export function topPageRows(terminalRows: number): number {
  return Math.max(1, terminalRows - 3);
}
