import { type Holder, may } from '../../../lib/access/rights.ts';
import type { StackSummary } from '../../../proto/messages.ts';
import { removalObstacle } from '../../rules/stacks/stack-list.ts';
import type { StoreView } from '../../store/store.ts';

/** Completes a summary that was made from what the caller may see. `view` is the whole state. */
export function shownStack(view: StoreView, caller: Holder, summary: StackSummary): StackSummary {
  const { name, repository } = summary;
  const stored = [...view.stacks.values()].find((stack) => summary.removing && stack.name === name);
  const waitsFor = summary.waitsFor || (stored === undefined ? '' : removalObstacle(view, stored, 'others'));
  // The message of a repository can quote its files, and the output of a build.
  const isHidden = repository !== undefined && !may(caller, 'deploy', { stack: name });
  return { ...summary, waitsFor, ...(isHidden && { repository: { ...repository, message: '' } }) };
}
