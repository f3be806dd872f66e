import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import type { Seams } from '../../../lib/seams.ts';
import type { Handlers } from '../../../proto/rpc.ts';
import type { controlMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import {
  followRepositoryRule,
  removeRepositoryRule,
  suspendRepositoryRule,
  syncRepositoryRule,
} from '../../rules/stacks/repository-rules.ts';
import type { Store } from '../../store/store.ts';
import type { RepositoryLoop } from './repository-checks.ts';

export type RepositoryControl = ReturnType<typeof repositoryControl>;

export interface RepositoryControlOptions extends Seams {
  /** Throws NOT_LEADER. */
  readonly leading: () => { readonly repositories: Pick<RepositoryLoop, 'check'> };
}

/** `over` returns the handlers for the store of one call, which checks and records its changes. */
export function repositoryControl(options: RepositoryControlOptions) {
  return { over: (store: Store) => repositoryHandlers(store, options) };
}

function repositoryHandlers(store: Store, { leading, clock, random, log }: RepositoryControlOptions) {
  const context = () => ({ nowMs: clock.nowMs(), newId: () => newId(random) });
  return {
    async followRepository(spec) {
      const repository = await commit(store, (view) => followRepositoryRule(view, context(), spec));
      log('info', 'A stack follows a repository.', { stack: spec.name, url: spec.url });
      return repository;
    },
    listRepositories: async () => ({
      repositories: [...store.view().repositories.values()].sort((left, right) =>
        left.spec.name < right.spec.name ? -1 : 1,
      ),
    }),
    async removeRepository({ reference }) {
      const repository = await commit(store, (view) => removeRepositoryRule(view, reference));
      log('info', 'A stack no longer follows its repository.', { stack: repository.spec.name });
      return repository;
    },
    suspendRepository: ({ reference, suspended }) =>
      commit(store, (view) => suspendRepositoryRule(view, reference, suspended)),
    async checkRepository({ reference }) {
      // Webhooks need the whole ID, because names and parts of IDs are easy to guess.
      if (!store.view().repositories.has(reference)) throw new SkepError('NOT_FOUND', 'no such repository');
      leading().repositories.check(reference);
      return {};
    },
    syncRepository: ({ reference }) => commit(store, (view) => syncRepositoryRule(view, reference)),
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
