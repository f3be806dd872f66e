import { type Holder, may, rightsOf } from '../../../lib/access/rights.ts';
import type { Labels } from '../../../lib/domain/objects.ts';
import { EXTERNAL_LABEL, STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { isSameStack, knownStacks, stackOfName } from '../../rules/owners/places.ts';
import type { StoreView } from '../../store/store.ts';
import { ALL_STACKS, deployedStacks } from './built-images.ts';

/** Returns the stack of the caller for which the name is reserved, or else its only one. */
function stackFor(view: StoreView, caller: Holder, name: string): string | undefined {
  const own = deployedStacks(caller).filter((stack) => stack !== ALL_STACKS);
  const reserved = stackOfName(new Set([...knownStacks(view), ...own]), name);
  const only = own.length === 1 ? own[0] : undefined;
  const stack = reserved !== undefined && may(caller, 'deploy', { stack: reserved }) ? reserved : only;
  // Unlike rights, labels tell upper from lower case.
  const spellings = [
    ...[...view.stacks.values()].map((one) => one.name),
    ...[...view.services.values()].map((service) => stackOf(service)),
    ...rightsOf(caller).map((right) => right.stack),
  ];
  return spellings.find((one) => isSameStack(one, stack)) ?? stack;
}

/** Gives a new object without a stack that of its limited caller. The check of the change follows. */
export function withDefaultStack<
  Request extends { readonly spec?: { readonly name: string; readonly labels: Labels } },
>(view: StoreView, caller: Holder, request: Request): Request {
  const { spec } = request;
  if (spec === undefined || stackOf({ spec }) !== undefined) return request;
  if (rightsOf(caller).some(({ service = '' }) => isSameName(service, spec.name))) return request;
  const stack = stackFor(view, caller, spec.name);
  if (stack === undefined) return request;
  const mark = 'task' in spec ? {} : { [EXTERNAL_LABEL]: 'true' };
  return { ...request, spec: { ...spec, labels: { ...spec.labels, ...mark, [STACK_LABEL]: stack } } };
}
