// `machine reboot` keeps the earlier availability of a node in a label, so that any later run can restore it.

import type { NodeSpec } from '../domain/objects.ts';

const REBOOT_LABEL = 'skep.before-reboot';

/** Debian and Ubuntu create this file when an update needs a reboot. */
export const REBOOT_REQUIRED_PATH = '/run/reboot-required';

export function hasRebootMark({ labels }: NodeSpec): boolean {
  return REBOOT_LABEL in labels;
}

export function withRebootMark(spec: NodeSpec, drains: boolean): NodeSpec {
  const labels = { [REBOOT_LABEL]: spec.availability, ...spec.labels };
  return { ...spec, labels, availability: drains ? 'drain' : spec.availability };
}

/** An availability that a user has set meanwhile stays. */
export function withoutRebootMark(spec: NodeSpec): NodeSpec {
  const { [REBOOT_LABEL]: earlier, ...labels } = spec.labels;
  if (earlier === undefined) return spec;
  if (spec.availability !== 'drain' || (earlier !== 'active' && earlier !== 'pause'))
    return { ...spec, labels };
  const { drainDeadlineMs: _, ...others } = spec;
  return { ...others, labels, availability: earlier };
}
