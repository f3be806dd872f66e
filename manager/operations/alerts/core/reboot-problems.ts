import { nodeName } from '../../../../lib/cluster/nodes.ts';
import { hasRebootMark, REBOOT_REQUIRED_PATH } from '../../../../lib/cluster/reboot-mark.ts';
import type { Node } from '../../../../lib/domain/objects.ts';
import { MINUTE_MS } from '../../../../lib/text/units.ts';
import type { Condition } from './service-problems.ts';

const UNFINISHED_MS = 30 * MINUTE_MS;

export function rebootCondition(node: Node): Condition | undefined {
  const name = nodeName(node);
  const common = { object: `node/${name}`, stack: '', help: 'skep machine reboot --if-required' };
  // A drained node is never reported as lost, and a marked one gets no visitors.
  if (hasRebootMark(node.spec)) {
    return {
      ...common,
      key: `reboot/${node.id}`,
      kind: 'reboot-unfinished',
      severity: 'warning',
      summary: `node ${name} is still ${node.spec.availability === 'drain' ? 'drained' : 'marked'} for its reboot`,
      cause: 'the command was interrupted, or the server has not returned',
      sinceMs: node.updatedAtMs,
      dueAtMs: node.updatedAtMs + UNFINISHED_MS,
    };
  }
  const sinceMs = node.description?.rebootRequiredSinceMs;
  if (sinceMs === undefined) return undefined;
  return {
    ...common,
    key: `reboot-required/${node.id}`,
    kind: 'reboot-required',
    severity: 'hint',
    summary: `node ${name} needs a reboot`,
    cause: `an update has created ${REBOOT_REQUIRED_PATH}`,
    sinceMs,
  };
}
