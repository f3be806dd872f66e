import type {
  DeployStackRequest,
  RepositoryDeploy,
  ServiceResponse,
  StackPart,
} from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';

type Defaults = Pick<DeployStackRequest, 'rollbackOnFailure'>;

interface CommitOptions {
  readonly commit: string;
  readonly repository?: RepositoryDeploy;
  /** Runs after the builds, before the managers get the deploy. Returns defaults for its request. */
  readonly beforeChange?: () => Promise<Defaults>;
  /** Gets the parts of a deploy that the managers have stored. */
  readonly onStored?: (parts: readonly StackPart[], deployId: string | undefined) => void;
}

/** Returns a context whose deploys tell the managers which commit they are. */
export function withCommit(
  context: Context,
  { commit, repository, beforeChange, onStored }: CommitOptions,
): Context {
  const source = repository === undefined ? { commit } : { commit, repository };
  const noted = async (
    outcome: StackPart['outcome'],
    send: (defaults?: Defaults) => Promise<ServiceResponse>,
  ) => {
    const response = await send(await beforeChange?.());
    const { service, revision, deployId } = response;
    const part = { kind: 'service', id: service.id, name: service.spec.name, outcome } as const;
    onStored?.([revision === undefined ? part : { ...part, revision }], deployId);
    return response;
  };
  const control = (): ControlClient => {
    const client = context.control();
    return {
      ...client,
      createService: (request, options) =>
        noted('created', () => client.createService({ ...request, commit }, options)),
      updateService: (request, options) =>
        noted('updated', (defaults) => client.updateService({ ...defaults, ...request, commit }, options)),
      async deployStack(request, options) {
        const defaults = await beforeChange?.();
        const response = await client.deployStack({ ...defaults, ...request, ...source }, options);
        onStored?.(response.parts, response.deployId);
        return response;
      },
    };
  };
  return { ...context, control };
}
