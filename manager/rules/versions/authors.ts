import { nodeName } from '../../../lib/cluster/nodes.ts';
import { invalidArgument } from '../../../lib/errors.ts';
import type { Caller } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';

/** Returns who the caller is; empty for a caller that is only known by its node. */
function nameOf({ kind, name }: Caller): string {
  if (kind === 'user') return name === '' ? 'dashboard' : `user ${name}`;
  return kind === 'context' || kind === 'repository' || kind === 'token' ? `${kind} ${name}` : '';
}

/**
 * Returns the author of a revision, such as `user ada on m1`. Throws INVALID_ARGUMENT if `commit` is not the ID of a
 * commit.
 */
export function authorOf(view: StoreView, caller: Caller, commit?: string): string {
  if (commit !== undefined && !/^[0-9a-f]{7,64}$/.test(commit))
    throw invalidArgument('a commit must be named by its hexadecimal ID');
  const source = commit === undefined ? '' : `commit ${commit.slice(0, 7)}`;
  const who = [nameOf(caller), source].filter((part) => part !== '').join(', ');
  const node = view.nodes.get(caller.nodeId);
  const where = node === undefined ? caller.nodeId : nodeName(node);
  return [who, where].filter((part) => part !== '').join(' on ');
}
