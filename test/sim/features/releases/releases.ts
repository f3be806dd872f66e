import type { ReleasePolicy, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { isWanted } from '../../../../lib/domain/objects.ts';
import { newId } from '../../../../lib/identifiers.ts';
import { commit } from '../../../../manager/api/control-api.ts';
import { followRepositoryRule } from '../../../../manager/rules/stacks/repository-rules.ts';
import { phaseOf } from '../../../../manager/rules/versions/phase.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { drawApplication, isApplication, pickApplication } from '../../cluster/applications.ts';
import type { Control } from '../../cluster/shell.ts';
import { MIGRATE, versionOf, withVersion } from '../../cluster/versions.ts';
import type { Feature } from '../../cluster/world.ts';
import { servicesOf } from '../../cluster/world.ts';
import type { Scene } from './commands.ts';
import { commandsOf, SECRET, updateAndWait } from './commands.ts';
import { createReleaseOracle } from './oracle.ts';
import type { Outside } from './outside.ts';
import { FOLLOWED, fingerprintOf, STACK, serversOf, TAGGED } from './outside.ts';

const DEPLOY_KEY = 'deploy-key';
const MEAN_PAUSE_MS = 1_500;
const CHECK_PERIOD_MS = 10_000;
const POLICIES: readonly ReleasePolicy[] = [
  { kind: 'canary', steps: [30, 60], pauseMs: 1_500 },
  { kind: 'canary', steps: [50], promote: 'manual' },
  { kind: 'blue-green', steps: [], keepMs: 2_000 },
];

function withReleases({ world, outside }: Scene, plain: ServiceSpec): ServiceSpec {
  const { chance } = world.inputs;
  const isTagged = plain.name === TAGGED;
  const spec = withVersion(plain, isTagged ? outside.tagged : world.versions.add('none'));
  const secret = { name: SECRET, target: SECRET, uid: '0', gid: '0', mode: 0o444 };
  const container = {
    ...spec.task.container,
    secrets: { items: [secret] },
    ...(isTagged && { imagePolicy: 'track' as const }),
  };
  const routes = [{ host: `${spec.name.replace('_', '-')}.test`, path: '', port: 80 }];
  const ingress = { routes, redirects: [], users: [], allowed: [], headers: [], plainHttp: true };
  const isFromZero = chance.happens(0.5);
  return {
    ...spec,
    task: { ...spec.task, container },
    ...(chance.happens(0.6) && {
      release: chance.pick(POLICIES),
      update: { ...spec.update, order: 'start-first' },
    }),
    ...(chance.happens(0.6) && { deployCommands: { before: { command: [MIGRATE] } } }),
    ...((isFromZero || chance.happens(0.5)) && { ingress }),
    ...(isFromZero && { autoscale: { minReplicas: 0, maxReplicas: 3, cpu: 0.7 } }),
  };
}

async function setUp({ world, outside }: Scene, { api, store }: Control): Promise<void> {
  const { chance, clock, random } = world.inputs;
  for (const name of [SECRET, DEPLOY_KEY])
    await api.createFile({ kind: 'secret', spec: { name, labels: {} }, data: Uint8Array.of(1) });
  await api.createService(drawApplication(world, TAGGED));
  outside.spec = drawApplication(world, FOLLOWED);
  outside.commits.push(versionOf(outside.spec.task));
  const place = {
    name: STACK,
    url: '/go.git',
    branch: '',
    path: '',
    secret: DEPLOY_KEY,
    intervalMs: CHECK_PERIOD_MS,
  };
  const spec = { ...place, selfHeal: chance.happens(0.8), prune: false, suspended: false };
  await commit(store, (view) =>
    followRepositoryRule(view, { nowMs: clock.nowMs(), newId: () => newId(random) }, spec),
  );
}

function findOldVersion(view: StoreView): string | undefined {
  for (const service of view.services.values()) {
    const { id, spec, unproven } = service;
    if (!isApplication(spec) || phaseOf(service).kind !== 'steady' || unproven === 'spec') continue;
    const other = view
      .tasksOfService(id)
      .find((task) => isWanted(task) && versionOf(task.spec) !== versionOf(spec.task));
    if (other !== undefined) return `${spec.name} still has version ${versionOf(other.spec)}`;
  }
  return undefined;
}

/** The state of the repository has to tell the truth about its newest commit. */
function unfinishedRepository({ outside, oracle }: Scene, view: StoreView): string | undefined {
  const [repository] = view.repositories.values();
  const service = [...view.services.values()].find(({ spec }) => spec.name === FOLLOWED);
  const version = outside.commits.at(-1) ?? 0;
  if (repository === undefined || service === undefined) return 'there is no repository';
  const { state, attempt, syncAnswers } = repository.status;
  if (attempt?.fingerprint !== fingerprintOf(outside) || syncAnswers < repository.syncRequests) {
    return 'the newest commit is not deployed';
  }
  const isSynced = versionOf(service.spec.task) === version && !oracle.hasFailed(version);
  if (state === 'synced' && !isSynced)
    return `rule 1: the repository is synced, but version ${version} does not run`;
  if (state === 'out-of-sync' && repository.spec.selfHeal) return 'the stack is not healed';
  if (state === 'failed') oracle.counts['failed commits'] += 1;
  return undefined;
}

/** Applications get good and bad versions, with canaries and migrations: by hand, from a repository and by a tag. */
export const RELEASES: Feature = {
  name: 'releases',
  join(world) {
    const oracle = createReleaseOracle(world);
    const outside: Outside = {
      spec: undefined,
      commits: [],
      otherChanges: 0,
      tagged: world.versions.add('none'),
    };
    const scene = { world, oracle, outside };
    let checkedAtMs = 0;
    world.inputs.outside = (api) => serversOf(outside, world.inputs, oracle, api);
    return {
      shape: (spec) => withReleases(scene, spec),
      concerns: (spec) => isApplication(spec) && (spec.release ?? spec.deployCommands) !== undefined,
      setUp: () => world.shell.onLeader('set up releases', (control) => setUp(scene, control)),
      users: [
        { commands: commandsOf(scene), meanPauseMs: MEAN_PAUSE_MS },
        {
          commands: [[1, () => updateAndWait(scene, pickApplication(world))]],
          meanPauseMs: 3 * MEAN_PAUSE_MS,
        },
      ],
      calmCommands: [
        () =>
          updateAndWait(
            scene,
            servicesOf(world).find(({ spec }) => spec.name === TAGGED && spec.release?.promote === 'manual'),
          ),
      ],
      onEntry: oracle.checkEntry,
      onStart: (_machine, { task }) => oracle.checkStart(task),
      rest() {
        checkedAtMs = world.schedule.nowMs() + CHECK_PERIOD_MS + 1_000;
      },
      unfinished(view) {
        if (world.schedule.nowMs() < checkedAtMs) return 'the leader checks the repository once more';
        return findOldVersion(view) ?? unfinishedRepository(scene, view);
      },
      // The leader would bring back the service after its removal.
      async finish() {
        outside.spec = undefined;
      },
      counts: () => oracle.counts,
    };
  },
};
