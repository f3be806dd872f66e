import type { Inputs } from '../cluster/inputs.ts';
import { MEMBERS, SEPARATE, TRACKED } from '../cluster/mounts.ts';
import { type Content, contentOf, type Folder } from '../node/folders.ts';
import { type Container, type NodeMachine, runningContainers } from '../node/machine.ts';
import type { Counts } from './volume-cases.ts';

/*
 * Checks the first three rules of docs/run/volumes.md. The oracle sees the commands of the user, the disks and the
 * containers. It never sees the identities or the other records that managers and nodes keep of volumes.
 */

/** A command that has ended without an answer takes effect within this time, or never. */
const UNCERTAIN_MS = 20_000;

/** The data that a name stands for, until the user orders other data. */
interface Ledger {
  /** The rows that the volume must have. */
  readonly rows: Set<number>;
  /** The nodes that may have the data: where it was last used, and where it was copied to since. */
  nodeIds: Set<string>;
}

/** A command with which the user gives up the rows of a volume. */
export interface Order {
  readonly kind: 'restore' | 'reset' | 'adopt' | 'remove';
  readonly volume: string;
  /** The machine that the user named. */
  readonly machine: NodeMachine | undefined;
  /** The contents that the order allows instead. After `remove`, any content is allowed. */
  readonly contents: Set<Content>;
  endedAtMs: number | undefined;
}

export interface OracleOptions {
  readonly inputs: Inputs;
  readonly nodes: readonly NodeMachine[];
  readonly counts: Counts;
}

interface Knowledge extends OracleOptions {
  readonly ledgers: Map<string, Ledger>;
  /** The ledger that the rows of the containers on a content are entered in. */
  readonly ledgerOfContent: Map<Content, Ledger>;
  /** The orders whose effect has not been seen yet. */
  readonly orders: Set<Order>;
  /** Since when a service has mounted each name without interruption. */
  readonly mountedSinceMs: Map<string, number>;
  /** What the tasks of each node have found in its own volume, until the user gives that up. */
  readonly ownContents: Map<string, Content>;
  /** When the prune that is running on a machine began. */
  readonly prunes: Map<NodeMachine, number>;
}

export type Oracle = ReturnType<typeof createOracle>;

function ledgerOf({ ledgers }: Knowledge, volume: string): Ledger {
  const ledger = ledgers.get(volume) ?? { rows: new Set(), nodeIds: new Set() };
  ledgers.set(volume, ledger);
  return ledger;
}

function ordersOf({ orders }: Knowledge, volume: string): readonly Order[] {
  return [...orders].filter((order) => order.volume === volume);
}

function missingRows(known: Knowledge, volume: string, { rows }: Content): number {
  return [...ledgerOf(known, volume).rows].filter((row) => !rows.has(row)).length;
}

function allows(order: Order, content: Content | undefined): boolean {
  return content !== undefined && (order.contents.has(content) || allows(order, content.copyOf));
}

/** Returns the order that lets this content be the volume. */
function orderFor(known: Knowledge, volume: string, content: Content): Order | undefined {
  const orders = ordersOf(known, volume);
  const lacksRows = missingRows(known, volume, content) > 0;
  return (
    orders.findLast((order) => allows(order, content)) ??
    orders.find(({ kind }) => kind === 'remove' && lacksRows)
  );
}

/** From now on, the volume must have the rows that this content has. */
function accept(known: Knowledge, volume: string, content: Content, { nodeId }: NodeMachine): void {
  const ledger = { rows: new Set(content.rows), nodeIds: new Set([nodeId]) };
  known.ledgers.set(volume, ledger);
  known.ledgerOfContent.set(content, ledger);
}

/** Returns the machines on which a folder with the name has all rows. Includes those that are lost. */
function holdersOf(known: Knowledge, volume: string): readonly NodeMachine[] {
  if (ledgerOf(known, volume).rows.size === 0) return [];
  return known.nodes.filter(({ volumes }) => {
    const folder = volumes.folders.get(volume);
    return folder !== undefined && missingRows(known, volume, contentOf(folder)) === 0;
  });
}

function isOnlyCopy(known: Knowledge, volume: string, machine: NodeMachine): boolean {
  const [holder, ...others] = holdersOf(known, volume);
  return holder === machine && others.length === 0 && ordersOf(known, volume).length === 0;
}

function fail({ inputs }: Knowledge, rule: number, problem: string): void {
  inputs.fail(new Error(`rule ${rule}: ${problem}`));
}

function hasOwnData({ ownContents }: Knowledge, { nodeId, volumes }: NodeMachine): boolean {
  const content = ownContents.get(nodeId);
  return content !== undefined && content.rows.size > 0 && volumes.folders.get(SEPARATE)?.data === content;
}

function checkOwnContent(known: Knowledge, { nodeId }: NodeMachine, content: Content, start: string): void {
  const before = known.ownContents.get(nodeId) ?? content;
  if (before !== content && before.rows.size > 0)
    fail(known, 2, `${start}, which lacks the rows of that node`);
  known.ownContents.set(nodeId, content);
}

function checkStart(known: Knowledge, machine: NodeMachine, { task, state, mounts }: Container): void {
  for (const [volume, content] of mounts) {
    const start = `task ${state.id} starts on volume ${volume} of ${machine.name}`;
    const stopping = runningContainers(machine.keeper).find(
      (other) => other.isToldToStop && [...other.mounts.values()].includes(content),
    );
    if (stopping !== undefined) fail(known, 1, `${start}, while ${stopping.state.id} is still stopping`);
    if (volume === SEPARATE) checkOwnContent(known, machine, content, start);
    if (MEMBERS.includes(volume)) {
      const twin = runningContainers(machine.keeper).find(
        (other) =>
          other.task.id !== task.id &&
          other.task.serviceId === task.serviceId &&
          other.mounts.get(volume) === content,
      );
      if (twin !== undefined) fail(known, 1, `${start}, beside ${twin.state.id} of the same slot`);
      if (content.rows.size > 0) known.counts['starts on the data of a slot']++;
    }
    if (!TRACKED.includes(volume)) continue;
    const order = orderFor(known, volume, content);
    if (order !== undefined) {
      known.orders.delete(order);
      accept(known, volume, content, machine);
    }
    const ledger = ledgerOf(known, volume);
    const missing = missingRows(known, volume, content);
    if (missing > 0)
      fail(known, 2, `${start}, which lacks ${missing} of ${ledger.rows.size} acknowledged rows`);
    if (ledger.rows.size > 0) known.counts['starts on data']++;
    if (known.ledgerOfContent.get(content) !== ledger) ledger.nodeIds = new Set([machine.nodeId]);
    ledger.nodeIds.add(machine.nodeId);
    known.ledgerOfContent.set(content, ledger);
    const pastMs = known.inputs.schedule.nowMs() - UNCERTAIN_MS;
    for (const old of ordersOf(known, volume))
      if ((old.endedAtMs ?? pastMs) < pastMs) known.orders.delete(old);
  }
}

function begin(known: Knowledge, kind: Order['kind'], volume: string, machine?: NodeMachine): Order {
  const order: Order = { kind, volume, machine, contents: new Set(), endedAtMs: undefined };
  const folder = machine?.volumes.folders.get(volume);
  if (kind === 'adopt' && folder !== undefined) order.contents.add(contentOf(folder));
  known.orders.add(order);
  return order;
}

function checkRemoval(known: Knowledge, machine: NodeMachine, volume: string): void {
  const pruneAtMs = known.prunes.get(machine);
  const sinceMs = known.mountedSinceMs.get(volume);
  const isMounted = sinceMs !== undefined && sinceMs < (pruneAtMs ?? Number.POSITIVE_INFINITY);
  const isUnusedData = pruneAtMs !== undefined && !isMounted;
  if (volume === SEPARATE && known.ownContents.delete(machine.nodeId) && !isUnusedData)
    fail(known, 3, `${machine.name} removes ${volume}, which a service mounts`);
  if (pruneAtMs !== undefined && volume.includes('_moved_'))
    fail(known, 3, `${machine.name} prunes ${volume}, which may be the last copy`);
  if (!holdersOf(known, volume).includes(machine)) return;
  if (isUnusedData) {
    known.counts['prunes of unused data']++;
    begin(known, 'remove', volume).endedAtMs = known.inputs.schedule.nowMs();
  } else if (isOnlyCopy(known, volume, machine)) {
    fail(known, 3, `${machine.name} removes the only copy of volume ${volume}, which the user has not named`);
  }
}

/** Checks that an order that has succeeded has put the right content in place. */
function succeed(known: Knowledge, order: Order): void {
  const { volume, kind, contents } = order;
  // A task has used the new content already, or will create it.
  if (!known.orders.has(order) || kind === 'remove') return;
  for (const machine of order.machine === undefined ? known.nodes : [order.machine]) {
    const folder = machine.volumes.folders.get(volume);
    if (folder === undefined || !contents.has(contentOf(folder))) continue;
    for (const other of ordersOf(known, volume)) {
      if (other === order || (other.kind !== 'remove' && other.endedAtMs !== undefined))
        known.orders.delete(other);
    }
    accept(known, volume, contentOf(folder), machine);
    return;
  }
  if (ordersOf(known, volume).some((other) => other.kind === 'remove')) return;
  fail(
    known,
    kind === 'restore' ? 4 : 2,
    `the ${kind} of volume ${volume} succeeds, but its tasks see other files`,
  );
}

function noteAdded(known: Knowledge, machine: NodeMachine, volume: string, folder: Folder): void {
  const content = contentOf(folder);
  for (const order of ordersOf(known, volume)) {
    const isFitting = order.kind === 'adopt' || (order.kind === 'reset' && content.rows.size === 0);
    if (isFitting && order.machine === machine && isUndecided(known, order)) order.contents.add(content);
  }
}

function isUndecided({ inputs }: Knowledge, { endedAtMs }: Order): boolean {
  return endedAtMs === undefined || inputs.schedule.nowMs() - endedAtMs < UNCERTAIN_MS;
}

function expectationOf(known: Knowledge, volume: string): (content: Content) => boolean {
  const rows = [...ledgerOf(known, volume).rows];
  const orders = ordersOf(known, volume);
  return (content) =>
    rows.every((row) => content.rows.has(row)) ||
    orders.some((order) => order.kind === 'remove' || allows(order, content));
}

export function createOracle(options: OracleOptions) {
  const known: Knowledge = {
    ...options,
    ledgers: new Map(),
    ledgerOfContent: new Map(),
    orders: new Set(),
    mountedSinceMs: new Map(),
    ownContents: new Map(),
    prunes: new Map(),
  };
  const { schedule } = options.inputs;
  return {
    /** Called before a container starts. */
    noteStart: (machine: NodeMachine, container: Container) => checkStart(known, machine, container),
    /** Called when a task has acknowledged a row. */
    noteRow(content: Content, row: number): void {
      options.counts.rows++;
      known.ledgerOfContent.get(content)?.rows.add(row);
    },
    noteCopy({ nodeId }: NodeMachine, volume: string, from: Content, to: Content): void {
      to.copyOf = from;
      ledgerOf(known, volume).nodeIds.add(nodeId);
    },
    noteAdded: (machine: NodeMachine, volume: string, folder: Folder) =>
      noteAdded(known, machine, volume, folder),
    /** Called before a folder is deleted or renamed. */
    noteRemoving: (machine: NodeMachine, volume: string) => checkRemoval(known, machine, volume),
    noteRestored(volume: string, content: Content): void {
      for (const order of ordersOf(known, volume)) if (order.kind === 'restore') order.contents.add(content);
    },
    /** Called with the names that the services of the user mount. */
    noteMounted(names: ReadonlySet<string>): void {
      for (const name of known.mountedSinceMs.keys()) if (!names.has(name)) known.mountedSinceMs.delete(name);
      for (const name of names)
        if (!known.mountedSinceMs.has(name)) known.mountedSinceMs.set(name, schedule.nowMs());
    },
    /** Returns a function for the end of the prune. */
    beginPrune(machine: NodeMachine): () => void {
      known.prunes.set(machine, schedule.nowMs());
      return () => known.prunes.delete(machine);
    },
    begin: (kind: Order['kind'], volume: string, machine?: NodeMachine) =>
      begin(known, kind, volume, machine),
    /** `refused` means that the order has changed nothing. */
    end(order: Order, outcome: 'done' | 'refused' | 'unknown'): void {
      order.endedAtMs = schedule.nowMs();
      if (outcome === 'done') succeed(known, order);
      if (outcome === 'refused') known.orders.delete(order);
    },
    /** Returns a test for whether a content has everything that the volume has now. */
    expectationOf: (volume: string) => expectationOf(known, volume),
    /** Returns whether the folder on this machine certainly is not the volume, and another machine has the data. */
    isLeftover(volume: string, machine: NodeMachine): boolean {
      const holders = holdersOf(known, volume);
      const isCertain =
        ordersOf(known, volume).length === 0 && !ledgerOf(known, volume).nodeIds.has(machine.nodeId);
      return (
        isCertain && machine.volumes.folders.has(volume) && holders.length > 0 && !holders.includes(machine)
      );
    },
    /** Returns the mounted volumes of which this node has the only copy. */
    onlyCopiesOn: (machine: NodeMachine): readonly string[] => [
      ...(known.mountedSinceMs.has(SEPARATE) && hasOwnData(known, machine) ? [SEPARATE] : []),
      ...TRACKED.filter(
        (volume) =>
          known.mountedSinceMs.has(volume) &&
          isOnlyCopy(known, volume, machine) &&
          ledgerOf(known, volume).nodeIds.has(machine.nodeId),
      ),
    ],
    hasOwnData: (machine: NodeMachine) => hasOwnData(known, machine),
    /** Called before the user accepts an empty folder as the node's own volume. */
    giveUpOwn: ({ nodeId }: NodeMachine) => void known.ownContents.delete(nodeId),
    /** Returns whether the data is certainly on one of the nodes that pass the test. */
    isSafe(volume: string, isPresent: (nodeId: string) => boolean): boolean {
      const { rows, nodeIds } = ledgerOf(known, volume);
      return rows.size > 0 && ordersOf(known, volume).length === 0 && [...nodeIds].every(isPresent);
    },
    holdersOf: (volume: string) => holdersOf(known, volume),
  };
}
