// `docker stack deploy` lists the services of its stack, and then sends each of them over the same connection. With
// `--prune`, another listing and the removals come first. Its secrets and configs follow a listing of its networks.

import { randomUUID } from 'node:crypto';
import type { FileSpec, StackCalls } from '../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../lib/text/labels.ts';
import type { DockerRequest } from '../endpoint.ts';
import type { Filters } from '../filters.ts';

type Caller = Pick<DockerRequest, 'connection'>;

interface Run {
  readonly runId: string;
  readonly lastStep: 'listing' | 'removal' | 'sending';
  readonly calls: StackCalls;
}

const runs = new WeakMap<Caller['connection'], Run>();
/** The label filters of the last listing of networks. */
const networkLabels = new WeakMap<Caller['connection'], readonly string[]>();
const fileSenders = new WeakSet<Caller['connection']>();
const inspectedIds = new WeakMap<Caller['connection'], string>();

export function noteNetworkListing({ connection }: Caller, filters: Filters): void {
  networkLabels.set(connection, filters.values('label'));
}

/** Reports whether the file is part of a deploy. */
export function noteFile({ connection }: Caller, { labels }: FileSpec): boolean {
  const isOfDeploy =
    networkLabels.get(connection)?.includes(`${STACK_LABEL}=${labels[STACK_LABEL]}`) === true;
  if (isOfDeploy) fileSenders.add(connection);
  return isOfDeploy;
}

export function noteInspection({ connection }: Caller, id: string): void {
  inspectedIds.set(connection, id);
}

/**
 * Docker's other commands inspect a service before they change it, so its deploy is also found on a new connection.
 * Another program has to have sent the files on this one.
 */
export function mayBeDeploy({ connection, header }: DockerRequest, id: string): boolean {
  const isDocker = header('user-agent')?.startsWith('Docker-Client/') === true;
  return inspectedIds.get(connection) !== id && (isDocker || fileSenders.has(connection));
}

export function noteListing({ connection }: Caller, filters: Filters, pendingIds: readonly string[]): void {
  networkLabels.delete(connection);
  inspectedIds.delete(connection);
  const run = runs.get(connection);
  if (filters.values('label').some((label) => label.startsWith(`${STACK_LABEL}=`))) {
    const runId = run?.lastStep === 'removal' ? run.runId : randomUUID();
    runs.set(connection, { runId, lastStep: 'listing', calls: { sentIds: [], pendingIds } });
  } else runs.delete(connection);
}

/** Returns the field that ties a removal to the other calls. */
export function noteRemoval({ connection }: Caller, id: string): { readonly runId?: string } {
  const run = runs.get(connection);
  if (run === undefined || run.lastStep === 'sending' || !run.calls.pendingIds.includes(id)) return {};
  runs.set(connection, { ...run, lastStep: 'removal' });
  return { runId: run.runId };
}

/** Returns the fields that tell the managers of the other calls. A new service has no ID. */
export function noteCall(
  { connection }: Caller,
  id?: string,
): { readonly runId?: string; readonly stackCalls?: StackCalls } {
  const run = runs.get(connection);
  if (run === undefined || (id !== undefined && !run.calls.pendingIds.includes(id))) return {};
  const { runId, calls } = run;
  const stackCalls = { ...calls, pendingIds: calls.pendingIds.filter((other) => other !== id) };
  const sentIds = id === undefined ? calls.sentIds : [...calls.sentIds, id];
  runs.set(connection, { runId, lastStep: 'sending', calls: { ...stackCalls, sentIds } });
  return { runId, stackCalls };
}
