// A run renews its mark, so that another one can tell it from one that was interrupted. No clocks are compared.

import { randomUUID } from 'node:crypto';
import {
  hasRebootMark,
  isMarkedBy,
  renewalOf,
  withRebootMark,
  withRenewal,
} from '../../../lib/cluster/reboot-mark.ts';
import type { Node, NodeSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, type SkepError } from '../../../lib/errors.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import { changeNode } from '../node/manage.ts';
import type { SwarmWatch } from './reboot-watch.ts';

const RENEW_MS = 5_000;
const ABANDONED_MS = 20_000;
const LOOK_MS = 1_000;

export interface Claim {
  readonly id: string;
  readonly nodeId: string;
  /** Marks the node, unless another living run has. */
  take(): Promise<void>;
  /** Does nothing without the mark of this claim. */
  change(edit: (spec: NodeSpec) => NodeSpec): Promise<void>;
  /** Ends the renewals, and leaves the mark. */
  close(): void;
}

export function anotherRun(): SkepError {
  return failedPrecondition('another skep machine reboot is running', { help: 'wait until it has ended' });
}

export async function requireAbandoned(watch: SwarmWatch, { id, spec }: Node): Promise<void> {
  for (let waitedMs = 0; waitedMs < ABANDONED_MS; waitedMs += LOOK_MS) {
    await watch.pause(LOOK_MS);
    const now = await watch.call((cluster) => cluster.control().getNode({ reference: id }));
    if (renewalOf(now.spec) !== renewalOf(spec)) throw anotherRun();
  }
}

export function openClaim(watch: SwarmWatch, nodeId: string, abandoned?: NodeSpec): Claim {
  const id = randomUUID();
  let renewals = 0;
  const renewed = (spec: NodeSpec) => withRenewal(spec, id, renewals++);
  const write: Claim['change'] = async (edit) => {
    await watch.call((cluster) => changeNode(cluster, nodeId, edit));
  };
  const change: Claim['change'] = (edit) => write((spec) => (isMarkedBy(spec, id) ? edit(spec) : spec));
  return {
    id,
    nodeId,
    take: () =>
      write((spec) => {
        if (hasRebootMark(spec) && renewalOf(spec) !== (abandoned && renewalOf(abandoned)))
          throw anotherRun();
        return renewed(withRebootMark(spec, false));
      }),
    change,
    // Renewals fail while the reboot pauses the quorum.
    close: runPeriodically(systemClock, RENEW_MS, () => change(renewed).catch(() => undefined)),
  };
}
