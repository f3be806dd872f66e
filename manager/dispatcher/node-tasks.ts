import { type Bookmark, bookmark, changedSince } from '../store/core/journal.ts';
import type { StoreView } from '../store/store.ts';
import {
  type AssignmentDelta,
  type AssignmentSet,
  diffAssignments,
  NO_DELTA,
  taskItems,
} from './core/assignment-set.ts';
import type { DrainTracker } from './drain-tracker.ts';

/** The tasks of a node as last sent by its stream. */
interface NodeTasks {
  /** The tasks for the first message. */
  readonly items: AssignmentSet;
  /** Returns the changes since the last call. */
  next(view: StoreView): AssignmentDelta;
  close(): void;
}

/** Finds the nodes whose tasks changed. Reads each change of the store once for the streams of all nodes. */
export interface NodeTaskTracker {
  open(view: StoreView, nodeId: string): NodeTasks;
}

interface NodeStream {
  /** True when tasks of the node may have changed since the last message. */
  isChanged: boolean;
}

export function createNodeTaskTracker(drains: DrainTracker): NodeTaskTracker {
  const streams = new Map<string, Set<NodeStream>>();
  let mark: Bookmark | undefined;

  const update = (view: StoreView): void => {
    const changed = changedSince(view.journal, mark);
    mark = bookmark(view.journal);
    for (const nodeId of changed?.nodesOfTasks ?? streams.keys()) {
      for (const stream of streams.get(nodeId) ?? []) stream.isChanged = true;
    }
  };

  return {
    open(view, nodeId) {
      update(view);
      const stream: NodeStream = { isChanged: false };
      const nodeStreams = streams.get(nodeId) ?? new Set();
      streams.set(nodeId, nodeStreams.add(stream));
      const items = taskItems(view, nodeId, drains.isWithdrawn);
      let sent = items;
      let version = drains.version();
      return {
        items,
        next(view) {
          update(view);
          if (!stream.isChanged && drains.version() === version) return NO_DELTA;
          const current = taskItems(view, nodeId, drains.isWithdrawn);
          const delta = diffAssignments(sent, current);
          sent = current;
          version = drains.version();
          stream.isChanged = false;
          return delta;
        },
        close() {
          nodeStreams.delete(stream);
          if (nodeStreams.size === 0 && streams.get(nodeId) === nodeStreams) streams.delete(nodeId);
        },
      };
    },
  };
}
