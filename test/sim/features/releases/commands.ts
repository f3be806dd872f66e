import assert from 'node:assert/strict';
import type { Service } from '../../../../lib/domain/objects.ts';
import type { SkepError } from '../../../../lib/errors.ts';
import { newId } from '../../../../lib/identifiers.ts';
import { scaleFromZero } from '../../../../lib/services/autoscale.ts';
import { commit } from '../../../../manager/api/control-api.ts';
import { trackImageRule } from '../../../../manager/rules/images/image-pinning.ts';
import { syncRepositoryRule } from '../../../../manager/rules/stacks/repository-rules.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { expectRunning } from '../../checks/success.ts';
import { changeService, pickApplication, scale } from '../../cluster/applications.ts';
import { skepService, whileWatching } from '../../cluster/command-line.ts';
import type { Control } from '../../cluster/shell.ts';
import { digestOf, type Flaw, TAG, withVersion } from '../../cluster/versions.ts';
import type { Command, World } from '../../cluster/world.ts';
import { serviceNamed } from '../../cluster/world.ts';
import type { ReleaseOracle } from './oracle.ts';
import { type Outside, STACK, TAGGED } from './outside.ts';

export const SECRET = 'password';
const FLAWS: readonly Flaw[] = ['none', 'none', 'crashes', 'unmigratable'];

export interface Scene {
  readonly world: World;
  readonly oracle: ReleaseOracle;
  readonly outside: Outside;
}

/** A command runs on the leader, with one of the services. */
type Action = (scene: Scene, leader: Control, service: Service) => Promise<unknown>;

function newVersion({ world }: Scene): number {
  return world.versions.add(world.inputs.chance.pick(FLAWS));
}

function rotate({ world }: Scene, { api }: Control) {
  const data = new TextEncoder().encode(newId(world.inputs.random));
  return api.updateFile({ kind: 'secret', reference: SECRET, data, addLabels: {}, removeLabels: [] });
}

const rollBack: Action = ({ oracle }, { api }, { id, version }) =>
  api.updateService({ reference: id, version, rollback: true }).catch((thrown: SkepError) => {
    if (thrown.message.includes('which failed')) oracle.counts['refused rollbacks'] += 1;
    throw thrown;
  });

const ON_LEADER: readonly (readonly [weight: number, name: string, run: Action])[] = [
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
    ({ world, outside }, { store }) => {
      world.versions.orders.call(outside.commits.at(-1) ?? 0);
      return commit(store, (view) => syncRepositoryRule(view, STACK));
    },
  ],
  [
    3,
    'tag',
    async (scene, { store, api }) => {
      const { world, outside, oracle } = scene;
      const tracked = [...store.view().services.values()].find(({ spec }) => spec.name === TAGGED);
      if (tracked === undefined) return;
      const { revisions } = await api.listRevisions({ reference: TAGGED });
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
  [4, 'roll back', rollBack],
  [
    1,
    'roll back to a revision',
    async ({ world }, { api }, { id, version }) => {
      const { number, image } = world.inputs.chance.pick(
        (await api.listRevisions({ reference: id })).revisions,
      );
      world.versions.orders.call(Number(image.split('sha256:')[1]));
      return api.rollBackService({ reference: id, version, number }, 'user');
    },
  ],
  [2, 'abort', (_, { api }, { id }) => api.abortService(id, 'user')],
  [3, 'promote', (_, { api }, { id }) => api.promoteService({ reference: id, full: false })],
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

function act(scene: Scene, text: string, reference: string, run: Action): Promise<boolean> {
  return scene.world.shell.onLeader(`${text} ${reference}`, async (control) =>
    run(scene, control, await control.api.getService({ reference })),
  );
}

export function commandsOf(scene: Scene): readonly Command[] {
  const { world } = scene;
  const withName = (weight: number, run: (name: string) => Promise<unknown>): Command => [
    weight,
    async () => {
      const service = pickApplication(world);
      return service && run(service.spec.name);
    },
  ];
  return [
    ...ON_LEADER.map(([weight, text, run]) =>
      withName(weight, (reference) => act(scene, text, reference, run)),
    ),
    withName(3, (name) =>
      changeService(world, `service update ${name}`, name, (spec) => withVersion(spec, newVersion(scene))),
    ),
    withName(2, (name) => scale(world, name, 0)),
    withName(2, (name) => scale(world, name, 1 + world.inputs.chance.below(3))),
  ];
}

/** Promotes a version and waits, while somebody else may abort it. */
async function promote({ world, oracle }: Scene, name: string, version: number): Promise<void> {
  const { chance, clock } = world.inputs;
  let withdrawnIndex = Number.POSITIVE_INFINITY;
  const { id = '', release: promoted } = serviceNamed(world, name) ?? {};
  let isReplaced = false;
  const look = ({ services, index }: StoreView): void => {
    const release = services.get(id)?.release;
    isReplaced ||= release?.newVersion !== promoted?.newVersion;
    if (release?.state === 'withdrawing') withdrawnIndex = Math.min(withdrawnIndex, index);
  };
  const abort = () =>
    world.shell.onLeader(`service abort ${name}`, ({ api }) => api.abortService(id, 'user'));
  const [{ isSuccess, lastIndex }] = await Promise.all([
    whileWatching(world, look, () => skepService(world, ['promote', '--full', name])),
    chance.happens(0.4) && pause(clock, chance.below(500)).then(abort),
  ]);
  if (!isSuccess || isReplaced) return;
  oracle.counts['awaited promotions']++;
  assert.ok(
    lastIndex < withdrawnIndex,
    `success: version ${version} of ${name} is promoted, although it was withdrawn`,
  );
}

/** Updates an application with the command line, and waits for its verdict. */
export async function updateAndWait(scene: Scene, service: Service | undefined): Promise<void> {
  const { world, oracle } = scene;
  const name = service?.spec.name;
  if (name === undefined) return;
  const version = world.isCalm ? world.versions.add('none') : newVersion(scene);
  const update = () => skepService(world, ['update', '--image', `${TAG}@${digestOf(version)}`, name]);
  const { isSuccess } = await expectRunning(world, new Map([[name, version]]), update);
  oracle.counts[isSuccess ? 'awaited updates' : 'awaited failures']++;
  if (isSuccess && serviceNamed(world, name)?.release?.state === 'watching')
    await promote(scene, name, version);
  if (isSuccess || world.inputs.chance.happens(0.6)) return;
  // Two users see the failure, and each takes it back.
  await act(scene, 'roll back', name, rollBack);
  await act(scene, 'roll back', name, rollBack);
}
