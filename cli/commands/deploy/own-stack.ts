import { allows, type Holder, isLimited, rightsOf } from '../../../lib/access/rights.ts';
import { hasCode } from '../../../lib/errors.ts';
import type { Context } from '../../context.ts';
import { UsageError } from '../../usage.ts';

export interface ServicePlace {
  readonly name: string;
  /** Absent = the service is in no stack. */
  readonly stack?: string;
}

/** Returns the place of the service for a Dockerfile. That of a deployer is in a stack, and begins with its name. */
export async function placeOfFolder(context: Context, name: string): Promise<ServicePlace> {
  let caller: Holder;
  try {
    const identity = await context.control().whoAmI({});
    caller = { ...identity, rights: { items: identity.rights } };
  } catch (thrown) {
    // Earlier managers have no deployers.
    if (hasCode(thrown, 'UNIMPLEMENTED')) return { name };
    throw thrown;
  }
  const rights = rightsOf(caller).filter((right) => allows(right, 'deploy') && right.service === undefined);
  if (!isLimited(caller) || rights.length === 0) return { name };
  const stacks = rights.flatMap(({ stack = name.split('_').slice(0, -1).join('_') }) => stack || []);
  const [stack] = stacks
    .filter((one) => name.startsWith(`${one}_`))
    .sort((left, right) => right.length - left.length);
  if (stack !== undefined) return { name, stack };
  const [only] = stacks;
  if (only !== undefined && rights.length === 1) return { name: `${only}_${name}`, stack: only };
  throw new UsageError(`the service ${name} needs a stack`, `use --name ${only ?? 'STACK'}_${name}`);
}
