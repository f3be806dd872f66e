import { setTimeout as pause } from 'node:timers/promises';
import type { Node } from '../../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../../lib/errors.ts';
import type { ContainerUsage } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { formatList } from '../../format/list.ts';
import {
  applyKey,
  TOP_ORDERS,
  TOP_VIEWS,
  type TopData,
  type TopOrder,
  type TopState,
  type TopView,
  topColumns,
  topPageRows,
  topRows,
  topTable,
  topWindow,
} from '../../format/top-list.ts';
import { createLiveDisplay, untilInterrupted } from '../../terminal.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';

/** Nodes that do not answer in this time are shown without data. */
const NODE_TIMEOUT_MS = 5_000;
/** The pause between measurements, each of which takes half a second. */
const PAUSE_MS = 1_500;

export interface TopOptions {
  readonly sort?: string;
  readonly format?: string;
  readonly stream: boolean;
}

const DESCRIPTIONS: Readonly<Record<TopView, string>> = {
  tasks: 'Display the resource usage of tasks in the swarm, highest first',
  services: 'Display the resource usage of services',
  nodes: 'Display the load of nodes and the resource usage of their tasks',
};

async function usagesOf(
  context: Context,
  references: readonly string[],
  signal: AbortSignal,
): Promise<readonly ContainerUsage[]> {
  const settings = { signal, timeoutMs: NODE_TIMEOUT_MS };
  const usages: ContainerUsage[] = [];
  try {
    const answers = context.containers().stats({ references, stream: false }, settings);
    for await (const { containers } of answers) usages.push(...containers);
  } catch (thrown) {
    // An unreachable node or a stopped task must not prevent showing the other tasks.
    if (signal.aborted || !(thrown instanceof SkepError)) throw thrown;
  }
  return usages;
}

/** Returns load averages by node ID. Nodes that are unreachable or run an earlier version of Skep are omitted. */
async function loadsOf(
  context: Context,
  nodes: readonly Node[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number>> {
  const loads = new Map<string, number>();
  const ask = async ({ id }: Node): Promise<void> => {
    try {
      const settings = { signal, timeoutMs: NODE_TIMEOUT_MS };
      loads.set(id, (await context.holdings().nodeLoad({ reference: id }, settings)).loadAverage);
    } catch (thrown) {
      if (signal.aborted || !(thrown instanceof SkepError)) throw thrown;
    }
  };
  await Promise.all(nodes.filter(({ status }) => status.state === 'ready').map(ask));
  return loads;
}

async function readData(context: Context, view: TopView, signal: AbortSignal): Promise<TopData> {
  const all = { serviceReferences: [], nodeReferences: [], desiredRunning: false };
  const [{ nodes }, { tasks }] = await Promise.all([
    context.control().listNodes({}, { signal }),
    context.control().listTasks(all, { signal }),
  ]);
  const running = tasks.filter(({ status }) => status.state === 'RUNNING');
  const taskIdsByNode = nodes.map(({ id }) =>
    running.filter(({ nodeId }) => nodeId === id).map((task) => task.id),
  );
  const [loads, ...answers] = await Promise.all([
    view === 'nodes' ? loadsOf(context, nodes, signal) : new Map<string, number>(),
    ...taskIdsByNode
      .filter(({ length }) => length > 0)
      .map((references) => usagesOf(context, references, signal)),
  ]);
  return { nodes, tasks: running, usages: new Map(answers.flat().map((usage) => [usage.id, usage])), loads };
}

function orderOf({ sort = 'cpu' }: TopOptions): TopOrder {
  const order = TOP_ORDERS.find((known) => known === sort);
  if (order !== undefined) return order;
  throw new UsageError(`invalid --sort "${sort}"`, `use ${TOP_ORDERS.join(', ')}`);
}

/** Refreshes the view every two seconds and after each key, until the user quits. */
async function showLive(
  context: Context,
  view: TopView,
  order: TopOrder,
  signal: AbortSignal,
): Promise<void> {
  const { terminal } = context;
  const screen = createLiveDisplay((text) => terminal.writeOut(text), terminal.nowMs);
  const rowsOfTerminal = () => terminal.size()?.rows ?? Number.POSITIVE_INFINITY;
  const quit = new AbortController();
  const stop = AbortSignal.any([signal, quit.signal]);
  const hasKeys = terminal.inputIsTerminal;
  let state: TopState = { order, scrolledRows: 0 };
  let latest: TopData | undefined;
  const draw = (): void => {
    if (latest === undefined) return;
    const width = terminal.columns() - 1;
    const table = topTable(view, topRows(view, latest, state.order), width);
    const lines = topWindow(table, state, rowsOfTerminal(), hasKeys);
    screen.show(() => lines.map((line) => line.slice(0, width)), true);
  };
  const press = (key: string): void => {
    const rows = latest === undefined ? 0 : topRows(view, latest, state.order).length;
    const next = applyKey(state, key, { rows, pageRows: topPageRows(rowsOfTerminal()) });
    if (next === undefined) quit.abort();
    else {
      state = next;
      draw();
    }
  };
  const stopReadingKeys = hasKeys ? terminal.onKeys(press) : () => undefined;
  try {
    while (!stop.aborted) {
      latest = await readData(context, view, stop);
      draw();
      await pause(PAUSE_MS, undefined, { signal: stop });
    }
  } catch (thrown) {
    if (!quit.signal.aborted) throw thrown;
  } finally {
    stopReadingKeys();
  }
}

export async function showTop(context: Context, view: TopView, options: TopOptions): Promise<void> {
  const { terminal } = context;
  const order = orderOf(options);
  await untilInterrupted(terminal, async (signal) => {
    if (options.stream && terminal.interactive && options.format === undefined) {
      return showLive(context, view, order, signal);
    }
    for (;;) {
      const rows = topRows(view, await readData(context, view, signal), order);
      const text = formatList(topColumns(view), rows, options, ({ name }) => name);
      await terminal.writeBytes(Buffer.from(text));
      if (!options.stream) return;
      await pause(PAUSE_MS, undefined, { signal });
    }
  });
}

/**
 * Adds `skep top tasks`, `services` and `nodes`. For compatibility with Docker, a container with one of these names
 * takes precedence: the view is shown only when `showProcesses` throws NOT_FOUND.
 */
export function addTopViews(
  top: SkepCommand,
  context: Context,
  showProcesses: (reference: string, psArguments: readonly string[]) => Promise<void>,
): void {
  // Disables the `help` subcommand, because a container may be named `help`.
  top.helpCommand(false);
  for (const view of TOP_VIEWS) {
    const command = top.command(view).description(DESCRIPTIONS[view]);
    command
      .option('--sort <figure>', `Sort order: ${TOP_ORDERS.join(' or ')} (default cpu)`)
      .option('--no-stream', 'Print only the first result')
      .option(
        '--format <template>',
        'Format output as table, json, or with a Go template such as {{.Name}}: {{.CPUs}}',
      )
      .allowUnknownOption()
      .allowExcessArguments();
    command.action(async (options: TopOptions) => {
      const [, ...words] = top.args;
      try {
        return await showProcesses(view, words);
      } catch (thrown) {
        if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
      }
      const [unknown] = command.args;
      if (unknown !== undefined) {
        throw new UsageError(`unknown argument "${unknown}" for skep top ${view}`, `skep top ${view} --help`);
      }
      return showTop(context, view, options);
    });
  }
}
