// The name of a service without a stack is also its full name, so a stack that has it too hides that service.

import type { Service } from '../../../../lib/domain/objects.ts';
import { shortList } from '../../../../lib/lists.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { isSameName } from '../../../../lib/text/same-name.ts';
import { servicesOfStack } from '../../../rules/stacks/stack-services.ts';
import type { StoreView } from '../../../store/store.ts';
import { aboutService, type Condition } from './service-problems.ts';

function isOnAny({ spec }: Service, networks: readonly { readonly target: string }[]): boolean {
  return spec.task.networks.some(({ target }) => networks.some((other) => other.target === target));
}

/** Returns the services that could reach `hidden` by its name, but get one of their own stack. */
function divertedClients(view: StoreView, { spec: hidden }: Service): readonly Service[] {
  return view.servicesBy.withAlias(hidden.name).flatMap((holder) => {
    const stack = stackOf(holder);
    const named = holder.spec.task.networks.filter(({ aliases }) =>
      aliases.some((alias) => isSameName(alias, hidden.name)),
    );
    return (stack === undefined ? [] : [...servicesOfStack(view, stack).values()]).filter(
      (client) => client.id !== holder.id && isOnAny(client, named) && isOnAny(client, hidden.task.networks),
    );
  });
}

export function hiddenNameCondition(view: StoreView, service: Service): Condition | undefined {
  if (stackOf(service) !== undefined) return undefined;
  const clients = new Set(divertedClients(view, service).map(({ spec }) => spec.name));
  if (clients.size === 0) return undefined;
  const { name } = service.spec;
  // Without the ID, only those see it who see all stacks.
  const { serviceId: _, ...about } = aboutService(service, 'hidden-name');
  return {
    ...about,
    kind: 'name-hidden',
    severity: 'hint',
    summary: `service ${name} is not what ${name} means in ${shortList([...clients])}`,
    cause: 'a service of their own stack has that name',
    help: `if they need it, give it another alias, or use ${name}.NETWORK with a network that their own is not on`,
    sinceMs: service.updatedAtMs,
    dueAtMs: service.updatedAtMs,
  };
}
