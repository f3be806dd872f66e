import assert from 'node:assert/strict';
import { orRollBack } from '../../../../cli/commands/git/refused-push.ts';
import { rollBackStack } from '../../../../cli/commands/stack/history.ts';
import type { Context } from '../../../../cli/context.ts';
import { isRunning } from '../../../../manager/orchestrator/slots.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { expectRunning } from '../../checks/success.ts';
import { runClient } from '../../cluster/command-line.ts';
import { pickByWeight } from '../../cluster/users.ts';
import { MIGRATION_MS, versionOf } from '../../cluster/versions.ts';
import type { Command, Feature, World } from '../../cluster/world.ts';
import { members, serviceNamed } from '../../cluster/world.ts';
import { endContainer } from '../../node/containers.ts';
import { runningContainers } from '../../node/machine.ts';
import { deployAndWait } from '../stacks/deploys.ts';
import { API, BANK, type BankFile, editFile, firstFile, MIGRATION, requestOf, WEB } from './bank-file.ts';
import { createBankOracle } from './oracle.ts';

const REPEAT_RATE = 0.25;
const WAYS = ['wait', 'gitops', 'rollback-on-failure', 'push', 'push', 'detach', 'one by one'] as const;
const OR_BACK = { rollbackOnFailure: { timeoutMs: 60_000 } };

interface Bank {
  readonly world: World;
  readonly oracle: ReturnType<typeof createBankOracle>;
  last: BankFile;
}

/** As Docker's client does. Separate calls can only order the services that await the migration themselves. */
async function updateOneByOne({ control }: Context, { services }: DeployStackRequest): Promise<void> {
  for (const { spec } of services.filter((one) => one.spec.name !== WEB))
    await control().updateService({ reference: spec.name, version: 0, spec, rollback: false });
}

/** Returns what the leader sends for a new commit of a repository that it follows. */
function asCommit(file: BankFile): DeployStackRequest {
  return { ...requestOf(file), repository: { fingerprint: String(file.schema), failedVersions: 'skip' } };
}

function rollBackService(world: World, reference: string): Promise<unknown> {
  return runClient(world, `service rollback --detach ${reference}`, ({ control }) =>
    control().updateService({ reference, version: 0, rollback: true }),
  );
}

/** Checks that `service rollback` does not lead to a version that the leader has just taken back. */
async function checkStaysRefused(world: World, { code }: BankFile): Promise<void> {
  const hasCode = () => {
    const api = serviceNamed(world, API);
    return api !== undefined && versionOf(api.spec.task) === code;
  };
  if (hasCode()) return;
  await rollBackService(world, API);
  assert.ok(!hasCode(), `undo: a rollback of ${API} deploys the refused version ${code}`);
}

async function deploy(bank: Bank, file: BankFile, way: (typeof WAYS)[number]): Promise<void> {
  const { world, oracle } = bank;
  const request = way === 'gitops' ? asCommit(file) : requestOf(file);
  const versions = new Map(request.services.map(({ spec }) => [spec.name, versionOf(spec.task)]));
  const text = `deploy (${way}, by ${file.migratesBy}) ${[...versions].join(' ')}`;
  let deployId = '';
  const onStored = (id = '') => {
    deployId = id;
    oracle.noteDeploy(id, file);
  };
  bank.last = file;
  oracle.noteOrder(file);
  if (way === 'one by one' && file.migratesBy !== 'command') {
    await runClient(world, text, (context) => updateOneByOne(context, request));
    const fails = request.services.some(({ spec }) => world.versions.flawOf(spec.task) === 'unmigratable');
    if (fails && world.inputs.chance.happens(0.7)) {
      await pause(world.inputs.clock, world.inputs.chance.below(2 * MIGRATION_MS));
      await rollBackService(world, MIGRATION);
    }
    return;
  }
  if (way === 'detach') {
    const sent = world.inputs.chance.happens(0.5) ? { ...request, ...OR_BACK } : request;
    await runClient(world, text, async ({ control }) =>
      onStored((await control().deployStack(sent)).deployId),
    );
    return;
  }
  const push = {
    commit: String(file.schema).padEnd(40, 'a'),
    requireWanted: () => undefined,
    isInBranch: async () => true,
  };
  const run = (context: Context) =>
    way === 'push'
      ? orRollBack(context, push, (marked) => deployAndWait(marked, request, onStored))
      : deployAndWait(
          context,
          way === 'rollback-on-failure' ? { ...request, ...OR_BACK } : request,
          onStored,
        );
  const { isSuccess } = await expectRunning(world, versions, () => runClient(world, text, run));
  const stored = world.view?.deploys.get(deployId);
  assert.ok(!isSuccess || stored?.state === 'succeeded', `success: ${text} is ${stored?.state}`);
  if (stored?.rollbackId !== undefined && file.code === file.schema) await checkStaysRefused(world, file);
}

function rollBack(world: World): Promise<unknown> {
  const { chance } = world.inputs;
  const good = world.view?.deploysBy.ofStack(BANK).filter(({ state }) => state === 'succeeded') ?? [];
  const flags = good.length > 0 && chance.happens(0.5) ? { to: String(chance.pick(good).number) } : {};
  return runClient(world, `stack rollback ${BANK} ${flags.to ?? ''}`, (context) =>
    rollBackStack(context, BANK, flags),
  );
}

function crashApi(world: World): void {
  for (const { keeper } of members(world)) {
    for (const container of runningContainers(keeper))
      if (container.task.serviceName === API) endContainer(world, keeper, container, 1);
  }
}

/** Whatever has become of later migrations, an API that has run can start again. */
function findOutage({ world, oracle }: Bank, view: StoreView): string | undefined {
  const isUp = view.tasksOfService(serviceNamed(world, API)?.id ?? '').some(isRunning);
  return isUp || oracle.lastReached() === undefined ? undefined : `restart: ${API} stays down`;
}

/** A user deploys an application with a migration in all ways, and rolls it back. No other user touches it. */
export const MIGRATIONS: Feature = {
  name: 'migrations',
  join(world) {
    const { chance } = world.inputs;
    const oracle = createBankOracle(world);
    const bank: Bank = { world, oracle, last: firstFile(world) };
    const first = bank.last;
    const deployNext = () =>
      deploy(
        bank,
        chance.happens(REPEAT_RATE) ? bank.last : editFile(world, oracle.lastReached() ?? first),
        chance.pick(WAYS),
      );
    const commands: readonly Command[] = [
      [7, deployNext],
      [2, () => rollBack(world)],
      [1, () => rollBackService(world, MIGRATION)],
    ];
    return {
      setUp: () => deploy(bank, bank.last, 'detach'),
      users: [{ meanPauseMs: 700, commands }],
      faults: [[3, 'crashes of a migrated service', crashApi]],
      onEntry: oracle.checkEntry,
      onStart: (_machine, container) => oracle.checkStart(container),
      unfinished: (view) => findOutage(bank, view),
      calmCommands: [deployNext, async () => crashApi(world), () => pickByWeight(chance, commands)[1]()],
      counts: () => oracle.counts,
    };
  },
};
