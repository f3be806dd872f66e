import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { serviceFields } from '../../../../lib/specification/service-fields.ts';
import { type Flag, onOffFlag, valueFlag } from '../../../specification/flag.ts';

type ServiceFlags = readonly Flag<ServiceSpec>[];

function judgementFlags(kind: 'canary' | 'blue-green'): ServiceFlags {
  const fields = serviceFields[kind === 'canary' ? 'canary' : 'blueGreen'];
  return [
    valueFlag(
      `--${kind}-promote <word>`,
      'Start of the next step: auto, or manual with skep service promote (default auto)',
      fields.promote,
    ),
    valueFlag(
      `--${kind}-success-rate <percentage>`,
      'Minimum share of successful answers of the new version (default 99%)',
      fields.successRate,
    ),
    valueFlag(
      `--${kind}-latency <duration>`,
      'Maximum time until 95% of the answers of the new version begin',
      fields.latency,
    ),
  ];
}

/** Flags for updates that run two versions at the same time. They precede --update-order, which may conflict. */
export const RELEASES: ServiceFlags = [
  valueFlag(
    '--canary <percentages>',
    'Give a new version this share of the traffic first: 10%,50% (none = no canary)',
    serviceFields.canary.steps,
  ),
  valueFlag(
    '--canary-pause <duration>',
    'Minimum time between the steps of a canary (default 5m)',
    serviceFields.canary.pause,
  ),
  ...judgementFlags('canary'),
  onOffFlag(
    '--blue-green',
    'Start all tasks of a new version before it gets traffic',
    serviceFields.blueGreen.isOn,
  ),
  valueFlag(
    '--blue-green-keep <duration>',
    'Time to keep the old tasks after the switch (default 5m)',
    serviceFields.blueGreen.keep,
  ),
  ...judgementFlags('blue-green'),
];
