import type { Service, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { newId } from '../../../../lib/identifiers.ts';
import { scaleFromZero } from '../../../../lib/services/autoscale.ts';
import { commit } from '../../../../manager/api/control-api.ts';
import { trackImageRule } from '../../../../manager/rules/images/image-pinning.ts';
import {
  followRepositoryRule,
  syncRepositoryRule,
} from '../../../../manager/rules/stacks/repository-rules.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { type Leader, requireLeading } from '../../cluster/manager.ts';
import {
  digestOf,
  type Flaw,
  NAMES,
  SECRET,
  scheduledSpec,
  TAG,
  TRACKED,
  versionOf,
  withVersion,
} from '../../cluster/versions.ts';
import { createProcess } from '../../world/schedule.ts';
import type { Oracle } from './oracle.ts';
import { type Outside, STACK } from './outside.ts';

const MAX_PAUSE_MS = 3_000;
const FLAWS: readonly Flaw[] = ['none', 'none', 'crashes', 'unmigratable'];

export interface Scene {
  readonly world: Cluster;
  readonly oracle: Oracle;
  readonly outside: Outside;
}

/** A command runs on the leader, with one of the services. */
type Command = (scene: Scene, leader: Leader, service: Service) => Promise<unknown>;

function newVersion({ world, oracle }: Scene): number {
  return oracle.addVersion(world.inputs.chance.pick(FLAWS));
}

function update({ api }: Leader, { id, version }: Service, spec: ServiceSpec) {
  return api.updateService({ reference: id, version, rollback: false, spec });
}

function rotate({ world }: Scene, { api }: Leader) {
  const data = new TextEncoder().encode(newId(world.inputs.random));
  return api.updateFile({ kind: 'secret', reference: SECRET, data, addLabels: {}, removeLabels: [] });
}

/** Any change by a user continues a paused update, as in Docker. */
function scale({ oracle }: Scene, leader: Leader, service: Service, replicas: number) {
  const { spec, updateStatus, deployment } = service;
  const isSame = 'replicas' in spec.mode && spec.mode.replicas === replicas;
  const continues = isSame || (spec.autoscale === undefined && deployment?.phase !== 'failed');
  if (updateStatus?.state === 'paused' && continues) oracle.order(versionOf(spec.task));
  return update(leader, service, { ...spec, mode: { kind: 'replicated', replicas } });
}

const COMMANDS: readonly (readonly [weight: number, name: string, run: Command])[] = [
  [
    5,
    'update',
    (scene, leader, service) => update(leader, service, withVersion(service.spec, newVersion(scene))),
  ],
  [2, 'commit', async (scene) => scene.outside.commits.push(newVersion(scene))],
  [1, 'commit other files', async ({ outside: { commits } }) => commits.push(commits.at(-1) ?? 0)],
  [
    1,
    'commit another service',
    async ({ outside }) => {
      outside.otherChanges += 1;
      outside.commits.push(outside.commits.at(-1) ?? 0);
    },
  ],
  [
    1,
    'sync',
    ({ oracle, outside }, { store }) => {
      oracle.order(outside.commits.at(-1) ?? 0);
      return commit(store, (view) => syncRepositoryRule(view, STACK));
    },
  ],
  [
    3,
    'tag',
    async (scene, { store, api }) => {
      const { world, outside, oracle } = scene;
      const tracked = [...store.view().services.values()].find(({ spec }) => spec.name === TRACKED);
      if (tracked === undefined) return;
      const { revisions } = await api.listRevisions({ reference: TRACKED });
      const earlier = Number(world.inputs.chance.pick(revisions).image.split('sha256:')[1]);
      outside.tagged = world.inputs.chance.happens(0.5) ? earlier : newVersion(scene);
      // The leader looks up tags every five minutes, so most lookups of a simulation come from here.
      const answer = { kind: 'digest', reference: TAG, digest: digestOf(outside.tagged) } as const;
      const context = { nowMs: world.inputs.clock.nowMs() };
      const { isUpdated } = await commit(store, (view) => trackImageRule(view, context, tracked.id, answer));
      if (isUpdated) oracle.counts['tracked images'] += 1;
    },
  ],
  [2, 'rotate', (scene, leader) => rotate(scene, leader)],
  [
    4,
    'roll back',
    ({ oracle }, { api }, { id, version }) =>
      api.updateService({ reference: id, version, rollback: true }).catch((thrown: SkepError) => {
        if (thrown.message.includes('which failed')) oracle.counts['refused rollbacks'] += 1;
        throw thrown;
      }),
  ],
  [
    1,
    'roll back to a revision',
    async ({ world, oracle }, { api }, { id, version }) => {
      const { number, image } = world.inputs.chance.pick(
        (await api.listRevisions({ reference: id })).revisions,
      );
      oracle.order(Number(image.split('sha256:')[1]));
      return api.rollBackService({ reference: id, version, number }, 'user');
    },
  ],
  [2, 'abort', (_, { api }, { id }) => api.abortService(id, 'user')],
  [3, 'promote', (_, { api }, { id }) => api.promoteService({ reference: id, full: false })],
  [2, 'scale to zero', (scene, leader, service) => scale(scene, leader, service, 0)],
  [
    2,
    'scale',
    (scene, leader, service) => scale(scene, leader, service, 1 + scene.world.inputs.chance.below(3)),
  ],
  [
    2,
    'visit',
    ({ world }, { store }, { id }) =>
      store.update(({ services }) => {
        const service = services.get(id);
        const object = service && scaleFromZero(service, world.inputs.clock.nowMs());
        return object === undefined ? [] : [{ kind: 'put', object }];
      }),
  ],
];
const DRAWS = COMMANDS.flatMap((command) => Array.from({ length: command[0] }, () => command));

export function createUser(scene: Scene) {
  const { world, outside } = scene;
  const { inputs } = world;
  const process = createProcess('user');
  let isResting = false;

  /** Returns false if the request was refused or lost. */
  const ask = async (act: (leader: Leader) => Promise<unknown>): Promise<boolean> => {
    const manager = world.machines.find(({ running }) => running?.leading !== undefined);
    if (manager === undefined) return false;
    try {
      await inputs.rpc.unary({ name: 'user', process }, manager, async () => act(requireLeading(manager)));
      return true;
    } catch (thrown) {
      if (!(thrown instanceof SkepError) || thrown.code === 'INTERNAL') inputs.fail(thrown as Error);
      else inputs.log('debug', `Refused: ${thrown.message}`);
      return false;
    }
  };
  const inBackground = (work: () => Promise<unknown>): void =>
    void world.schedule.after(process, 0, 'user', () => void work().catch(inputs.fail));
  const giveCommand = async (leader: Leader): Promise<unknown> => {
    const [, name, run] = inputs.chance.pick(DRAWS);
    const wanted = inputs.chance.pick(NAMES);
    const service = [...leader.store.view().services.values()].find(({ spec }) => spec.name === wanted);
    inputs.log('info', `Command: ${name}, ${wanted}.`);
    return service && run(scene, leader, service);
  };
  const setUp = async ({ api, store }: Leader, specs: readonly ServiceSpec[]): Promise<void> => {
    await api.createFile({ kind: 'secret', spec: { name: SECRET, labels: {} }, data: Uint8Array.of(1) });
    for (const spec of [...specs, scheduledSpec()]) await api.createService(spec);
    const place = { name: STACK, url: '/go.git', branch: '', path: '', secret: '', intervalMs: 10_000 };
    const spec = { ...place, selfHeal: inputs.chance.happens(0.8), prune: false, suspended: false };
    const context = { nowMs: inputs.clock.nowMs(), newId: () => newId(inputs.random) };
    outside.commits.push(scene.oracle.addVersion('none'));
    await commit(store, (view) => followRepositoryRule(view, context, spec));
  };
  return {
    setUp: (specs: readonly ServiceSpec[]) => inBackground(() => ask((leader) => setUp(leader, specs))),
    start: () =>
      inBackground(async () => {
        while (!isResting) {
          await ask(giveCommand);
          await pause(inputs.clock, inputs.chance.below(MAX_PAUSE_MS));
        }
      }),
    rest() {
      isResting = true;
    },
  };
}
