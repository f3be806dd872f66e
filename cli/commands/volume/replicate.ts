import type { VolumeReplicas } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { COPIES, parseReplicas, replicationLine } from '../../../lib/services/replicated-volumes.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { awaitDone, type OperationState } from '../await-done.ts';

/** How long a volume may stay without protection for the same reason, before the command fails. */
const PATIENCE_MS = 60_000;

export function replicasFlags(flags: Flags): VolumeReplicas {
  return parseReplicas(textFlag(flags, 'copies'), textFlag(flags, 'size'));
}

/** Waits until the volume has the copies and the size that it should. Throws if it does not get them. */
export async function awaitReplication(context: Context, name: string, isQuiet = false): Promise<void> {
  const { terminal } = context;
  let last = { reason: '', sinceMs: terminal.nowMs() };
  const check = async (): Promise<OperationState> => {
    const { volumes } = await context.control().listClusterVolumes({});
    const { replication, volume } = volumes.find((row) => row.name === name && row.replication) ?? {};
    if (replication === undefined) return { line: `${name} is an ordinary volume`, isDone: true };
    const { state, reason } = replication;
    const isCopying = volume?.mirror?.reports.some(({ device }) => device?.connection === 'syncing');
    if (reason !== last.reason || state === 'changing' || isCopying)
      last = { reason, sinceMs: terminal.nowMs() };
    if (state === 'failed' || terminal.nowMs() - last.sinceMs > PATIENCE_MS) {
      throw failedPrecondition(`volume ${name} is ${state === 'failed' ? 'unchanged' : state}: ${reason}`, {
        help: 'the managers keep trying, and skep volume ls shows the state; skep volume replicate tries again at once',
      });
    }
    const isDone = state === 'protected' || state === 'unplaced';
    return { line: `${name}: ${isDone ? replicationLine(replication) : reason}`, isDone };
  };
  await awaitDone(context, { name: 'replication', check, isQuiet });
}

export function addReplicaOptions(command: SkepCommand): void {
  command
    .option(
      '--copies <count>',
      `${COPIES}: keep the volume on two nodes, so that it survives one; 1: on one node`,
    )
    .option('--size <bytes>', 'Size of a volume with copies, such as 20g');
}

export function addReplicate(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('replicate')
    .description('Give a volume a second copy, grow it, or end its replication');
  command.argument('<volume>').option('-d, --detach', 'Exit immediately instead of waiting for the result');
  addReplicaOptions(command);
  command.action(async (name: string, flags: Flags) => {
    await context.control().replicateVolume({ name, ...replicasFlags(flags) });
    context.terminal.writeOut(`${name}\n`);
    if (flags.detach !== true) await awaitReplication(context, name);
  });
}
