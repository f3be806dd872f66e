import { focusOn, wholeFocus } from './store/core/draft.ts';
import { type Bookmark, bookmark, changedSince } from './store/core/journal.ts';
import { plainView } from './store/core/plain-view.ts';
import type { Decision, Focus, StoreView } from './store/store.ts';

/** If a controller asks to run at a time that has already passed, it waits this long, to prevent a busy loop. */
const OVERDUE_DELAY_MS = 1_000;

/** The key in `due` for a check of all objects. */
const ALL = '';

/** Tracks which objects a controller must check next: changed, unfinished or due ones. A new leader checks all. */
export interface Agenda {
  /** Returns the objects for the next pass; undefined when there is nothing to check. */
  next(view: StoreView, nowMs: number): Focus | undefined;
  /** Records the controller's decision about the objects that `next` returned last. */
  recordDecision(decision: Decision, nowMs: number): void;
  /** Makes the next pass check everything. */
  reset(): void;
  /** Requests an audit: a check of all objects for missed decisions, which runs when nothing else is pending. */
  audit(): void;
  /** Reports whether the current pass is an audit, which should find nothing to change and must not use indexes. */
  isAuditing(): boolean;
  /** Reports whether the last pass was incomplete. */
  hasMore(): boolean;
  /** Returns the next due time; undefined if only a change can cause a check. */
  dueAtMs(): number | undefined;
}

export function createAgenda(): Agenda {
  /** The position in the store's journal up to which changes have been seen. */
  let mark: Bookmark | undefined;
  let unfinished: readonly string[] = [];
  let waitsFor: Decision['waitsFor'];
  /** True if the current pass includes everything that waits for resources (see Focus). */
  let isWide = true;
  let isAuditDue = false;
  let isAuditing = false;
  /** The IDs that the audit has not checked yet. */
  let unaudited: readonly string[] = [];
  /** When to check a service or node again, by ID. */
  const due = new Map<string, number>();
  /** A lower bound of the times in `due`. */
  let earliestMs = Number.POSITIVE_INFINITY;

  const takeDue = (nowMs: number): readonly string[] => {
    if (nowMs < earliestMs) return [];
    const ids: string[] = [];
    earliestMs = Number.POSITIVE_INFINITY;
    for (const [id, atMs] of due) {
      if (atMs <= nowMs) ids.push(id);
      else earliestMs = Math.min(earliestMs, atMs);
    }
    for (const id of ids) due.delete(id);
    return ids;
  };

  const nextAuditFocus = (view: StoreView): Focus | undefined => {
    const rest = new Set(unaudited);
    if (rest.size === 0 && !isAuditDue) return undefined;
    isAuditing = true;
    if (rest.size > 0) {
      isWide = false;
      return { services: rest, nodes: rest, isWide, isSliced: true };
    }
    isAuditDue = false;
    return wholeFocus(plainView(view), true);
  };

  return {
    next(view, nowMs) {
      const changed = changedSince(view.journal, mark);
      mark = bookmark(view.journal);
      const dueNow = takeDue(nowMs);
      const extraIds = [...unfinished, ...dueNow];
      unfinished = [];
      isAuditing = false;
      isWide = true;
      if (changed === undefined || changed.isClusterChanged) {
        isAuditDue = false;
        unaudited = [];
        due.clear();
        earliestMs = Number.POSITIVE_INFINITY;
        return wholeFocus(view, true);
      }
      const { services, servicesOfTasks, nodes, isOtherChanged } = changed;
      const isChanged = services.size + servicesOfTasks.size + nodes.size > 0 || isOtherChanged;
      if (!isChanged && extraIds.length === 0) return nextAuditFocus(view);
      const mayHaveFreeResources = waitsFor === 'anything' || (waitsFor === 'nodes' && changed.uses.size > 0);
      const focus = focusOn(view, changed, extraIds, mayHaveFreeResources || dueNow.includes(ALL));
      if (due.size > 0) {
        for (const id of focus.services) due.delete(id);
        for (const id of focus.nodes) due.delete(id);
      }
      isWide = focus.isWide;
      return focus;
    },
    recordDecision(decision, nowMs) {
      if (isAuditing) unaudited = decision.unfinished ?? [];
      else unfinished = decision.unfinished ?? [];
      // A partial pass does not know what the other services wait for, so it never narrows `waitsFor`.
      if (isWide) waitsFor = decision.waitsFor;
      else if (waitsFor !== 'anything') waitsFor = decision.waitsFor ?? waitsFor;
      const { wakeAtMs } = decision;
      const wakes = decision.wakes ?? (wakeAtMs === undefined ? [] : [[ALL, wakeAtMs] as const]);
      for (const [id, atMs] of wakes) {
        const dueMs = atMs > nowMs ? atMs : nowMs + OVERDUE_DELAY_MS;
        due.set(id, dueMs);
        earliestMs = Math.min(earliestMs, dueMs);
      }
    },
    reset() {
      mark = undefined;
    },
    audit() {
      isAuditDue = true;
    },
    isAuditing: () => isAuditing,
    hasMore: () => unfinished.length + unaudited.length > 0 || isAuditDue,
    dueAtMs: () => (earliestMs === Number.POSITIVE_INFINITY ? undefined : earliestMs),
  };
}
