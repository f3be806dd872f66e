import { describeError, failedPrecondition, notFound } from '../../lib/errors.ts';
import { DEPLOY_TIMEOUT_MS } from '../../lib/services/deploys.ts';
import { readPasswords } from '../commands/cluster/servers.ts';
import { requireOfManagers } from '../commands/earlier-releases/managers.ts';
import type { Context } from '../context.ts';
import { durationFlag, type Flags, wordFlag } from '../flag-values.ts';
import { FAILURE_EXIT_CODE, type SkepCommand } from '../usage.ts';
import {
  addAccessOptions,
  addChoiceOptions,
  readChoices,
  requireKnownNames,
  saveChoices,
} from './choices.ts';
import { type Item, leftBehind, makePlan, obstaclesOf } from './core/plan.ts';
import { type Move, titleOf } from './core/record.ts';
import { formatReport, reportOf } from './core/report.ts';
import { pauseAllBut, requireUnchanged, requireWayBack } from './docker-side.ts';
import { prepareFiles, prepareGroup, prepareNetworks, prepareNodes } from './prepare.ts';
import { beginMigration, readMigrations } from './records.ts';
import { removeReader } from './secrets.ts';
import { type Session, withLock, withSession } from './session.ts';
import { withLogins } from './skep-side.ts';
import { continueSwitch, undo } from './steps.ts';
import { measureAll, survey } from './survey.ts';

/** The services are down meanwhile, so this is shorter than for other deploys. */
const START_TIMEOUT_MS = 180_000;

type Work = (session: Session) => Promise<void>;

async function reading(context: Context, flags: Flags, work: Work): Promise<void> {
  const choices = await readChoices(context.terminal.environment, flags);
  await withSession(context, choices, await readPasswords(context, flags.sudoPasswordStdin === true), work);
}

function changing(context: Context, flags: Flags, work: Work): Promise<void> {
  // A closed terminal or pipe must not end a switch half-way.
  context.terminal.onOutputLost(() => undefined);
  const stopListening = context.terminal.onSignals(['SIGINT'], (signal) => {
    context.terminal.writeError(
      '\nInterrupted. Services may be down: run this again, or see skep migrate plan\n',
    );
    stopListening();
    process.kill(process.pid, signal);
  });
  return reading(context, flags, (unlocked) =>
    withLock(unlocked, async (session) => {
      await pauseAllBut(session, undefined);
      await removeReader(session);
      await work(session);
    }),
  ).finally(stopListening);
}

function asker({ context: { terminal } }: Session, flags: Flags) {
  return async (question: string) =>
    flags.yes === true ||
    (terminal.inputIsTerminal && /^y(es)?$/i.test((await terminal.readLine(`${question} [y/N] `)).trim()));
}

async function readPlan(session: Session, flags: Flags) {
  const facts = await survey(session);
  requireKnownNames(facts, flags);
  await saveChoices(session.context.terminal.environment, session.choices);
  const begun = await readMigrations(session);
  return { session, facts, begun, plan: makePlan(facts, begun), confirm: asker(session, flags) };
}

async function readPlanForSkep(session: Session, flags: Flags) {
  await session.context.control().listNodes({});
  await requireOfManagers(session.context, 'deploys', 'a migration');
  return readPlan(session, flags);
}

type Named = Pick<Move, 'names'> & { readonly services: readonly { readonly name: string }[] };

function findGroup<Kind extends Named>(groups: readonly Kind[], name: string): Kind | undefined {
  return (
    groups.find(({ names }) => names.includes(name)) ??
    groups.find(({ services }) => services.some((one) => one.name === name))
  );
}

function requireGroup<Kind extends Named>(groups: readonly Kind[], name: string): Kind {
  const group = findGroup(groups, name);
  if (group !== undefined) return group;
  throw notFound(`Docker has no stack or service ${name} that is left to move`, {
    help: 'skep migrate plan lists the groups',
  });
}

function showPlan(context: Context, flags: Flags): Promise<void> {
  const { terminal } = context;
  const isJson = wordFlag(flags, 'format', ['json']) !== undefined;
  return reading(context, flags, async (session) => {
    const { facts, plan, begun } = await readPlan(session, flags);
    const report = reportOf(facts, plan, begun, await measureAll(session, facts, plan));
    terminal.writeOut(
      isJson ? `${JSON.stringify(report, undefined, 2)}\n` : formatReport(report, Date.now()),
    );
  });
}

async function prepare(session: Session, names: readonly string[], flags: Flags): Promise<void> {
  const preparation = await readPlanForSkep(session, flags);
  const { plan } = preparation;
  const groups =
    names.length === 0 ? plan.groups : new Set(names.map((name) => requireGroup(plan.groups, name)));
  await prepareNodes(preparation);
  if (plan.groups.length === 0) session.say('No group is left to move');
  for (const group of groups) {
    try {
      await prepareGroup(preparation, group);
      session.say(`Ready for skep migrate switch ${group.names[0]}`);
    } catch (thrown) {
      session.context.terminal.writeError(`Error: ${describeError(thrown)}\n`);
      session.context.exitWith(FAILURE_EXIT_CODE);
    }
  }
  if (names.length > 0) return;
  const isSupported = (item: Item) => obstaclesOf([item]).length === 0;
  await prepareNetworks(preparation, plan.networks.filter(isSupported));
  for (const { name } of await prepareFiles(preparation, plan.files.filter(isSupported)))
    session.warn(`secret ${name}, which no service uses, was not copied`);
}

async function switchGroup(session: Session, name: string, flags: Flags): Promise<void> {
  const timeoutMs = durationFlag(flags, 'waitTimeout') || START_TIMEOUT_MS;
  let migration = findGroup(await readMigrations(session), name);
  if (migration === undefined) {
    const preparation = await readPlanForSkep(session, flags);
    const group = requireGroup(preparation.plan.groups, name);
    for (const left of leftBehind(preparation.facts, group.networks))
      session.warn(`service ${left.name}: ${left.notes[0]?.text}`);
    const isMore = titleOf(group) !== name && obstaclesOf(group.items).length === 0;
    if (isMore && !(await preparation.confirm(`Stop and move all of ${titleOf(group)}?`)))
      throw failedPrecondition(`${name} only moves with all of ${titleOf(group)}`, {
        help: 'add --yes to move them',
      });
    await prepareNodes(preparation);
    const move = await prepareGroup(preparation, group);
    await requireUnchanged(session, move);
    await requireWayBack(session, move);
    migration = await beginMigration(session, move);
  }
  await continueSwitch(
    session,
    flags.withRegistryAuth === true ? await withLogins(session, migration) : migration,
    timeoutMs,
  );
}

async function undoGroup(session: Session, name: string, flags: Flags): Promise<void> {
  const timeoutMs = durationFlag(flags, 'waitTimeout') || DEPLOY_TIMEOUT_MS;
  const migration = findGroup(await readMigrations(session), name);
  if (migration === undefined)
    throw notFound(`no switch of ${name} is recorded`, {
      help: 'skep migrate plan shows where each group is',
    });
  await saveChoices(session.context.terminal.environment, session.choices);
  await undo(session, migration, {
    timeoutMs,
    isForced: flags.force === true,
    confirm: asker(session, flags),
  });
}

export function addMigrate(program: SkepCommand, context: Context): void {
  const parent = program.command('migrate').description('Move a running Docker Swarm to Skep');
  const planning = parent
    .command('plan')
    .description('Show what would move, and how; changes nothing')
    .option('--format <format>', 'Format output as json')
    .action((flags: Flags) => showPlan(context, flags));
  const preparing = parent
    .command('prepare')
    .description('Copy networks, secrets, images and data while Docker runs')
    .argument('[stack...]', 'only the groups of these stacks or services')
    .action((names: string[], flags: Flags) =>
      changing(context, flags, (session) => prepare(session, names, flags)),
    );
  const switching = parent
    .command('switch')
    .description('Stop the group of a stack or service in Docker, and start it in Skep')
    .argument('<stack>')
    .option('--wait-timeout <duration>', 'Return to Docker if the services need longer to start (default 3m)')
    .option('--with-registry-auth', 'Send registry authentication details to swarm agents')
    .action((name: string, flags: Flags) =>
      changing(context, flags, (session) => switchGroup(session, name, flags)),
    );
  const undoing = parent
    .command('undo')
    .description('Return a group to Docker, with its data from before the switch')
    .argument('<stack>')
    .option('--wait-timeout <duration>', "Maximum duration to wait for Docker's tasks (default 10m)")
    .option(
      '-f, --force',
      'Return although Skep does not answer or keeps a port or files, or Docker lacks a part',
    )
    .action((name: string, flags: Flags) =>
      changing(context, flags, (session) => undoGroup(session, name, flags)),
    );
  for (const command of [planning, preparing, switching]) addChoiceOptions(command);
  addAccessOptions(undoing);
  for (const command of [preparing, switching, undoing])
    command.option('-y, --yes', 'Answer all questions with yes');
}
