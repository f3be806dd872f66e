import type { Repository } from '../../../lib/domain/objects.ts';
import type { StackRepository } from '../../../proto/messages.ts';

/** The messages of git may repeat the address. */
function withoutLogins(text: string): string {
  return text.replace(/(https?:\/\/)[^/\s]*@/gi, '$1');
}

export function shownStackRepository({ spec, status }: Repository): StackRepository {
  const { state, sinceMs, commit, failure, attempt } = status;
  return {
    ...{
      url: withoutLogins(spec.url),
      branch: spec.branch,
      suspended: spec.suspended,
      selfHeal: spec.selfHeal,
    },
    ...{ state, sinceMs, commit, message: withoutLogins(status.message) },
    failedCommit: failure?.commit ?? (attempt?.failure === undefined ? '' : attempt.commit),
  };
}
