import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Node, SwarmAddress } from '../../../lib/domain/objects.ts';
import { describeError, failedPrecondition } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import type { Clock } from '../../../lib/seams.ts';
import type { Handlers } from '../../../proto/method.ts';
import { addressChecksMethods, type controlMethods } from '../../../proto/services.ts';
import {
  addressNamed,
  findAddress,
  moveAddress,
  removeAddress,
  requestedAddress,
  storeAddress,
} from '../../rules/addresses/address-rules.ts';
import { addressRow } from '../../rules/addresses/address-status.ts';
import { addressesOf, exclusionOf, listReasons } from '../../rules/addresses/candidates.ts';
import type { Store, StoreView } from '../../store/store.ts';
import { askNode, type Tunnels } from '../call-node.ts';
import { statusRequest } from './core/provider-steps.ts';
import type { RunProvider } from './run-provider.ts';

const CHECK_TIMEOUT_MS = 25_000;

export interface AddressControlOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly runProvider: RunProvider;
  /** Throws NOT_LEADER. */
  readonly leading: () => { readonly tunnels: Tunnels };
}

export type AddressControl = ReturnType<typeof addressControl>;

interface Check extends AddressControlOptions {
  readonly address: SwarmAddress;
  /** True if no machine outside the swarm may have the address. */
  readonly mustBeFree: boolean;
  readonly signal: AbortSignal;
}

function refusal({ spec }: SwarmAddress, reason: string, help: string) {
  return failedPrecondition(`cannot add ${spec.name}: ${reason}`, { help });
}

function calledNode({ leading, signal }: Check, { id }: Node) {
  return {
    tunnels: leading().tunnels,
    nodeId: id,
    signal: AbortSignal.any([signal, AbortSignal.timeout(CHECK_TIMEOUT_MS)]),
  };
}

function requireNodes({ nodes }: StoreView, address: SwarmAddress): readonly Node[] {
  const judged = [...nodes.values()].map((node) => {
    const { state } = node.status;
    return { node, reason: exclusionOf(address, node) ?? (state === 'ready' ? '' : `it is ${state}`) };
  });
  const possible = judged.filter(({ reason }) => reason === '').map(({ node }) => node);
  if (possible.length === 0)
    throw refusal(address, `no node can have it: ${listReasons(judged)}`, 'see skep node ls');
  return possible;
}

async function checkLan(check: Check): Promise<void> {
  const { store, address, mustBeFree } = check;
  const answers = await Promise.all(
    requireNodes(store.view(), address).map(async (node) => {
      const { obstacle, user } = await askNode(
        calledNode(check, node),
        addressChecksMethods.checkLan,
        address.spec,
      ).catch((thrown: unknown) => ({ obstacle: describeError(thrown), user: '' }));
      return { node, reason: obstacle, user };
    }),
  );
  const user = answers.find((answer) => answer.user !== '')?.user;
  if (user !== undefined && mustBeFree)
    throw refusal(
      address,
      `the machine with the MAC address ${user} has it`,
      'choose a free address, or remove it there first; in a cloud, use --provider',
    );
  if (answers.every(({ reason }) => reason !== ''))
    throw refusal(
      address,
      `no node can have it: ${listReasons(answers)}`,
      'use an address of the subnet of the nodes, --interface or --provider',
    );
}

/** Any manager may lead when the address has to move. */
async function checkManagers(check: Check): Promise<void> {
  const { store, address } = check;
  const { spec, credential } = address;
  // One that is away must not keep anybody from replacing a credential.
  const isNew = addressNamed(store.view(), spec.name) === undefined;
  const managers = [...store.view().nodes.values()].filter(
    ({ manager, status }) => manager !== undefined && (isNew || status.state === 'ready'),
  );
  const answers = await Promise.all(
    managers.map(async (node) => {
      const answer = askNode(calledNode(check, node), addressChecksMethods.checkProvider, {
        spec,
        credential,
      });
      return { node, reason: await answer.then(({ failure }) => failure, describeError) };
    }),
  );
  const failed = answers.find(({ reason }) => reason !== '');
  if (failed !== undefined)
    throw refusal(
      address,
      `${spec.provider} fails on manager ${nodeName(failed.node)}: ${failed.reason}`,
      'each manager needs the program and a way to the provider',
    );
}

/** Returns what the provider says of the address. */
async function checkProvider(check: Check): Promise<Partial<SwarmAddress>> {
  const { store, runProvider, address, mustBeFree, signal } = check;
  const answer = await runProvider(statusRequest(store.view(), address), signal);
  if (answer.kind === 'failed')
    throw refusal(
      address,
      `${address.spec.provider}: ${answer.reason}`,
      'check --provider, --credential-file and --opt',
    );
  const { assigned, foreign, unusable } = answer;
  if (mustBeFree && foreign.length > 0)
    throw refusal(
      address,
      `it leads to ${shortList(foreign)}, outside this swarm`,
      'take it over with --force',
    );
  requireNodes(store.view(), { ...address, unusable });
  await checkManagers(check);
  const nodeIds = assigned.toSorted();
  return { unusable, nodeIds, reachedNodeIds: nodeIds };
}

/** Returns the handlers for addresses. No response contains a credential. */
export function addressControl(options: AddressControlOptions) {
  const { store, clock } = options;
  const rowOf = (name: string) => addressRow(store.view(), findAddress(store.view(), name), clock.nowMs());
  return {
    async addAddress(request, { signal }) {
      const address = requestedAddress(store.view(), request, clock.nowMs());
      const { name, way } = address.spec;
      const stored = addressNamed(store.view(), name);
      const mustBeFree = !request.force && (stored === undefined || stored.takenBy !== undefined);
      const check = { ...options, address, mustBeFree, signal };
      if (way === 'lan') await checkLan(check);
      const found = way === 'lan' ? {} : await checkProvider(check);
      signal.throwIfAborted();
      await store.update((view) =>
        storeAddress(view, { ...requestedAddress(view, request, clock.nowMs()), ...found }),
      );
      return rowOf(name);
    },
    listAddresses: async () => ({ addresses: addressesOf(store.view()).map(({ spec }) => rowOf(spec.name)) }),
    async moveAddress(request) {
      await store.update((view) => moveAddress(view, request, clock.nowMs()));
      return rowOf(request.name);
    },
    async removeAddress({ reference }) {
      await store.update((view) => removeAddress(view, reference));
      return {};
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
