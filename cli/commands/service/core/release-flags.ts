import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { serviceFields } from '../../../../lib/specification/service-fields.ts';
import { type Flag, onOffFlag, valueFlag } from '../../../specification/flag.ts';

type ServiceFlags = readonly Flag<ServiceSpec>[];

function promotionFlags(kind: 'canary' | 'blue-green'): ServiceFlags {
  const fields = serviceFields[kind === 'canary' ? 'canary' : 'blueGreen'];
  return [
    valueFlag(
      `--${kind}-promote <word>`,
      'How the next step starts: auto, or manual with skep service promote (default auto)',
      fields.promote,
    ),
    valueFlag(
      `--${kind}-success-rate <percentage>`,
      'Minimum percentage of successful responses from the new version (default 99%; none with manual promotion)',
      fields.successRate,
    ),
    valueFlag(
      `--${kind}-latency <duration>`,
      'Maximum response time of the new version, at the 95th percentile',
      fields.latency,
    ),
  ];
}

/** Flags for canary and blue-green updates. They are applied before --update-order, which may conflict with them. */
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
  ...promotionFlags('canary'),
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
  ...promotionFlags('blue-green'),
];
