// `machine reboot` keeps the earlier availability of a node in a label, so that any later run can restore it.
// This mark also leads visitors away from the node, while its tasks still run.

import type { NodeSpec } from '../domain/objects.ts';

const REBOOT_LABEL = 'skep.before-reboot';
const RUN_LABEL = 'skep.reboot-run';

/** Debian and Ubuntu create this file when an update needs a reboot. */
export const REBOOT_REQUIRED_PATH = '/run/reboot-required';

export function hasRebootMark({ labels }: NodeSpec): boolean {
  return REBOOT_LABEL in labels;
}

export function withRebootMark(spec: NodeSpec, drains: boolean): NodeSpec {
  const labels = { [REBOOT_LABEL]: spec.availability, ...spec.labels };
  return { ...spec, labels, availability: drains ? 'drain' : spec.availability };
}

export function renewalOf({ labels }: NodeSpec): string | undefined {
  return labels[RUN_LABEL];
}

export function withRenewal(spec: NodeSpec, claimId: string, count: number): NodeSpec {
  return { ...spec, labels: { ...spec.labels, [RUN_LABEL]: `${claimId}/${count}` } };
}

export function isMarkedBy(spec: NodeSpec, claimId: string): boolean {
  return hasRebootMark(spec) && renewalOf(spec)?.split('/')[0] === claimId;
}

/** An availability that a user has set meanwhile stays. */
export function withEarlierAvailability(spec: NodeSpec): NodeSpec {
  const earlier = spec.labels[REBOOT_LABEL];
  if (spec.availability !== 'drain' || (earlier !== 'active' && earlier !== 'pause')) return spec;
  const { drainDeadlineMs: _, ...others } = spec;
  return { ...others, availability: earlier };
}

export function withoutRebootMark(spec: NodeSpec): NodeSpec {
  const { [REBOOT_LABEL]: _earlier, [RUN_LABEL]: _run, ...labels } = spec.labels;
  return { ...withEarlierAvailability(spec), labels };
}
