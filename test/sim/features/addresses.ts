import type { Holding } from '../../../agent/network/addresses/core/address-step.ts';
import { type AddressHost, startNodeAddresses } from '../../../agent/network/addresses/node-addresses.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { RunProvider } from '../../../manager/operations/addresses/run-provider.ts';
import {
  moveAddress,
  requestedAddress,
  storeAddress,
} from '../../../manager/rules/addresses/address-rules.ts';
import { addressesOf } from '../../../manager/rules/addresses/candidates.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { pause } from '../../../platform/system-clock.ts';
import { type Feature, members, type World } from '../cluster/world.ts';
import type { NodeMachine } from '../node/machine.ts';
import { createProcess } from '../world/schedule.ts';

const [ON_LAN, FLOATING, DOMAIN] = ['192.0.2.200', '198.51.100.1', 'www.example.com'];
const ETHERNET = { link: 'eth0', mac: '02:00:00:00:00:01', address: '192.0.2.1', prefixLength: 24 };
const CLAIM_PERIOD_MS = 1_000;
const MAX_ACTION_MS = 3_000;
const MEAN_PAUSE_MS = 4_000;

interface Guard {
  readonly holding: Holding;
  isGuarded: boolean;
}

interface Scene {
  readonly world: World;
  readonly guards: Map<NodeMachine, Map<string, Guard>>;
  /** Where the provider leads each address. */
  readonly assigned: Map<string, readonly string[]>;
  /** The newest generation that any machine has announced. */
  announced: number;
  hasFaults: boolean;
  readonly counts: Record<
    'addresses taken' | 'addresses superseded' | 'failed assignments' | 'late assignments',
    number
  >;
}

function guardsOf({ guards }: Scene, machine: NodeMachine): Map<string, Guard> {
  const found = guards.get(machine) ?? new Map();
  guards.set(machine, found);
  return found;
}

function holdersOf(scene: Scene, name: string): readonly NodeMachine[] {
  return members(scene.world).filter((machine) => guardsOf(scene, machine).get(name)?.isGuarded);
}

/** Models agent/containers/keeper/one_shot/address.c. */
function exchangeClaims(scene: Scene): void {
  const claims = holdersOf(scene, ON_LAN).flatMap((machine) => {
    const guard = guardsOf(scene, machine).get(ON_LAN);
    return guard === undefined ? [] : { name: machine.name, guard, generation: guard.holding.generation };
  });
  for (const { name: to, guard, generation } of claims) {
    if (
      !claims.some(
        (other) =>
          other.generation > generation && !scene.world.inputs.network.isCut({ from: other.name, to }),
      )
    )
      continue;
    guard.isGuarded = false;
    scene.counts['addresses superseded']++;
  }
}

function hostOf(scene: Scene, machine: NodeMachine, isLeaving: () => boolean): AddressHost {
  const guards = guardsOf(scene, machine);
  return {
    async look() {
      const present = [...guards].filter(([, { isGuarded }]) => isGuarded);
      return {
        holdings: structuredClone(guards),
        uplink: 'eth0',
        addresses: [ETHERNET, ...present.map(([address]) => ({ ...ETHERNET, address, prefixLength: 32 }))],
      };
    },
    async hold(holding) {
      const guard = { holding, isGuarded: true };
      guards.set(holding.name, guard);
      exchangeClaims(scene);
      if (!guard.isGuarded) throw new SkepError('CONFLICT', 'another machine has taken it');
      scene.announced = Math.max(scene.announced, holding.generation);
      scene.counts['addresses taken']++;
    },
    async release(name) {
      const guard = guards.get(name);
      if (name === ON_LAN && guard?.isGuarded && guard.holding.generation === scene.announced && !isLeaving())
        scene.world.inputs.fail(
          new Error(`addresses: ${machine.name} gives up ${name}, which nobody has taken`),
        );
      guards.delete(name);
    },
    findUser: async () => '',
  };
}

/** An action goes on when its caller has died. */
function providerOf(scene: Scene): RunProvider {
  const { world, assigned, counts } = scene;
  const { chance, clock, fail } = world.inputs;
  const process = createProcess('provider');
  return async ({ operation, address, wanted }, signal) => {
    if (operation === 'assign') {
      if (wanted.length === 0) fail(new Error(`addresses: ${address} is assigned to no node`));
      if (scene.hasFaults && chance.happens(0.3)) {
        counts['failed assignments']++;
        return { kind: 'failed', reason: 'it is busy', ...(chance.happens(0.5) && { retryAfterMs: 2_000 }) };
      }
      const delayMs = chance.below(MAX_ACTION_MS);
      world.schedule.after(process, delayMs, 'provider assigns', () => {
        if (signal.aborted) counts['late assignments']++;
        assigned.set(address, wanted);
      });
      await pause(clock, delayMs + 1, signal);
    }
    return { kind: 'state', assigned: assigned.get(address) ?? [], foreign: [], unusable: {} };
  };
}

function unfinished(scene: Scene, view: StoreView): string | undefined {
  const all = members(scene.world)
    .map(({ nodeId }) => nodeId)
    .sort();
  const undrained = all.filter((id) => view.nodes.get(id)?.spec.availability !== 'drain');
  const good = undrained.length > 0 ? undrained : all;
  for (const { spec, reachedNodeIds, movingSinceMs, failure } of addressesOf(view)) {
    const { name, way } = spec;
    if (failure !== undefined) return `addresses: ${name} is at risk: ${failure.reason}`;
    const holderIds = holdersOf(scene, name).map(({ nodeId }) => nodeId);
    const reached = way === 'lan' ? holderIds : (scene.assigned.get(name) ?? []);
    const [only = ''] = reached;
    const isRight =
      way === 'dns'
        ? reached.join() === good.join()
        : reached.length === 1 && good.includes(only) && holderIds.includes(only);
    if (!isRight || movingSinceMs !== undefined || reached.join() !== reachedNodeIds.join())
      return `addresses: ${name} leads to [${reached}], and the store says [${reachedNodeIds}]`;
  }
  return undefined;
}

function isServed(scene: Scene, name: string): boolean {
  const machines =
    name === DOMAIN ? members(scene.world).filter(({ daemon }) => daemon) : holdersOf(scene, name);
  if (name === ON_LAN) return machines.length > 0;
  return scene.assigned.get(name)?.every((id) => machines.some(({ nodeId }) => nodeId === id)) === true;
}

function addAddresses({ shell, inputs }: World): Promise<boolean> {
  return shell.onLeader('address add', async ({ store }) => {
    for (const name of [ON_LAN, FLOATING, DOMAIN]) {
      const provider = name === ON_LAN ? '' : 'cloud';
      const request = {
        name,
        provider,
        constraints: [],
        link: '',
        options: {},
        credential: '',
        force: false,
      };
      await store.update((view) => storeAddress(view, requestedAddress(view, request, inputs.clock.nowMs())));
    }
  });
}

function move({ shell, inputs: { chance, clock } }: World): Promise<boolean> {
  const name = chance.pick([ON_LAN, FLOATING]);
  return shell.onLeader(`address move ${name}`, ({ store }) =>
    store.update((view) => moveAddress(view, { name, toNode: '' }, clock.nowMs())),
  );
}

/** An address on the LAN, one at a provider that fails and is late, and a name. */
export const ADDRESSES: Feature = {
  name: 'addresses',
  join(world) {
    const { inputs, schedule } = world;
    const counts = {
      'addresses taken': 0,
      'addresses superseded': 0,
      'failed assignments': 0,
      'late assignments': 0,
    };
    const scene: Scene = {
      world,
      guards: new Map(),
      assigned: new Map(),
      announced: 0,
      hasFaults: true,
      counts,
    };
    inputs.runProvider = providerOf(scene);
    const lan = createProcess('lan');
    const claim = (): void => {
      exchangeClaims(scene);
      schedule.after(lan, CLAIM_PERIOD_MS, 'guards claim', claim);
    };
    claim();
    return {
      setUp: () => addAddresses(world),
      users: [
        {
          commands: [
            [4, () => move(world)],
            [1, () => addAddresses(world)],
          ],
          meanPauseMs: MEAN_PAUSE_MS,
        },
      ],
      startAddresses(machine) {
        let isLeaving = false;
        const host = hostOf(scene, machine, () => isLeaving);
        const addresses = startNodeAddresses({
          host,
          webFault: () => '',
          clock: inputs.clock,
          log: inputs.log,
        });
        const leave = () => {
          isLeaving = true;
          return addresses.leave();
        };
        return { ...addresses, leave };
      },
      describe(machine) {
        const addressReports = machine.daemon?.parts?.addresses?.reports();
        return {
          publicAddress: `203.0.113.${world.nodes.indexOf(machine) + 1}`,
          ...(addressReports && { addressReports }),
        };
      },
      servedAddresses: () => [ON_LAN, FLOATING, DOMAIN].filter((name) => isServed(scene, name)),
      onReboot: (machine) => void scene.guards.delete(machine),
      rest() {
        scene.hasFaults = false;
      },
      async repair() {
        const stored = world.view === undefined ? [] : addressesOf(world.view);
        // A failed move is only forgotten after a good one, or when a user adds the address again.
        if (stored.some(({ failure, movingSinceMs }) => failure && movingSinceMs === undefined))
          await addAddresses(world);
      },
      unfinished: (view) => unfinished(scene, view),
      counts: () => counts,
    };
  },
};
