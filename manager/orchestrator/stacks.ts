import type { Stack } from '../../lib/domain/objects.ts';
import { declaringStackOf } from '../../lib/text/labels.ts';
import { usersOfObject } from '../rules/check/users.ts';
import { newestFiles, versionsOf } from '../rules/files/file-users.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { createPass, isFull, type Pass, put, remove, toDecision } from './pass.ts';

/** Removes the unused networks of stacks, and removed stacks with their secrets and configs. */
export const decideStacks: Decide = (view) => {
  const pass = createPass();
  for (const stack of view.stacks.values()) {
    if (!stack.removing && stack.leavingNetworks.length === 0) continue;
    if (isFull(pass)) pass.unfinished.push(stack.id);
    else removeUnused(pass, view, stack);
  }
  return toDecision(pass);
};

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
  for (const files of [view.secrets, view.configs]) {
    const stackFiles = [...newestFiles(files).values()].filter((file) => declaringStackOf(file) === name);
    for (const file of stackFiles) {
      const users = usersOfObject(view, file);
      if (users.some((user) => 'service' in user)) isComplete = false;
      if (users.length === 0) for (const version of versionsOf(files, file.id)) remove(pass, version);
    }
  }
  return isComplete;
}
