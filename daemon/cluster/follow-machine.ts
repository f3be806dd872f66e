// The facts about its machine that a node polls for its description.

import { readFile, stat } from 'node:fs/promises';
import { REBOOT_REQUIRED_PATH } from '../../lib/cluster/reboot-mark.ts';
import type { KeptState, ListeningPorts } from '../../lib/domain/objects.ts';
import { createListeners } from '../../lib/listeners.ts';
import { lastingPorts } from '../../lib/network/listening-ports.ts';
import { isSameData } from '../../lib/same-data.ts';
import type { Clock } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { readHostRoutes } from '../../platform/host-facts/host-routes.ts';
import { readListeningSockets } from '../../platform/host-facts/port-holders.ts';
import { sharePathsIn } from '../../platform/remote-storage.ts';

/** The facts change rarely, and no operation waits for a change. */
const CHECK_PERIOD_MS = 60_000;
const MAX_SHARES = 64;

export interface MachineFacts {
  /** The subnets that this node reaches without Skep. */
  readonly hostRoutes: readonly string[];
  readonly listeningPorts: ListeningPorts;
  readonly rebootRequiredSinceMs?: number;
  readonly sharePaths?: { readonly items: readonly string[] };
  readonly keptState?: KeptState;
}

export type KeptStateReader = () => Promise<KeptState | undefined>;

async function readMachine(listeningPorts: ListeningPorts, keptState?: KeptState): Promise<MachineFacts> {
  const request = await stat(REBOOT_REQUIRED_PATH).catch(() => undefined);
  const items = sharePathsIn(await readFile('/proc/self/mounts', 'utf8')).slice(0, MAX_SHARES);
  return {
    ...(items.length > 0 && { sharePaths: { items } }),
    hostRoutes: await readHostRoutes(),
    listeningPorts,
    ...(keptState && { keptState }),
    ...(request && { rebootRequiredSinceMs: Math.floor(request.mtimeMs) }),
  };
}

/** Resolves once the facts have been read for the first time. */
export async function followMachine(clock: Clock, keptState?: KeptStateReader) {
  const listeners = createListeners<[]>();
  let sockets = await readListeningSockets();
  let current = await readMachine(lastingPorts(sockets, sockets), await keptState?.());
  const stop = runPeriodically(clock, CHECK_PERIOD_MS, async () => {
    const previous = sockets;
    sockets = await readListeningSockets();
    const next = await readMachine(lastingPorts(sockets, previous), await keptState?.());
    if (isSameData(next, current)) return;
    current = next;
    listeners.call();
  });
  return { current: () => current, onChange: listeners.add, close: stop };
}
