import { removeNamedVolume } from '../../../../agent/volumes/volume-claims.ts';
import { SkepError } from '../../../../lib/errors.ts';
import type { Order } from '../../checks/volume-oracle.ts';
import type { Control, Shell } from '../../cluster/shell.ts';
import type { World } from '../../cluster/world.ts';
import type { NodeMachine } from '../../node/machine.ts';

/* The commands with which the user gives up the rows of a volume. The oracle has to know each of them. */

export const DESTINATION = 's3:https://backups.example/skep';
const REFUSALS: readonly string[] = [
  'FAILED_PRECONDITION',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'INVALID_ARGUMENT',
];

export interface User {
  readonly world: World;
  readonly shell: Shell;
  /** The volumes for which the user is waiting for the answer to an order. */
  readonly busy: Set<string>;
}

/** Runs the work of an order, in the process that executes it. */
type Execute = (order: Order | undefined, work: () => Promise<unknown>) => Promise<void>;

/** Sends a command unless another order for the volume is running, and tells the oracle how it has ended. */
async function sendOrder(
  { world, busy }: User,
  volume: string,
  send: (execute: Execute) => Promise<boolean>,
): Promise<boolean> {
  const { oracle, counts } = world;
  if (busy.has(volume)) return false;
  let running: Order | undefined;
  const end = (outcome: 'done' | 'refused' | 'unknown'): void => {
    if (running === undefined) return;
    if (outcome === 'unknown') counts['orders without an answer']++;
    oracle.end(running, outcome);
    running = undefined;
  };
  busy.add(volume);
  const isDone = await send(async (order, work) => {
    running = order;
    try {
      await work();
      end('done');
    } catch (thrown) {
      const hasWritten = order?.kind !== 'adopt' && (order?.contents.size ?? 0) > 0;
      end(
        thrown instanceof SkepError && REFUSALS.includes(thrown.code) && !hasWritten ? 'refused' : 'unknown',
      );
      throw thrown;
    }
  });
  end('unknown');
  busy.delete(volume);
  return isDone;
}

export async function readAll<Message>(messages: AsyncIterable<Message>): Promise<readonly Message[]> {
  const all: Message[] = [];
  for await (const message of messages) all.push(message);
  return all;
}

function isSafe({ oracle }: World, volume: string, { store }: Pick<Control, 'store'>): boolean {
  return oracle.isSafe(volume, (nodeId) => store.view().nodes.has(nodeId));
}

export async function restore(
  user: User,
  volume: string,
  machine: NodeMachine | undefined,
  stop: boolean,
): Promise<void> {
  const { oracle, counts, nodes } = user.world;
  const node = machine?.nodeId ?? '';
  const backup = { volume, to: DESTINATION };
  const request = { backup, id: '', into: '', stop, verify: false, environment: {}, secret: '', node };
  const isAfterLoss = !oracle.isSafe(volume, (id) =>
    nodes.some(({ nodeId, daemon }) => nodeId === id && daemon !== undefined),
  );
  const isDone = await sendOrder(user, volume, (execute) =>
    user.shell.onLeader(
      `volume backup restore ${volume} --node ${node} --stop=${stop}`,
      ({ volumes, call }) =>
        execute(oracle.begin('restore', volume, machine), () =>
          readAll(volumes.restoreBackup(request, call)),
        ),
    ),
  );
  if (isDone) counts.restores++;
  if (isDone && isAfterLoss) counts['restores after a loss']++;
}

export async function replace(
  user: User,
  kind: 'reset' | 'adopt',
  volume: string,
  machine: NodeMachine,
  stop: boolean,
): Promise<void> {
  const { oracle, counts } = user.world;
  const request = {
    name: volume,
    node: machine.nodeId,
    content: kind === 'reset' ? 'empty' : 'existing',
    stop,
  } as const;
  const isDone = await sendOrder(user, volume, (execute) =>
    user.shell.onLeader(
      `volume ${kind} ${volume} --node ${machine.nodeId} --stop=${stop}`,
      ({ volumes, call }) =>
        execute(oracle.begin(kind, volume, machine), () => readAll(volumes.replaceVolume(request, call))),
    ),
  );
  if (isDone) counts[kind === 'reset' ? 'resets' : 'adoptions']++;
}

/**
 * Removes the folder of a machine. A user who means a leftover does not give up the data, even if the command does not
 * say which node is meant. `where` is the place of the command: the machine itself, or a manager with or without --node.
 */
export async function remove(
  user: User,
  volume: string,
  machine: NodeMachine,
  where: 'there' | 'with node' | 'without node',
  force: boolean,
): Promise<void> {
  const { world, shell } = user;
  const { oracle, counts } = world;
  const { nodeId } = machine;
  let isLeftover = false;
  const orderOf = (isListed: boolean): Order | undefined => {
    isLeftover = isListed && oracle.isLeftover(volume, machine);
    return isLeftover ? undefined : oracle.begin('remove', volume);
  };
  const request = { reference: volume, force, ...(where === 'with node' ? { node: nodeId } : {}) };
  const text = `volume rm ${JSON.stringify(request)}`;
  const isDone = await sendOrder(user, volume, (execute) =>
    where === 'there'
      ? shell.onNode(text, machine, (parts) =>
          execute(orderOf(true), () => removeNamedVolume(parts, volume, force)),
        )
      : shell.onLeader(text, (control) => {
          const isListed =
            control.store.view().nodes.get(nodeId)?.description?.volumes?.includes(volume) === true;
          const order = orderOf(isListed && isSafe(world, volume, control));
          return execute(order, () => control.volumes.removeClusterVolume(request, control.call));
        }),
  );
  if (isDone) counts[isLeftover ? 'leftovers removed' : 'volumes removed']++;
}
