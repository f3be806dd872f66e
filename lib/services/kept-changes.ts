import type { TaskSpec } from '../domain/objects.ts';
import { isSameData, ownEntry } from '../same-data.ts';
import { isRecord } from '../text/json-fields.ts';
import { changedContents, withAnyContents } from './file-versions.ts';

function has(items: readonly unknown[], wanted: unknown): boolean {
  return items.some((item) => isSameData(item, wanted));
}

/** A list may have gained or lost other items since. */
function keepsItems(before: readonly unknown[], after: readonly unknown[], now: readonly unknown[]): boolean {
  const added = after.filter((item) => !has(before, item));
  const removed = before.filter((item) => !has(after, item));
  const isReordered = added.length + removed.length === 0 && before.length > 0;
  if (isReordered) return !isSameData(now, before);
  return added.every((item) => has(now, item)) && !removed.some((item) => has(now, item));
}

function keepsData(before: unknown, after: unknown, now: unknown): boolean {
  if (isSameData(before, after) || isSameData(after, now)) return true;
  const [oldItems = [], newItems = [], items = []] = [before, after, now];
  if (Array.isArray(oldItems) && Array.isArray(newItems) && Array.isArray(items))
    return keepsItems(oldItems, newItems, items);
  const [oldFields = {}, newFields = {}, fields = {}] = [before, after, now];
  if (!isRecord(oldFields) || !isRecord(newFields) || !isRecord(fields)) return false;
  return Object.keys({ ...oldFields, ...newFields }).every((name) =>
    keepsData(ownEntry(oldFields, name), ownEntry(newFields, name), ownEntry(fields, name)),
  );
}

/**
 * Reports whether `now` still has everything that changed from `before` to `after`, so that it is the same version or
 * one that was built on top of it. `before` is undefined for a new service.
 */
export function keepsChanges(before: TaskSpec | undefined, after: TaskSpec, now: TaskSpec): boolean {
  const settingsOf = (task: TaskSpec) => ({ ...withAnyContents(task), forceUpdate: 0 });
  if (!keepsData(before && settingsOf(before), settingsOf(after), settingsOf(now))) return false;
  if (before === undefined) return true;
  // A later forced update restarts the tasks too.
  if (after.forceUpdate > before.forceUpdate && now.forceUpdate < after.forceUpdate) return false;
  const changedAgain = changedContents(after, now);
  return !changedContents(before, after).some((fileId) => changedAgain.includes(fileId));
}
