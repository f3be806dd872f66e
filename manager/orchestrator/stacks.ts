import type { Stack } from '../../lib/domain/objects.ts';
import { stackOf } from '../../lib/text/labels.ts';
import { usersOfObject } from '../rules/check/users.ts';
import { versionsOf } from '../rules/files/file-users.ts';
import { filesOfStack } from '../rules/stacks/stack-services.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { createPass, isFull, type Pass, put, remove, toDecision } from './pass.ts';

/** Removes the unused networks of stacks, and removed stacks with their secrets and configs. */
export const decideStacks: Decide = (view) => {
  const pass = createPass();
  for (const stack of view.stacks.values()) {
    if (!stack.removing && stack.leavingNetworks.length === 0) continue;
    if (isFull(pass)) pass.unfinished.push(stack.id);
    else if (stack.removing && hasNewParts(view, stack))
      put(pass, { ...stack, removing: false, leavingServices: [], leavingNetworks: [] });
    else removeUnused(pass, view, stack);
  }
  return toDecision(pass);
};

/** Docker's client deploys a stack part by part. A removal only means the parts that were there when it was ordered. */
function hasNewParts(view: StoreView, { name, version, updatedAtMs }: Stack): boolean {
  return (
    [...view.services.values()].some((service) => stackOf(service) === name) ||
    filesOfStack(view, name).some((file) => file.version > version && file.createdAtMs >= updatedAtMs)
  );
}

function removeUnused(pass: Pass, view: StoreView, stack: Stack): void {
  const usedNetworks: string[] = [];
  for (const id of stack.leavingNetworks) {
    const network = view.networks.get(id);
    if (network === undefined) continue;
    if (usersOfObject(view, network).length > 0) usedNetworks.push(id);
    else remove(pass, network);
  }
  const hasEnded = stack.leavingServices.every((id) => view.tasksOfService(id).length === 0);
  const isEmpty = usedNetworks.length === 0 && hasEnded && removeFiles(pass, view, stack);
  if (stack.removing && isEmpty) remove(pass, stack);
  else if (usedNetworks.length < stack.leavingNetworks.length)
    put(pass, { ...stack, leavingNetworks: usedNetworks });
}

/**
 * Removes all versions of a removed stack's secrets and configs. Returns false while a service uses one. The
 * credentials of backups and repositories outlast the stack.
 */
function removeFiles(pass: Pass, view: StoreView, { name, removing }: Stack): boolean {
  if (!removing) return false;
  let isComplete = true;
  for (const file of filesOfStack(view, name)) {
    const users = usersOfObject(view, file);
    if (users.some((user) => 'service' in user)) isComplete = false;
    const files = file.kind === 'secret' ? view.secrets : view.configs;
    if (users.length === 0) for (const version of versionsOf(files, file.id)) remove(pass, version);
  }
  return isComplete;
}
