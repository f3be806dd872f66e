import type { ServerMessage, TableName, Tables } from '../../protocol.ts';

type Rows<Row> = ReadonlyMap<string, Row>;

/** The tables from the manager, each keyed by ID. A table keeps its object identity until it changes. */
export type Cluster = { readonly [Name in TableName]: Rows<Tables[Name][number]> };

export const EMPTY_CLUSTER: Cluster = {
  nodes: new Map(),
  services: new Map(),
  tasks: new Map(),
  networks: new Map(),
  files: new Map(),
};

function withChanges<Row extends { readonly id: string }>(
  rows: Rows<Row>,
  put: readonly Row[] = [],
  gone: readonly string[] = [],
): Rows<Row> {
  if (put.length + gone.length === 0) return rows;
  const next = new Map(rows);
  for (const id of gone) next.delete(id);
  for (const row of put) next.set(row.id, row);
  return next;
}

export function applyMessage(cluster: Cluster, message: ServerMessage): Cluster {
  if (message.kind !== 'all' && message.kind !== 'changes') return cluster;
  const before = message.kind === 'all' ? EMPTY_CLUSTER : cluster;
  const put = message.kind === 'all' ? message.tables : message.put;
  const gone = message.kind === 'all' ? {} : message.gone;
  return {
    nodes: withChanges(before.nodes, put.nodes, gone.nodes),
    services: withChanges(before.services, put.services, gone.services),
    tasks: withChanges(before.tasks, put.tasks, gone.tasks),
    networks: withChanges(before.networks, put.networks, gone.networks),
    files: withChanges(before.files, put.files, gone.files),
  };
}

/** Returns rows sorted by name, with `web2` before `web10`. */
export function byName<Row extends { readonly name: string }>(rows: Rows<Row>): readonly Row[] {
  return [...rows.values()].sort((left, right) => compareNames(left.name, right.name));
}

const NAMES = new Intl.Collator(undefined, { numeric: true });

/** Compares names in natural order. */
export function compareNames(left: string, right: string): number {
  return NAMES.compare(left, right) || (left < right ? -1 : Number(left > right));
}

/** Finds a row by name, or else by ID. */
export function findRow<Row extends { readonly id: string; readonly name: string }>(
  rows: Rows<Row>,
  reference: string,
): Row | undefined {
  for (const row of rows.values()) if (row.name === reference) return row;
  return rows.get(reference);
}

/** Sorts rows by a value, in natural order. Rows without a value come last, and equal ones keep their order. */
export function sortedRows<Row>(
  rows: readonly Row[],
  by: (row: Row) => string | number | undefined,
  isDescending: boolean,
): readonly Row[] {
  const sign = isDescending ? -1 : 1;
  const isAbsent = (value: string | number | undefined) => value === undefined || value === '';
  return rows.toSorted((leftRow, rightRow) => {
    const [left, right] = [by(leftRow), by(rightRow)];
    if (isAbsent(left) || isAbsent(right)) return Number(isAbsent(left)) - Number(isAbsent(right));
    if (typeof left === 'number' && typeof right === 'number') return sign * (left - right);
    return sign * compareNames(String(left), String(right));
  });
}
