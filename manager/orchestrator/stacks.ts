import type { Stack } from '../../lib/domain/objects.ts';
import { stackOf } from '../../lib/text/labels.ts';
import { isUsedBy, newestFiles, versionsOf } from '../rules/files/file-users.ts';
import { networkUsers } from '../rules/networks/network-users.ts';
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
    if (networkUsers(view, network).next().done !== true) usedNetworks.push(id);
    else remove(pass, network);
  }
  const hasEnded = stack.leavingServices.every((id) => view.tasksOfService(id).length === 0);
  const isEmpty = usedNetworks.length === 0 && hasEnded && removeFiles(pass, view, stack);
  if (stack.removing && isEmpty) remove(pass, stack);
  else if (usedNetworks.length < stack.leavingNetworks.length)
    put(pass, { ...stack, leavingNetworks: usedNetworks });
}

/** Removes all versions of a removed stack's secrets and configs. Returns true when none is left. */
function removeFiles(pass: Pass, view: StoreView, { name, removing }: Stack): boolean {
  if (!removing) return false;
  const services = [...view.services.values()];
  let isComplete = true;
  for (const files of [view.secrets, view.configs]) {
    const stackFiles = [...newestFiles(files).values()].filter((file) => stackOf(file) === name);
    const unused = stackFiles.filter((file) => !services.some((service) => isUsedBy(service, file)));
    if (unused.length < stackFiles.length) isComplete = false;
    for (const version of unused.flatMap(({ id }) => versionsOf(files, id))) remove(pass, version);
  }
  return isComplete;
}
