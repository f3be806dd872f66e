import type { RepositoryDeploy, ServiceResponse } from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';

interface CommitOptions {
  readonly commit: string;
  readonly repository?: RepositoryDeploy;
  /** Gets the ID of each service that a deploy has created or updated. */
  readonly onChanged?: (serviceId: string) => void;
}

/** Returns a context whose deploys tell the managers which commit they are. */
export function withCommit(context: Context, { commit, repository, onChanged }: CommitOptions): Context {
  const source = repository === undefined ? { commit } : { commit, repository };
  const noted = (response: ServiceResponse): ServiceResponse => {
    onChanged?.(response.service.id);
    return response;
  };
  const control = (): ControlClient => {
    const client = context.control();
    return {
      ...client,
      createService: (request, options) => client.createService({ ...request, commit }, options).then(noted),
      updateService: (request, options) => client.updateService({ ...request, commit }, options).then(noted),
      async deployStack(request, options) {
        const response = await client.deployStack({ ...request, ...source }, options);
        for (const { kind, id, outcome } of response.parts) {
          if (kind === 'service' && (outcome === 'created' || outcome === 'updated')) onChanged?.(id);
        }
        return response;
      },
    };
  };
  return { ...context, control };
}
