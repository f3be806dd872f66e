// `docker stack deploy` lists the services of its stack, and then sends each of them over the same connection.

import type { StackCalls } from '../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../lib/text/labels.ts';
import type { DockerRequest } from '../endpoint.ts';
import type { Filters } from '../filters.ts';

const progress = new WeakMap<DockerRequest['connection'], StackCalls>();

export function noteListing(
  { connection }: DockerRequest,
  filters: Filters,
  pendingIds: readonly string[],
): void {
  if (filters.values('label').some((label) => label.startsWith(`${STACK_LABEL}=`)))
    progress.set(connection, { sentIds: [], pendingIds });
  else progress.delete(connection);
}

/** Returns the field that tells the managers of the other calls. A new service has no ID. */
export function noteCall({ connection }: DockerRequest, id?: string): { readonly stackCalls?: StackCalls } {
  const known = progress.get(connection);
  if (known === undefined || (id !== undefined && !known.pendingIds.includes(id))) return {};
  const stackCalls = { ...known, pendingIds: known.pendingIds.filter((other) => other !== id) };
  if (id !== undefined) progress.set(connection, { ...stackCalls, sentIds: [...known.sentIds, id] });
  return { stackCalls };
}
