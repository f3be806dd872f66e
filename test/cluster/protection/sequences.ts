// Checks that a protection only ends on request. The command line, the API and the controllers of a manager, and HAProxy
// are real; the tasks are one web server in the network namespace of HAProxy.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { ingressStateOf } from '../../../agent/swarm/session/core/assignment-state.ts';
import type { IngressState } from '../../../lib/domain/assignment.ts';
import {
  type Change,
  hasReached,
  isTerminal,
  type Service,
  type WebCondition,
  type WebMatch,
} from '../../../lib/domain/objects.ts';
import { movingRoutes } from '../../../lib/ingress/domain-moves.ts';
import { isProtected } from '../../../lib/ingress/guards.ts';
import { listRoutes } from '../../../lib/ingress/route-list.ts';
import { isNameFor } from '../../../lib/ingress/site-certificates.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { CONTROLLERS } from '../../../manager/control-loop.ts';
import { networkItems } from '../../../manager/dispatcher/core/assignment-set.ts';
import { routesOf } from '../../../manager/rules/web/web-routes.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { type IngressHost, startIngressHost } from '../../agent/network/ingress/ingress-namespace.ts';
import { type WebSwarm, withWebSwarm } from '../../cli/commands/ingress/web-swarm.ts';
import { counter, NOW_MS } from '../../manager/api/cluster-samples.ts';
import { randomNumbers } from '../random-numbers.ts';
import {
  type Command,
  FIRST_COMMANDS,
  HOSTS,
  LOGIN_PORT,
  randomCommand,
  TASK_PORT,
} from './random-changes.ts';

interface Address {
  readonly scheme: 'http' | 'https';
  readonly host: string;
  readonly path: string;
  /** The block of the client's address, as rules name it. */
  readonly client?: string;
}

const ADDRESSES: readonly Address[] = HOSTS.flatMap((host) =>
  ['/', '/admin', '/admin/users', '/adminer'].flatMap((path) =>
    (['http', 'https'] as const).map((scheme) => ({ scheme, host, path })),
  ),
);

const LOGIN_SERVER = `require('node:http').createServer((_, answer) => answer.writeHead(401).end()).listen(${LOGIN_PORT}, () => console.log('listening'));
process.stdin.on('end', () => process.exit()).resume();`;

/** Starts HAProxy, with tasks at all addresses of the swarm. */
export async function startWebHost(folder: string): Promise<IngressHost> {
  const host = startIngressHost(folder);
  // The answer shows that the namespace exists.
  await host.serve('0.0.0.0', TASK_PORT);
  const [code] = await once(host.run('ip', 'route', 'add', 'local', '10.0.0.0/8', 'dev', 'lo'), 'exit');
  const login = host.run(process.execPath, '--input-type=commonjs', '-e', LOGIN_SERVER);
  const close = async () => {
    login.stdin?.end();
    await host.close();
  };
  const started = await Promise.race([
    once(login.stdout ?? login, 'data'),
    once(login, 'exit').then(() => undefined),
  ]);
  if (code === 0 && started !== undefined) return { ...host, close };
  await close();
  throw new Error('cannot start the tasks');
}

/** Starts and stops tasks as their nodes would, as if long ago. Those with the variable CRASH fail. */
function reportsOfNodes({ tasks }: StoreView): readonly Change[] {
  return [...tasks.values()].flatMap((task): readonly Change[] => {
    const { status, desiredState } = task;
    if (!hasReached(status.state, 'ASSIGNED') || isTerminal(status.state)) return [];
    const state = isTerminal(desiredState) || desiredState === 'REMOVE' ? 'SHUTDOWN' : desiredState;
    if (hasReached(status.state, state)) return [];
    if (state === 'RUNNING' && JSON.stringify(task.spec).includes('CRASH'))
      return [{ kind: 'put', object: { ...task, status: { ...status, state: 'FAILED' } } }];
    return [
      {
        kind: 'put',
        object: {
          ...task,
          status: { ...status, state },
          ...(state === 'RUNNING' && { runningSinceMs: NOW_MS - 600_000 }),
        },
      },
    ];
  });
}

export async function runControllers(
  { store }: WebSwarm,
  newId: () => string,
  withNodes: boolean,
): Promise<void> {
  for (let passes = 0, index = -1; index !== store.view().index; passes++) {
    assert.ok(passes < 100, 'the controllers do not stop making changes');
    index = store.view().index;
    for (const { decide } of CONTROLLERS)
      await store.update((view) => decide(view, { nowMs: NOW_MS, newId }).changes);
    if (withNodes) await store.update(reportsOfNodes);
  }
}

function meets({ subject, test, value, isNegated }: WebCondition, address: Address): boolean {
  const text =
    subject === 'host' || subject === 'path' || subject === 'client' ? (address[subject] ?? '') : 'GET';
  const isMet =
    test === 'pattern'
      ? new RegExp(value.replace('(?i)', '')).test(text)
      : test === 'prefix'
        ? text.startsWith(value)
        : text === value;
  return isMet !== isNegated;
}

function fits({ scheme, host, path, pathKind, conditions }: WebMatch, address: Address): boolean {
  const hasPath = {
    exact: address.path === path,
    prefix: address.path.startsWith(path),
    below: `${address.path}/`.startsWith(`${path}/`),
  }[pathKind];
  const hasHost = host === '' || isNameFor(host, address.host);
  return (
    scheme === address.scheme &&
    hasHost &&
    (path === '' || hasPath) &&
    conditions.every((each) => meets(each, address))
  );
}

/** Returns the route that the requests belong to according to proto/web.proto. */
export function ownerOf({ balancers }: IngressState, address: Address) {
  const candidates = balancers.flatMap(({ id, name, web }) =>
    (web?.routes ?? []).flatMap((route) =>
      route.matches
        .filter((match) => fits(match, address))
        .map((match) => ({
          id,
          name,
          route,
          match,
          refusal: route.refusal,
          priority: match.priority,
          age: web?.createdAtMs ?? 0,
        })),
    ),
  );
  return candidates.sort(
    (left, right) =>
      right.priority - left.priority ||
      left.age - right.age ||
      Number(left.id > right.id) - Number(left.id < right.id),
  )[0];
}

/** Reports whether the text, such as `*.example.com/admin`, stands for the address. */
function namesAddress(site: string, { host, path }: Address): boolean {
  const [, name = '', prefix = ''] = /^(?:https?:\/\/)?([^/\s]*)([^*\s]*)/.exec(site) ?? [];
  return (name === '*' || isNameFor(name, host)) && path.startsWith(prefix);
}

function isAnnounced(warnings: string, address: Address): boolean {
  const sites = [...warnings.matchAll(/can open (.*)/g)].flatMap(([, list = '']) => list.split(/[,:;]? /));
  return sites.some((site) => namesAddress(site, address));
}

function isListedAsOpen(view: StoreView, address: Address): boolean {
  const facts = {
    services: [...view.services.values()],
    nodes: [...view.nodes.values()],
    networks: [...view.networks.values()],
    unreachable: new Set<string>(),
    settings: view.cluster?.spec.ingress,
  };
  return listRoutes(facts).routes.some(
    ({ state, protection, address: site }) =>
      state === 'served' && protection.length === 0 && namesAddress(site, address),
  );
}

export interface Tally {
  commands: number;
  refusedCommands: number;
  requests: number;
  /** The requests of refused routes. */
  refused: number;
  /** The addresses that became public with a warning or on request. */
  opened: number;
  /** The requests for removed protected paths. */
  closed: number;
}

export const newTally = (): Tally => ({
  commands: 0,
  refusedCommands: 0,
  requests: 0,
  refused: 0,
  opened: 0,
  closed: 0,
});

interface Trial {
  readonly host: IngressHost;
  readonly swarm: WebSwarm;
  readonly tally: Tally;
  /** The addresses that keep strangers out, with their service. They stay while their route is refused or has no task. */
  readonly guarded: Map<Address, Owner>;
  /** The addresses that refuse the password of the guest, with the ID of their service. */
  readonly refusingGuest: Map<Address, string>;
  /** The public addresses, with the ID of their service. */
  readonly open: Map<Address, string>;
  /** The state before the current command. */
  start?: { readonly open: ReadonlyMap<Address, string>; readonly services: readonly Service[] };
  applied?: IngressState;
  /** The warnings about moves, which can end some commands later. */
  ofMoves: string;
}

type Owner = NonNullable<ReturnType<typeof ownerOf>>;

const pathOf = ({ path }: WebMatch) => path.replace(/\/$/, '');

/** Returns why not even a warning allows `now` to let everybody in where `before` did not; undefined if one does. */
function whyInexcusable(
  { applied, swarm }: Trial,
  command: Command,
  before: Owner,
  now: Owner,
): string | undefined {
  if (before.id === now.id && command.isRollback) return 'by a rollback';
  const service = swarm.store.view().services.get(now.id);
  if (before.id === now.id && command.isNewVersion && service?.unproven === 'spec')
    return 'before its version served';
  const isNamed = applied?.balancers
    .flatMap(({ web }) => web?.routes ?? [])
    .flatMap(({ matches, isClosed }) => (isClosed ? [] : matches))
    .some((match) => match.host === before.match.host && pathOf(match) === pathOf(before.match));
  const isWider =
    now.match.host === before.match.host && pathOf(now.match).length < pathOf(before.match).length;
  return isWider && !isNamed ? 'by the removal of its route' : undefined;
}

/** Reports whether an automatic rollback has named an address that was public at the same service before the command. */
function isAnnouncedReturn({ swarm, start }: Trial, address: Address, now: Owner | undefined): boolean {
  if (now === undefined || start?.open.get(address) !== now.id) return false;
  return start.services.some(({ id, specVersion }) => {
    const service = swarm.store.view().services.get(id);
    const reasons = service?.specVersion === specVersion ? [] : service?.updateStatus?.reason?.split('; ');
    return reasons?.some((reason) => isAnnounced(reason, address));
  });
}

async function visitAsGuest(
  { host, refusingGuest }: Trial,
  { isRollback }: Command,
  address: Address,
  id = '',
) {
  const authorization = `Basic ${btoa('guest:password')}`;
  const { status } = await host.ask({ ...address, headers: { authorization } });
  const isBack = status === 200 && isRollback === true && refusingGuest.get(address) === id;
  if (status === 401) refusingGuest.set(address, id);
  else refusingGuest.delete(address);
  return isBack ? [`a rollback let a removed user into ${address.host}${address.path}`] : [];
}

/** Sends a stranger's request to each address, and returns the faults. */
async function visitAll(trial: Trial, command: Command, warnings: string): Promise<readonly string[]> {
  const { host, swarm, tally, guarded } = trial;
  const { opens, releases } = command;
  for (const address of ADDRESSES)
    if (releases !== undefined && namesAddress(releases, address)) guarded.delete(address);
  const isMoving = [...swarm.store.view().services.values()].some(
    ({ spec }) => movingRoutes(spec).length > 0,
  );
  const announced = `${warnings}\n${trial.ofMoves}`;
  trial.ofMoves = isMoving ? (announced.match(/(?:will not move|when the move).*/g) ?? []).join('\n') : '';
  const state = ingressStateOf({ sequence: '', tasks: new Map(), network: networkItems(swarm.store.view()) });
  if (isSameData(state, trial.applied)) return [];
  const earlier = trial.applied;
  trial.applied = state;
  const faults = [...(await host.apply(state))];
  for (const address of ADDRESSES) {
    const { status, headers } = await host.ask(address);
    const hasMoved = headers.location !== undefined && new URL(headers.location).hostname !== address.host;
    const owner = ownerOf(state, address);
    const url = `${address.scheme}://${address.host}${address.path}`;
    tally.requests++;
    if (owner?.refusal !== undefined) tally.refused++;
    if (owner?.refusal !== undefined && status !== 404)
      faults.push(`${url} answers with ${status}, but its route is refused: ${owner.refusal}`);
    if (status === 200 && !isListedAsOpen(swarm.store.view(), address))
      faults.push(`${url} is public, which skep ingress ls does not show`);
    const before = guarded.get(address);
    const isRequested =
      (opens !== undefined && before?.name === opens) ||
      isAnnounced(announced, address) ||
      isAnnouncedReturn(trial, address, owner);
    if (status === 200 && before !== undefined && owner !== undefined) {
      const fault =
        whyInexcusable(trial, command, before, owner) ?? (isRequested ? undefined : 'without a warning');
      if (fault === undefined) tally.opened++;
      else faults.push(`${url} of ${before.name} became public at ${owner.name} ${fault}`);
    }
    if (status === 200 && owner !== undefined) trial.open.set(address, owner.id);
    else trial.open.delete(address);
    if (owner?.route.isClosed) tally.closed++;
    if (address.scheme === 'https') faults.push(...(await visitAsGuest(trial, command, address, owner?.id)));
    // While a version starts, its new addresses have the guards of the previous one, which nobody has asked for.
    // So has an open route that takes other requests from a protected one.
    const defined = routesOf(swarm.store.view()).get(owner?.id ?? '')?.web.routes ?? [];
    const isDefinedOpen = defined.some((route) => route.name === owner?.route.name && !isProtected(route));
    const isBorrowed =
      before === undefined &&
      ((earlier && ownerOf(earlier, address))?.id !== owner?.id || isDefinedOpen) &&
      swarm.store.view().services.get(owner?.id ?? '')?.unproven === 'spec';
    if ((status === 401 || status === 403) && owner !== undefined && !isBorrowed) guarded.set(address, owner);
    else if (status === 200 || owner === undefined || hasMoved || isRequested) guarded.delete(address);
  }
  return faults;
}

/** Returns the first faults with the commands before them; empty if there are none. */
export async function trySequence(
  host: IngressHost,
  seed: number,
  length: number,
  tally: Tally,
): Promise<string> {
  const random = randomNumbers(seed);
  const newId = counter('made');
  const log: string[] = [];
  let faults: readonly string[] = [];
  await withWebSwarm({}, async (swarm) => {
    const trial: Trial = {
      host,
      swarm,
      tally,
      guarded: new Map(),
      refusingGuest: new Map(),
      open: new Map(),
      ofMoves: '',
    };
    for (const { words } of FIRST_COMMANDS) await swarm.skep(...words);
    await runControllers(swarm, newId, true);
    for (let step = 0, accepted = 0; accepted < length && step < 3 * length && faults.length === 0; step++) {
      const services = [...swarm.store.view().services.values()];
      trial.start = { open: new Map(trial.open), services };
      const command = randomCommand(
        random,
        new Map(services.map(({ spec }) => [spec.name, Object.keys(spec.labels).sort()])),
      );
      const { exitCode, stderr } = await swarm.run(command.words, { input: command.input ?? '' });
      const words = command.words.map((word) => (/^[\w./:=,@-]+$/.test(word) ? word : `'${word}'`));
      log.push(
        `skep ${words.join(' ')}${command.input === undefined ? '' : ` <<< '${command.input}'`}`,
        ...stderr
          .split('\n')
          .filter(Boolean)
          .map((line) => `    ${line}`),
      );
      tally.commands++;
      if (exitCode === 0) accepted++;
      else tally.refusedCommands++;
      // First while new tasks are still starting, then after they are ready.
      for (const withNodes of [false, true]) {
        await runControllers(swarm, newId, withNodes);
        faults = [
          ...faults,
          ...(await visitAll(trial, exitCode === 0 ? command : { words }, exitCode === 0 ? stderr : '')),
        ];
      }
    }
  });
  return faults.length === 0 ? '' : [`seed ${seed}:`, ...log, ...faults].join('\n');
}
