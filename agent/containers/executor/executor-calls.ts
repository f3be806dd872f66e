import { SkepError } from '../../../lib/errors.ts';
import type { ContainerRequest, ContainerState, Executor } from './executor.ts';

/** Starts a container. If it exists already, as after a lost answer from the keeper, returns its current state. */
export async function startOrFind(
  executor: Pick<Executor, 'start' | 'list'>,
  request: ContainerRequest,
): Promise<ContainerState> {
  try {
    return await executor.start(request);
  } catch (thrown) {
    const mayRun = thrown instanceof SkepError && ['UNAVAILABLE', 'ALREADY_EXISTS'].includes(thrown.code);
    const found = mayRun ? (await executor.list()).find(({ id }) => id === request.id) : undefined;
    if (found === undefined) throw thrown;
    return found;
  }
}
