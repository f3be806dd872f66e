import { setTimeout as pause } from 'node:timers/promises';

import { ask } from '../../docker-api/docker-client.ts';
import { type EngineSide, json, VERSION } from './engine-side.ts';

interface ReadService {
  readonly ID: string;
  readonly UpdateStatus?: { readonly State?: string };
}

interface ReadTask {
  readonly DesiredState: string;
  readonly Status: { readonly State: string };
}

/** Makes the engine a swarm with one node. */
export async function beginSwarm({ socketPath }: EngineSide): Promise<void> {
  const body = { ListenAddr: '127.0.0.1:2377', AdvertiseAddr: '127.0.0.1' };
  const { status, text } = await ask(socketPath, 'POST', `${VERSION}/swarm/init`, body);
  if (status !== 200) throw new Error(text);
}

const ENDED: ReadonlySet<string> = new Set([
  'complete',
  'shutdown',
  'failed',
  'rejected',
  'remove',
  'orphaned',
]);

function isTaskSettled({ DesiredState, Status }: ReadTask): boolean {
  return ENDED.has(Status.State) || (DesiredState === 'running' && Status.State === 'running');
}

async function isSettled({ socketPath }: EngineSide): Promise<boolean> {
  const read = async (path: string) => JSON.parse((await ask(socketPath, 'GET', VERSION + path)).text);
  const [tasks, services] = await Promise.all([read('/tasks'), read('/services')]);
  return (
    (tasks as readonly ReadTask[]).every(isTaskSettled) &&
    (services as readonly ReadService[]).every(({ UpdateStatus }) => UpdateStatus?.State !== 'updating')
  );
}

const POLL_MS = 300;
const MAX_POLLS = 60;

/** Waits until all tasks of both swarms have their desired state. */
export async function settleServices(sides: readonly EngineSide[]): Promise<void> {
  for (let poll = 0; poll < MAX_POLLS; poll++) {
    // A manager creates tasks some time after its response.
    await pause(POLL_MS);
    const all = await Promise.all(sides.map(isSettled));
    if (all.every((one) => one)) return;
  }
}

export async function removeServices(side: EngineSide): Promise<void> {
  for (const { ID } of await json<readonly ReadService[]>(side, '/services'))
    await ask(side.socketPath, 'DELETE', `${VERSION}/services/${ID}`);
}
