import assert from 'node:assert/strict';
import type { Service, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { filesOfSpec } from '../../../../lib/services/file-versions.ts';
import { isUnderWay } from '../../../../manager/rules/versions/phase.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import {
  changeService,
  drawApplication,
  isApplication,
  pickApplication,
  withContainer,
} from '../../cluster/applications.ts';
import { volumesOf } from '../../cluster/mounts.ts';
import { pickByWeight } from '../../cluster/users.ts';
import { versionOf, WORK, withVersion } from '../../cluster/versions.ts';
import type { Feature, World } from '../../cluster/world.ts';
import { servicesOf } from '../../cluster/world.ts';
import {
  breakWorkingSite,
  removeAndDeployAgain,
  renameBoundWriter,
  renameStack,
  renameWriter,
  repairNewService,
  rollBackAfterMaintenance,
} from './draft-stack.ts';
import { updateDuringFailingDeploy } from './later-update.ts';
import { checkOnlyWriter, outgrowVolume } from './only-writer.ts';
import { DELAY_MS, FILES, policy, SETTINGS } from './settings.ts';

/** A service, not a job, whose program ends and is not restarted. */
const RUN_ONCE = 'fixtures';
const FILE_KINDS = ['secret', 'config'] as const;
const MAX_RESEND_MS = 1_000;

function createCounts() {
  return {
    edits: 0,
    'resent edits': 0,
    'removed secrets and configs': 0,
    'updates of an only writer': 0,
    'rollbacks below a later update': 0,
  };
}

type Counts = ReturnType<typeof createCounts>;

/** Mostly returns an application that is in the middle of something. */
function pickBusy(world: World): Service | undefined {
  const { view, inputs } = world;
  const isVolumeBusy = (name: string) =>
    (view?.volumes.get(name)?.move ?? view?.volumes.get(name)?.hold) !== undefined;
  const busy = servicesOf(world).filter(
    (one) => isApplication(one.spec) && (isUnderWay(one) || volumesOf(one.spec.task).some(isVolumeBusy)),
  );
  return busy.length > 0 && inputs.chance.happens(0.7) ? inputs.chance.pick(busy) : pickApplication(world);
}

/** Changes a setting or the image. The user repeats a command that has failed, and some whose answer got lost. */
async function edit(world: World, counts: Counts): Promise<void> {
  const { chance, clock } = world.inputs;
  const today = pickBusy(world)?.spec;
  if (today === undefined) return;
  const [, flag, setting] = pickByWeight(chance, SETTINGS);
  const change = setting(world, today);
  // The rules tell the versions of a service apart by their images.
  const isNew = change === undefined || !isSameData(change(today).task, today.task);
  const flaw = change === undefined && chance.happens(0.4) ? 'crashes' : 'none';
  const version = isNew ? world.versions.add(flaw) : undefined;
  const text = `service update --${change === undefined ? 'image' : flag} ${today.name}`;
  const send = () =>
    changeService(world, text, today.name, (stored) => {
      const spec = change?.(stored) ?? stored;
      return version === undefined ? spec : withVersion(spec, version);
    });
  const isDone = await send();
  if (isDone) counts.edits++;
  if (isDone && chance.happens(0.5)) return;
  await pause(clock, chance.below(MAX_RESEND_MS));
  world.versions.orders.call(version ?? versionOf(today.task));
  if (await send()) counts['resent edits']++;
}

function namesOf(view: StoreView | undefined, kind: keyof typeof FILES): readonly string[] {
  return [...(view?.[`${kind}s`].values() ?? [])].map(({ spec }) => spec.name);
}

async function createFiles({ view, shell }: World): Promise<void> {
  for (const kind of FILE_KINDS.filter((one) => !namesOf(view, one).includes(FILES[one]))) {
    await shell.onLeader(`${kind} create ${FILES[kind]}`, ({ api }) =>
      api.createFile({ kind, spec: { name: FILES[kind], labels: {} }, data: Uint8Array.of(1) }),
    );
  }
}

/** The user relies on the managers to refuse the removal of what is in use. */
async function removeAnyFile(world: World, counts: Counts): Promise<void> {
  await createFiles(world);
  const all = FILE_KINDS.flatMap((kind) =>
    namesOf(world.view, kind).map((reference) => ({ kind, reference })),
  );
  if (all.length === 0) return;
  const request = world.inputs.chance.pick(all);
  if (
    await world.shell.onLeader(`${request.kind} rm ${request.reference}`, ({ api }) =>
      api.removeFile(request),
    )
  )
    counts['removed secrets and configs']++;
}

function checkReferences(view: StoreView): void {
  const check = (kind: keyof typeof FILES, name: string, user: string): void =>
    assert.ok(
      name === '' || namesOf(view, kind).includes(name),
      `references: the ${kind} ${name} of ${user} is gone`,
    );
  for (const { spec } of view.services.values())
    for (const kind of FILE_KINDS)
      for (const { name } of filesOfSpec(spec.task.container, kind)) check(kind, name, spec.name);
  for (const { kind, spec } of [...view.repositories.values(), ...view.backups.values()])
    check('secret', spec.secret, `a ${kind}`);
}

function runOnceSpec({ inputs }: World): ServiceSpec {
  const blank = blankServiceSpec(RUN_ONCE, { kind: 'replicated', replicas: 1 }, 'image:0');
  const restart = { ...blank.task.restart, condition: inputs.chance.pick(['none', 'on-failure'] as const) };
  return withContainer({ ...blank, task: { ...blank.task, restart } }, { args: [WORK, '300'] });
}

/** A user adds, changes and removes the settings of all applications, repeats commands, and tidies up. */
export const EDITS: Feature = {
  name: 'edits',
  join(world) {
    const counts = createCounts();
    let hasRun = false;
    return {
      shape: (spec) => policy({ delayMs: world.inputs.chance.pick([0, DELAY_MS]) })(spec),
      concerns: isApplication,
      describe: () => ({ webServer: 'HAProxy' }),
      async setUp() {
        await createFiles(world);
        for (const spec of [drawApplication(world, 'notes'), runOnceSpec(world)])
          await world.shell.onLeader(`service create ${spec.name}`, ({ api }) => api.createService(spec));
      },
      users: [
        { meanPauseMs: 1_200, commands: [[1, () => edit(world, counts)]] },
        { meanPauseMs: 4_000, commands: [[1, () => removeAnyFile(world, counts)]] },
      ],
      calmCommands: [
        () => removeAndDeployAgain(world),
        () => world.inputs.chance.pick([repairNewService, breakWorkingSite, renameWriter])(world),
        () => world.inputs.chance.pick([renameStack, renameBoundWriter, rollBackAfterMaintenance])(world),
        async () => {
          if (await outgrowVolume(world)) counts['updates of an only writer']++;
        },
        async () => {
          if (await updateDuringFailingDeploy(world)) counts['rollbacks below a later update']++;
        },
      ],
      onEntry: checkReferences,
      onStart(_machine, container) {
        checkOnlyWriter(world, container);
        if (container.task.serviceName !== RUN_ONCE) return;
        assert.ok(!hasRun, `once: ${RUN_ONCE} has ended, and runs again`);
        hasRun = true;
      },
      counts: () => counts,
    };
  },
};
