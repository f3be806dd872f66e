import type { ReleasePolicy, ServiceSpec } from '../../../lib/domain/objects.ts';
import { formatSteps } from '../../../lib/specification/release-fields.ts';
import { serviceFields } from '../../../lib/specification/service-fields.ts';
import { durationText, type ServiceField, value } from './service-field.ts';

/** Returns the release policy if it is of this kind, otherwise an empty object. */
function policyOf({ release }: ServiceSpec, kind: ReleasePolicy['kind']): Partial<ReleasePolicy> {
  return release?.kind === kind ? release : {};
}

/** The fields that canary and blue-green updates share: the criteria for keeping the new version. */
function decisionFields(kind: ReleasePolicy['kind']): readonly ServiceField[] {
  const fields = serviceFields[kind === 'canary' ? 'canary' : 'blueGreen'];
  return [
    value('Promotion', `${kind}-promote`, 'release.promote', {
      field: fields.promote,
      text: (spec) => policyOf(spec, kind).promote,
      words: ['', 'auto', 'manual'],
      example: 'default (auto)',
    }),
    value('Minimum success rate', `${kind}-success-rate`, 'release.successRate', {
      field: fields.successRate,
      text: (spec) => {
        const { successRate } = policyOf(spec, kind);
        return successRate === undefined ? undefined : `${successRate}%`;
      },
      example: '99%, or any with manual',
    }),
    value('Maximum latency (95%)', `${kind}-latency`, 'release.latencyMs', {
      field: fields.latency,
      text: (spec) => durationText(policyOf(spec, kind).latencyMs),
      example: 'any, or 500ms',
      none: '0',
    }),
  ];
}

export const CANARY: readonly ServiceField[] = [
  value('Traffic steps', 'canary', 'release.steps', {
    field: serviceFields.canary.steps,
    text: (spec) => formatSteps(policyOf(spec, 'canary').steps ?? []),
    example: 'no canary, or 10%,50%',
    none: 'none',
  }),
  value('Pause between steps', 'canary-pause', 'release.pauseMs', {
    field: serviceFields.canary.pause,
    text: (spec) => durationText(policyOf(spec, 'canary').pauseMs),
    example: '5m',
  }),
  ...decisionFields('canary'),
];

export const BLUE_GREEN: readonly ServiceField[] = [
  value('Enabled', 'blue-green', 'release.kind', {
    field: serviceFields.blueGreen.isOn,
    text: (spec) => (policyOf(spec, 'blue-green').kind === undefined ? undefined : 'true'),
    words: ['', 'true'],
    example: 'false',
    none: 'false',
  }),
  value('Time to keep the old tasks', 'blue-green-keep', 'release.keepMs', {
    field: serviceFields.blueGreen.keep,
    text: (spec) => durationText(policyOf(spec, 'blue-green').keepMs),
    example: '5m',
  }),
  ...decisionFields('blue-green'),
];
