import { isIP } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { failedPrecondition, invalidArgument } from '../../../../lib/errors.ts';
import type { ProviderRequest } from '../run-provider.ts';
import { ApiError, type ProviderState } from './api.ts';
import { matchServers, type Server } from './match-servers.ts';

/** Less than the limit of the program, so that the error can say what it waited for. */
const MOVE_TIMEOUT_MS = 75_000;
const FIRST_PAUSE_MS = 250;
const MAX_PAUSE_MS = 3_000;

export interface Action {
  readonly id: number;
  readonly isDone: boolean;
  readonly failure: string | undefined;
}

/** An address that a cloud routes to one of its servers. */
export interface FloatingIp {
  readonly servers: readonly Server[];
  /** The ID of its server when it was found. */
  readonly holder: number | undefined;
  read(): Promise<{ readonly holder: number | undefined; readonly isBusy: boolean }>;
  assign(server: number): Promise<Action>;
  unassign(): Promise<Action>;
  readAction(id: number): Promise<Action>;
  isLocked(error: ApiError): boolean;
  isAlreadyAssigned(error: ApiError): boolean;
}

export type FindFloatingIp = () => Promise<FloatingIp>;

type Pause = (waitingFor: string) => Promise<void>;

function createPause(): Pause {
  const deadlineMs = performance.now() + MOVE_TIMEOUT_MS;
  let pauseMs = FIRST_PAUSE_MS;
  return async (waitingFor) => {
    if (performance.now() > deadlineMs) {
      throw failedPrecondition(`timed out after ${MOVE_TIMEOUT_MS / 1_000} s waiting for ${waitingFor}`);
    }
    await sleep(pauseMs);
    pauseMs = Math.min(pauseMs * 1.5, MAX_PAUSE_MS);
  };
}

async function finish(ip: FloatingIp, started: Action, pause: Pause): Promise<void> {
  for (let action = started; !action.isDone; action = await ip.readAction(started.id)) {
    if (action.failure !== undefined) {
      throw failedPrecondition(`the provider's action ${action.id} failed: ${action.failure}`);
    }
    await pause(`the provider's action ${action.id}`);
  }
}

async function move(ip: FloatingIp, server: Server): Promise<void> {
  const pause = createPause();
  let step: 'assign' | 'unassign' | 'assign again' | 'confirm' = 'assign';
  for (;;) {
    const { holder, isBusy } = await ip.read();
    try {
      // A running action may still take the address away from the right server.
      if (isBusy) await pause('another action on the address');
      else if (holder === server.id) return;
      else if (step === 'confirm') await pause(`the provider to show the address on ${server.name}`);
      else if (step === 'unassign') {
        if (holder !== undefined) await finish(ip, await ip.unassign(), pause);
        step = 'assign again';
      } else {
        await finish(ip, await ip.assign(server.id), pause);
        step = 'confirm';
      }
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (ip.isLocked(error)) await pause(`the end of a lock: ${error.message}`);
      else if (step === 'assign' && ip.isAlreadyAssigned(error)) step = 'unassign';
      else throw error;
    }
  }
}

export async function runFloatingIp(request: ProviderRequest, find: FindFloatingIp): Promise<ProviderState> {
  const { provider, operation, address, nodes, wanted } = request;
  if (isIP(address) === 0) {
    throw invalidArgument(`${provider} needs an IP address, not "${address}"`, {
      help: 'use cloudflare for a DNS name',
    });
  }
  const ip = await find();
  const matches = matchServers(nodes, ip.servers, address);
  const unusable: Record<string, string> = {};
  for (const { id, addresses } of nodes) {
    const why = matches.has(id)
      ? matches.get(id)?.obstacle
      : `its addresses (${addresses.join(', ')}) identify no server that the token for ${provider} can see`;
    if (why !== undefined) unusable[id] = why;
  }
  let { holder } = ip;
  if (operation === 'assign') {
    const node = nodes.find(({ id }) => id === wanted[0]);
    if (node === undefined || wanted.length > 1) throw invalidArgument(`${address} needs exactly one node`);
    const server = matches.get(node.id);
    if (server === undefined || server.obstacle !== undefined) {
      throw failedPrecondition(`cannot assign ${address} to ${node.hostname}: ${unusable[node.id]}`);
    }
    await move(ip, server);
    holder = server.id;
  }
  if (holder === undefined) return { assigned: [], foreign: [], unusable };
  // A server that has left and joined again is listed as two nodes.
  const onHolder = nodes.map(({ id }) => id).filter((id) => matches.get(id)?.id === holder);
  const assigned = onHolder.find((id) => wanted.includes(id)) ?? onHolder[0];
  if (assigned !== undefined) return { assigned: [assigned], foreign: [], unusable };
  return {
    assigned: [],
    foreign: [ip.servers.find(({ id }) => id === holder)?.name ?? `server ${holder}`],
    unusable,
  };
}
