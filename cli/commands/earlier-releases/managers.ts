import { nodeName } from '../../../lib/cluster/nodes.ts';
import { type Ability, nodeHas } from '../../../lib/domain/abilities.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import type { Context } from '../../context.ts';

export async function managerWithout(context: Context, ability: Ability): Promise<Node | undefined> {
  const { nodes } = await context.control().listNodes({});
  return nodes.find((node) => node.spec.role === 'manager' && !nodeHas(node, ability));
}

/** Throws FAILED_PRECONDITION if a manager lacks the ability. It would ignore the fields that it does not know. */
export async function requireOfManagers(context: Context, ability: Ability, feature: string): Promise<void> {
  const earlier = await managerWithout(context, ability);
  if (earlier === undefined) return;
  throw failedPrecondition(
    `manager "${nodeName(earlier)}" runs an earlier version of Skep without support for ${feature}`,
    { help: 'upgrade all managers first' },
  );
}
