import type { RepositoryDeploy, ServiceResponse, StackPart } from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';

interface CommitOptions {
  readonly commit: string;
  readonly repository?: RepositoryDeploy;
  /** Runs after the builds, before the managers get the deploy. */
  readonly beforeChange?: () => Promise<void>;
  /** Gets each part of a deploy that the managers have stored. */
  readonly onStored?: (part: StackPart) => void;
}

/** Returns a context whose deploys tell the managers which commit they are. */
export function withCommit(
  context: Context,
  { commit, repository, beforeChange, onStored }: CommitOptions,
): Context {
  const source = repository === undefined ? { commit } : { commit, repository };
  const noted = async (outcome: StackPart['outcome'], send: () => Promise<ServiceResponse>) => {
    await beforeChange?.();
    const response = await send();
    const { service, revision } = response;
    const part = { kind: 'service', id: service.id, name: service.spec.name, outcome } as const;
    onStored?.(revision === undefined ? part : { ...part, revision });
    return response;
  };
  const control = (): ControlClient => {
    const client = context.control();
    return {
      ...client,
      createService: (request, options) =>
        noted('created', () => client.createService({ ...request, commit }, options)),
      updateService: (request, options) =>
        noted('updated', () => client.updateService({ ...request, commit }, options)),
      async deployStack(request, options) {
        await beforeChange?.();
        const response = await client.deployStack({ ...request, ...source }, options);
        for (const part of response.parts) onStored?.(part);
        return response;
      },
    };
  };
  return { ...context, control };
}
