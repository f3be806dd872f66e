import assert from 'node:assert/strict';
import type { Context } from '../../../../cli/context.ts';
import type { Deploy, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { withContainer } from '../../cluster/applications.ts';
import { runClient } from '../../cluster/command-line.ts';
import { MIGRATE, MIGRATION_MS, versionOf, withVersion } from '../../cluster/versions.ts';
import { serviceNamed, type World } from '../../cluster/world.ts';
import { deployAndWait } from '../stacks/deploys.ts';
import {
  crashContainers,
  type Filter,
  findContainers,
  happens,
  newSpec,
  stackRequest,
  withVolume,
} from './half-way.ts';
import type { Edit } from './settings.ts';

const STACK = 'till';
const WEB = 'till_web';
const API = 'till_api';
const DB = 'till_db';
const FRONT = 'till_front';
const PORT = { protocol: 'tcp', targetPort: 80, publishedPort: 7_090, publishMode: 'ingress' } as const;
/** The variable with which the site uses the new database. */
const NEEDS_DB = `DATABASE=${DB}`;
/** A command that runs until the story lets it fail. */
const HANG = 'hang';
const MONITOR_MS = 9_000;
/** Longer than the monitor time of the first deploy, and well within the other one. */
const LATE_CRASH_MS = 3_500;
const ROLLOUT_MS = 6_000;

/** What a later update has to pass. */
const CHECKS = {
  command: (spec) => ({ ...spec, deployCommands: { before: { command: [MIGRATE] } } }),
  canary: (spec) => ({
    ...spec,
    release: { kind: 'canary', steps: [50], promote: 'manual' },
    update: { ...spec.update, order: 'start-first' },
  }),
  monitor: (spec) => ({
    ...spec,
    update: { ...spec.update, monitorMs: MONITOR_MS, failureAction: 'rollback' },
  }),
} satisfies Record<string, Edit>;

interface Story {
  readonly check: keyof typeof CHECKS;
  readonly checkComesWith: 'deploy' | 'update';
  /** Whether the failing deploy takes a volume from the site, which cannot return beside a canary. */
  readonly dropsVolume: boolean;
  readonly addsDatabase: boolean;
  /** Whether the failing deploy changes the image too. */
  readonly changesImage: boolean;
  /** Whether the failing deploy gives the port of the site to a new service. */
  readonly movesPort: boolean;
  /** The version of the later update. */
  readonly version: number;
}

function drawStory({ inputs: { chance }, versions }: World): Story {
  const check = chance.pick(['command', 'canary', 'canary', 'monitor'] as const);
  return {
    check,
    checkComesWith: chance.happens(0.75) ? 'deploy' : 'update',
    dropsVolume: chance.happens(0.5),
    addsDatabase: chance.happens(0.7),
    changesImage: chance.happens(0.25),
    movesPort: chance.happens(0.4),
    version: versions.add(check === 'command' ? 'unmigratable' : 'none'),
  };
}

const isSite: Filter = ({ task }) => task.serviceName === WEB;
const isHanging: Filter = ({ task }) => task.spec.container.args[0] === HANG;

function withPort(spec: ServiceSpec): ServiceSpec {
  return { ...spec, endpoint: { mode: 'vip', ports: [PORT] } };
}

/** Returns the ID of a deploy that changes the site, and waits for the command of the API. */
async function beginDeploy(world: World, context: Context, story: Story): Promise<string> {
  const { check, checkComesWith, dropsVolume, addsDatabase, changesImage, movesPort } = story;
  const site = newSpec(world, WEB, 2);
  const alone = withVolume({ ...site, mode: { kind: 'replicated', replicas: 1 } }, 'till_data');
  const first = dropsVolume ? alone : site;
  await deployAndWait(
    context,
    stackRequest(STACK, [movesPort ? withPort(first) : first, newSpec(world, API)]),
  );
  const next = changesImage ? withVersion(site, world.versions.add('none')) : site;
  const changed = addsDatabase ? withContainer(next, { env: [NEEDS_DB] }) : next;
  const specs: readonly ServiceSpec[] = [
    checkComesWith === 'deploy' ? CHECKS[check](changed) : changed,
    { ...newSpec(world, API), deployCommands: { before: { command: [HANG] } } },
    ...(addsDatabase ? [newSpec(world, DB)] : []),
    ...(movesPort ? [withPort(newSpec(world, FRONT))] : []),
  ];
  const request = { ...stackRequest(STACK, specs), rollbackOnFailure: { timeoutMs: 60_000 } };
  return (await context.control().deployStack(request)).deployId ?? '';
}

/** Mostly lets the site finish its part of the deploy first. */
async function updateSite(world: World, { control }: Context, story: Story): Promise<void> {
  const { chance, clock } = world.inputs;
  await pause(clock, chance.below(MIGRATION_MS));
  if (chance.happens(0.7)) {
    await pause(clock, MIGRATION_MS);
    if (serviceNamed(world, WEB)?.release !== undefined && chance.happens(0.5))
      await control().promoteService({ reference: WEB, full: true });
    await happens(world, () => {
      const { unproven, release } = serviceNamed(world, WEB) ?? {};
      return unproven === undefined || release?.state === 'watching';
    });
  }
  const { spec, version } = await control().getService({ reference: WEB });
  const next = withVersion(CHECKS[story.check](spec), story.version);
  await control().updateService({ reference: WEB, version, rollback: false, spec: next });
}

/** Looks at the containers after the rollback. Nobody has promoted the later update, and its command fails. */
async function judge(world: World, { check, version }: Story): Promise<void> {
  const { clock } = world.inputs;
  const isLater: Filter = (one) => isSite(one) && versionOf(one.task.spec) === version;
  const runs = (filter: Filter) => findContainers(world, filter).length > 0;
  const runsEarlier = () => runs((one) => isSite(one) && !isLater(one));
  if (check === 'monitor') {
    await pause(clock, LATE_CRASH_MS);
    assert.ok(await happens(world, () => runs(isLater)), `later update: version ${version} is dropped`);
    crashContainers(world, isLater);
  }
  await pause(clock, ROLLOUT_MS);
  const isRight = () => runsEarlier() && runs(isLater) === (check === 'canary');
  assert.ok(await happens(world, isRight), `later update: version ${version} of ${WEB} loses its ${check}`);
  assert.ok(
    !runs(({ task }) => task.spec.container.env.includes(NEEDS_DB)) ||
      runs(({ task }) => task.serviceName === DB),
    `new database: ${DB} is removed, although tasks of ${WEB} still need it`,
  );
}

function stateOfRollback({ view }: World, deployId: string): Deploy['state'] | undefined {
  return view?.deploys.get(view.deploys.get(deployId)?.rollbackId ?? '')?.state;
}

function judgePort(world: World, deployId: string): void {
  const holder = [WEB, FRONT].find((name) => serviceNamed(world, name)?.spec.endpoint.ports.length);
  assert.ok(holder !== undefined, `moved port: neither ${WEB} nor ${FRONT} has it after the rollback`);
  assert.ok(
    holder === WEB || stateOfRollback(world, deployId) !== 'succeeded',
    `incomplete rollback: it has succeeded, but ${FRONT} keeps the port of ${WEB}`,
  );
}

/** Aborts the canary of the later update. A rollback that waited for it has then not brought the site back. */
async function abortCanary(world: World, { control }: Context, deployId: string): Promise<void> {
  if (stateOfRollback(world, deployId) !== 'awaiting-promotion') return;
  await control().abortService({ reference: WEB });
  await pause(world.inputs.clock, ROLLOUT_MS);
  const undone = findContainers(world, ({ task }) => task.spec.container.env.includes(NEEDS_DB));
  assert.ok(
    undone.length === 0 || stateOfRollback(world, deployId) !== 'succeeded',
    `aborted canary: the rollback has succeeded, but ${WEB} runs what it took back`,
  );
}

/** Updates a service while the deploy of its stack fails. Returns whether the managers then took that deploy back. */
export async function updateDuringFailingDeploy(world: World): Promise<boolean> {
  const { chance, clock, log } = world.inputs;
  const story = drawStory(world);
  log('info', 'A later update is planned.', { ...story });
  const { isSuccess } = await runClient(
    world,
    `stack deploy ${STACK}, and service update ${WEB}`,
    async (context) => {
      const deployId = await beginDeploy(world, context, story);
      await updateSite(world, context, story);
      await pause(clock, chance.below(MIGRATION_MS));
      const isTakenBack = () => world.view?.deploys.get(deployId)?.rollbackId !== undefined;
      // An update that replaces a version before its rollout ends the deploy by itself.
      await happens(world, () => isTakenBack() || findContainers(world, isHanging).length > 0);
      crashContainers(world, isHanging);
      assert.ok(await happens(world, isTakenBack), `way back: the failed deploy of ${STACK} stays`);
      await judge(world, story);
      if (story.movesPort) judgePort(world, deployId);
      await abortCanary(world, context, deployId);
    },
  );
  await runClient(world, `stack rm ${STACK}`, ({ control }) => control().removeStack({ reference: STACK }));
  return isSuccess;
}
