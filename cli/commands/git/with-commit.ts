import type { RepositoryDeploy } from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';

/** Returns a context whose deploys tell the managers which commit they are. */
export function withCommit(context: Context, commit: string, repository?: RepositoryDeploy): Context {
  const control = (): ControlClient => {
    const client = context.control();
    const source = repository === undefined ? { commit } : { commit, repository };
    return {
      ...client,
      createService: (request, options) => client.createService({ ...request, commit }, options),
      updateService: (request, options) => client.updateService({ ...request, commit }, options),
      deployStack: (request, options) => client.deployStack({ ...request, ...source }, options),
    };
  };
  return { ...context, control };
}
