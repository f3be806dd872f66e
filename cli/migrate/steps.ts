// The steps of a switch and of its undo. Each is stored before it begins (docs/decisions/0068-migration.md).

import { describeError, failedPrecondition } from '../../lib/errors.ts';
import { DEPLOY_TIMEOUT_MS } from '../../lib/services/deploys.ts';
import { describeWrites, handOverCopies, makeLastCopies, markPaths, requireCopiesInUse } from './copies.ts';
import { type Migration, titleOf } from './core/record.ts';
import {
  requireNoStrays,
  requireServices,
  requireUnchanged,
  requireWayBack,
  returnToDocker,
  stopInDocker,
  stopStrays,
} from './docker-side.ts';
import { awaitReleasedPorts, returnUdpClients } from './ports.ts';
import { advance, endMigration } from './records.ts';
import type { Session } from './session.ts';
import { awaitSites } from './sites.ts';
import {
  openPorts,
  removeFromSkep,
  requireNoHiddenWriter,
  requireNoneInSkep,
  requireNoRival,
  servicesInSkep,
  startClosed,
} from './skep-side.ts';
import { forEach } from './waiting.ts';

export interface UndoOptions {
  readonly timeoutMs: number;
  /** Brings back what is left, and trusts that tasks of Skep that cannot be reached have stopped. */
  readonly isForced: boolean;
  readonly confirm: (question: string) => Promise<boolean>;
}

const command = (name: string, { names }: Migration) => `skep migrate ${name} ${names[0]}`;
const isInSkep = ({ step }: Migration) => step !== 'stopping' && step !== 'returning';

async function requireSameSkep({ context }: Session, migration: Migration): Promise<void> {
  if ((await context.control().getCluster({})).id === migration.clusterId) return;
  throw failedPrecondition(`${titleOf(migration)} was switched to another swarm of Skep`, {
    help: 'choose that one with skep cluster use or --host',
  });
}

async function tellWrites(session: Session, migration: Migration): Promise<void> {
  const writes = await describeWrites(session, migration);
  session.say(
    writes.length === 0
      ? 'So far, no copied file has changed in Skep.'
      : `Docker continues with its data from before the switch. It will lack the writes to:\n  ${writes.join('\n  ')}\nSkep keeps its copies.`,
  );
}

async function goBack(
  session: Session,
  migration: Migration,
  { timeoutMs, isForced }: Omit<UndoOptions, 'confirm'>,
  asksSkep: boolean,
): Promise<void> {
  if (asksSkep && !isForced) await requireServices(session, migration);
  try {
    if (asksSkep) {
      if (!isForced) await requireNoHiddenWriter(session, migration);
      await advance(session, migration, 'leaving');
      session.say(`Stopping ${titleOf(migration)} in Skep`);
      await removeFromSkep(session, migration);
      if (!isForced) await requireNoHiddenWriter(session, migration);
    }
    if (isInSkep(migration) || isForced) await stopStrays(session, migration);
    await advance(session, migration, 'returning');
    session.say(`Starting ${titleOf(migration)} in Docker`);
    await returnToDocker(session, migration, timeoutMs);
    await returnUdpClients(session, migration);
    if (!isInSkep(migration) && !isForced) await requireNoStrays(session, migration);
    await markPaths(session, migration, 'undone').catch((thrown) => session.warn(describeError(thrown)));
    await endMigration(session, migration);
  } catch (thrown) {
    throw failedPrecondition(`${titleOf(migration)} is not back in Docker yet: ${describeError(thrown)}`, {
      help: `continue with ${command('undo', migration)}`,
    });
  }
  await requireServices(session, migration);
}

/** Does the steps that are left. If one fails before clients were let in, Docker's services return. */
export async function continueSwitch(session: Session, begun: Migration, timeoutMs: number): Promise<void> {
  const title = titleOf(begun);
  if (begun.step === 'leaving' || begun.step === 'returning')
    throw failedPrecondition(`${title} is on its way back to Docker`, {
      help: `finish that with ${command('undo', begun)}`,
    });
  await requireSameSkep(session, begun);
  if (begun.step === 'switched') {
    session.say(`${title} has already moved to Skep`);
    return requireUnchanged(session, begun);
  }
  let migration = begun;
  try {
    if (migration.step === 'stopping') {
      session.say(`Stopping ${title} in Docker`);
      await stopInDocker(session, migration);
      session.say('Copying the last changes');
      await forEach([makeLastCopies, awaitReleasedPorts], (work) => work(session, migration));
      await requireNoneInSkep(session, migration.services);
      migration = await advance(session, migration, 'starting');
    }
    await requireUnchanged(session, migration);
    if (migration.step === 'starting') {
      session.say(`Starting ${title} in Skep`);
      await handOverCopies(session, migration);
      await startClosed(session, migration, timeoutMs);
      await requireCopiesInUse(session, migration);
      await awaitSites(session, migration, timeoutMs);
      await requireUnchanged(session, migration);
      migration = await advance(session, migration, 'opening');
    }
    session.say('Opening the ports');
    await openPorts(session, migration, timeoutMs);
    await awaitSites(session, migration, timeoutMs);
    await advance(session, migration, 'switched');
  } catch (thrown) {
    const failure = `the switch of ${title} has failed: ${describeError(thrown)}`;
    // Workers and tunnels may have run for hours since a command was killed.
    const mayHaveWrites =
      (begun.hasOtherEntrance || begun.step === 'starting') &&
      begun.data.some(({ isCopied, isWritten }) => isCopied && isWritten);
    if (migration.step === 'opening' || (migration.step === 'starting' && mayHaveWrites))
      throw failedPrecondition(failure, {
        help: `clients may already use Skep; run ${command('switch', begun)} again, or ${command('undo', begun)}`,
      });
    session.warn(failure);
    if (isInSkep(migration)) await tellWrites(session, migration);
    await goBack(session, migration, { timeoutMs: DEPLOY_TIMEOUT_MS, isForced: false }, isInSkep(migration));
    throw failedPrecondition(failure, { help: 'it runs in Docker again' });
  }
  session.say(`${title} runs in Skep. Docker keeps its data, for ${command('undo', begun)}`);
}

/** Says what an undo costs. Returns false if it has to do without Skep. */
async function announceUndo(session: Session, migration: Migration, isForced: boolean): Promise<boolean> {
  const control = session.context.control();
  const answers = await control.getCluster({}).then(
    () => true,
    (thrown) => {
      if (isForced) return false;
      throw failedPrecondition(`Skep does not answer: ${describeError(thrown)}`, {
        help: 'if none of its tasks can run any more, add --force',
      });
    },
  );
  if (answers) {
    await requireSameSkep(session, migration);
    if (!isForced) await requireNoRival(session, migration);
    const { repositories } = await control.listRepositories({});
    const followed = repositories.find(({ spec }) => migration.names.includes(spec.name))?.spec.name;
    if (followed !== undefined)
      throw failedPrecondition(`the repository of stack ${followed} would deploy it again`, {
        help: `first run skep gitops rm ${followed}`,
      });
    const names = (await servicesInSkep(session, migration.services)).map(({ spec }) => spec.name);
    if (names.length > 0)
      session.say(
        `This removes from Skep, with all later changes of their settings: ${names.sort().join(', ')}`,
      );
  }
  await requireUnchanged(session, migration).catch((thrown) =>
    session.warn(`${describeError(thrown)}; tasks that lack the earlier data are replaced`),
  );
  await tellWrites(session, migration);
  if (migration.data.some(({ isCopied, isWritten }) => isCopied && isWritten))
    session.say('Docker also gets nothing that a program such as Redis only saves when it stops.');
  return answers;
}

export async function undo(
  session: Session,
  migration: Migration,
  { timeoutMs, isForced, confirm }: UndoOptions,
): Promise<void> {
  const title = titleOf(migration);
  const isServing = isInSkep(migration) && migration.step !== 'leaving';
  if (isServing && !isForced) await requireWayBack(session, migration);
  const asksSkep = isInSkep(migration) && (await announceUndo(session, migration, isForced));
  if (isServing && !(await confirm(`Return ${title} to Docker?`)))
    throw failedPrecondition('nothing was changed', { help: 'answer y, or add --yes' });
  await goBack(session, migration, { timeoutMs, isForced }, asksSkep);
  session.say(`${title} runs in Docker again`);
}
