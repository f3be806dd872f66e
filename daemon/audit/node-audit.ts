import { join } from 'node:path';
import { findOnNode } from '../../agent/standalone/find-container.ts';
import { notFound } from '../../lib/errors.ts';
import type { Seams } from '../../lib/seams.ts';
import type { StoreView } from '../../manager/store/store.ts';
import type { DaemonOptions } from '../options/options.ts';
import { type AuditLog, openAuditLog } from './audit-log.ts';
import { createRecorders, type Recorders } from './recorders.ts';

export interface NodeAuditOptions extends Seams {
  readonly options: Pick<DaemonOptions, 'dataRoot' | 'hostname' | 'audit'>;
  /** Returns undefined unless a manager runs on this node. */
  readonly view: () => StoreView | undefined;
  /** Returns undefined while the daemon is starting. */
  readonly containers: () => Parameters<typeof findOnNode>[0] | undefined;
}

export interface NodeAudit extends Pick<AuditLog, 'read' | 'close'> {
  readonly recorders: Recorders;
}

/** Connects the recorders of a node to its files. */
export function openNodeAudit({ options, view, containers, ...seams }: NodeAuditOptions): NodeAudit {
  const { hostname } = options;
  const files = openAuditLog({
    ...options.audit,
    folder: join(options.dataRoot, 'audit'),
    hostname,
    ...seams,
  });
  const localContainer = (reference: string) => {
    const context = containers();
    if (context === undefined) throw notFound('this node has no containers yet');
    const found = findOnNode(context, reference);
    return found.kind === 'task' ? found.entry.task : found.name;
  };
  const lookups = () => ({ view: view(), localContainer });
  const recorders = createRecorders({ add: files.add, hostname, lookups, ...seams });
  return {
    recorders,
    read(query, signal) {
      recorders.flush();
      return files.read(query, signal);
    },
    close() {
      recorders.close();
      return files.close();
    },
  };
}
