import { describeError } from '../../lib/errors.ts';
import { createWakeup } from '../../lib/time/timing.ts';
import { pause } from '../../platform/system-clock.ts';
import type { EtcdContext } from './context.ts';
import { compare, type Difference, type ListedKey, type Listing, repairFor } from './core/etcd-request.ts';
import type { Follower } from './follower.ts';
import type { Campaign } from './leader-term.ts';
import { KEYS_PER_PAGE, rangeOf, readOutline } from './loader.ts';
import type { Snapshots } from './snapshots.ts';

/** The minimum interval between two audits. */
const MIN_PAUSE_MS = 1_000;

interface AuditOptions extends EtcdContext {
  readonly campaign: Campaign;
  readonly follower: Follower;
  readonly snapshots: Snapshots;
  readonly everyMs: number;
}

export interface Audit {
  /** Requests an audit soon, because another program may have changed the data in etcd. */
  requestSoon(): void;
}

/** Regularly compares the data in etcd with the state in memory, and repairs differences. */
export function startAudit(options: AuditOptions): Audit {
  const { clock, log, signal, everyMs } = options;
  const wakeup = createWakeup(signal);
  const run = async (): Promise<void> => {
    while (!signal.aborted) {
      const cancelTimer = clock.schedule(everyMs, wakeup.wake);
      await wakeup.next();
      cancelTimer();
      if (signal.aborted) return;
      await audit(options).catch((thrown: unknown) => {
        if (signal.aborted) return;
        log('warn', 'Cannot compare the contents of etcd with the state in memory.', {
          error: describeError(thrown),
        });
      });
      await pause(clock, Math.min(MIN_PAUSE_MS, everyMs), signal);
    }
  };
  void run();
  return { requestSoon: wakeup.wake };
}

async function audit(options: AuditOptions): Promise<void> {
  const { journal, campaign, follower, snapshots, log } = options;
  const index = journal.index();
  const leaderTerm = campaign.leaderTerm();
  const { isLeader } = campaign.leadership();
  const listing = await listKeys(options);
  const differences = compare(listing, { index, revisionOf: journal.revisionOf });
  // While this manager takes over as leader, it repairs the data anyway.
  const isTakingOver = leaderTerm !== undefined && !isLeader;
  if (differences.length === 0 || isTakingOver || campaign.leaderTerm() !== leaderTerm) return;
  const repair = repairFor(differences, listing, isLeader);
  log('error', 'The contents of etcd differ from what the managers wrote.', {
    differences: differences.length,
    first: describe(differences[0]),
    snapshot: repair.writesSnapshot,
    takeOver: repair.stepsDown,
    reload: repair.reloads,
  });
  if (repair.writesSnapshot && leaderTerm !== undefined) await snapshots.write(leaderTerm);
  if (repair.stepsDown) leaderTerm?.lose('someone else wrote to the log');
  if (repair.reloads) follower.reload();
}

function describe(difference: Difference | undefined): string {
  if (difference === undefined) return '';
  const { kind, index } = difference;
  return index === undefined ? kind : `${kind} ${index}`;
}

async function listKeys({ client, keys }: EtcdContext): Promise<Listing> {
  const outline = await readOutline(client, keys);
  const { revision, latest, lastIndex, isHeadValid, isLatestValid, leader, headTerm } = outline;
  const options = { revision, limit: KEYS_PER_PAGE, isKeysOnly: true };
  const entries: ListedKey[] = [];
  for await (const { key, modRevision, version } of rangeOf(client, keys.log, options)) {
    entries.push({ number: keys.indexOf(key), modRevision, version });
  }
  const foundChunks: ListedKey[] = [];
  if (latest !== undefined) {
    const chunks = keys.chunks(latest.id);
    for await (const { key, modRevision, version } of rangeOf(client, chunks, options)) {
      foundChunks.push({ number: Number(key.slice(chunks.key.length)), modRevision, version });
    }
  }
  return {
    lastIndex,
    isHeadValid,
    isLatestValid,
    isLeaderSettled: leader !== undefined && leader.createRevision === headTerm,
    entries,
    snapshot:
      latest === undefined ? undefined : { index: latest.index, chunks: latest.chunks, found: foundChunks },
  };
}
