import type { ReleasePolicy, ServiceSpec } from '../domain/objects.ts';
import { UsageError } from '../errors.ts';
import { DEFAULT_KEEP_MS, DEFAULT_PAUSE_MS, minSuccessRate } from '../services/release.ts';
import { type Field, type Lens, lensesOf, readBoolean } from '../specification/field.ts';
import { formatDuration } from '../text/units.ts';
import { duration, type Kind, word } from './kinds.ts';
import { type Setting, settingsOf, shown, value } from './setting.ts';

type Strategy = ReleasePolicy['kind'];

const lens = lensesOf<ServiceSpec>()('release');

function policyOf({ release }: ServiceSpec, strategy: Strategy): ReleasePolicy | undefined {
  return release?.kind === strategy ? release : undefined;
}

/**
 * Sets the policy and the update order start-first, because both versions run at the same time. Without steps, it
 * removes a policy of this strategy.
 */
function withPolicy(
  spec: ServiceSpec,
  strategy: Strategy,
  steps: readonly number[] | undefined,
): ServiceSpec {
  const current = policyOf(spec, strategy);
  if (steps === undefined) return current === undefined ? spec : lens.put(spec, undefined);
  return lens.put(
    { ...spec, update: { ...spec.update, order: 'start-first' } },
    { ...current, kind: strategy, steps },
  );
}

/** Returns the constructors for settings that apply only to releases with this strategy. */
function settingsFor(strategy: Strategy) {
  return settingsOf<ReleasePolicy>(
    'release',
    <Value>(inner: Lens<ReleasePolicy, Value>): Lens<ServiceSpec, Value> => ({
      get: ({ release }) => release && inner.get(release),
      put: (spec, wanted) => {
        const policy = policyOf(spec, strategy);
        if (policy !== undefined) return lens.put(spec, inner.put(policy, wanted));
        const help = strategy === 'canary' ? 'for example --canary 10%,50%' : 'use --blue-green';
        throw new UsageError(`this setting needs a service with ${strategy} updates`, help);
      },
    }),
  );
}

/** Changes a kind so that an empty text restores the default. */
function orDefault<Value>(kind: Kind<Value>): Kind<Value> {
  return {
    ...kind,
    read: (text, refuse, inputs) => (text.trim() === '' ? undefined : kind.read(text, refuse, inputs)),
  };
}

/** Parses `10%` or `10`. */
function parsePercent(text: string): number | undefined {
  const [, digits] = /^\s*(\d{1,3}(?:\.\d{1,3})?)\s*%?\s*$/.exec(text) ?? [];
  return digits === undefined || Number(digits) > 100 ? undefined : Number(digits);
}

const percent: Kind<number> = {
  read: (text, refuse) => {
    const parsed = parsePercent(text);
    // Without a percent sign, 0.99 is ambiguous: it could mean 99% or 0.99%.
    if (parsed === undefined || (parsed > 0 && parsed <= 1 && !text.includes('%')))
      throw refuse('expected a percentage such as 99%');
    return parsed;
  },
  format: (number) => `${number}%`,
  yaml: 'string or number',
};

/** The steps of a canary; `none` removes the policy. */
const steps: Kind<readonly number[]> = {
  read: (text, refuse) => {
    if (/^\s*(?:none|off|false|0%?|)\s*$/i.test(text)) return undefined;
    return text.split(',').map((part) => {
      const step = parsePercent(part);
      if (step === undefined) throw refuse('expected percentages such as 10%,50%, or none');
      return step;
    });
  },
  format: (numbers) => numbers.map(percent.format).join(','),
  yaml: 'percentages',
};

const isCanary = (spec: ServiceSpec) => spec.release?.kind === 'canary';
const isBlueGreen = (spec: ServiceSpec) => spec.release?.kind === 'blue-green';

/** Returns the criteria for keeping the new version, which both strategies have. */
function decisionSettings(strategy: Strategy): readonly Setting[] {
  const release = settingsFor(strategy);
  const [block, applies] = strategy === 'canary' ? ['Canary', isCanary] : ['Blue-green', isBlueGreen];
  return [
    release.value('promote', {
      kind: orDefault(word(['auto', 'manual'])),
      applies,
      title: 'Promotion',
      flag: `--${strategy}-promote <word>`,
      help: 'How the next step starts: auto, or manual with skep service promote (default auto)',
      key: `deploy.x-${strategy}.promote`,
      form: { words: ['', 'auto', 'manual'], example: 'default (auto)' },
      pretty: { block, label: 'Promote', text: (spec) => spec.release?.promote ?? 'auto' },
    }),
    release.value('successRate', {
      kind: orDefault(percent),
      applies,
      title: 'Minimum success rate',
      flag: `--${strategy}-success-rate <percentage>`,
      help: 'Minimum percentage of successful responses from the new version (default 99%; none with manual promotion)',
      key: `deploy.x-${strategy}.success-rate`,
      form: { example: '99%, or any with manual' },
      pretty: {
        block,
        label: 'Success rate',
        text: (spec) => spec.release && `${minSuccessRate(spec.release)} %`,
      },
    }),
    release.value('latencyMs', {
      kind: orDefault(duration),
      unset: 0,
      applies,
      title: 'Maximum latency (95%)',
      flag: `--${strategy}-latency <duration>`,
      help: 'Maximum response time of the new version, at the 95th percentile',
      key: `deploy.x-${strategy}.latency`,
      form: { example: 'any, or 500ms', none: '0' },
      pretty: { block, label: 'Latency' },
    }),
  ];
}

export const CANARY: readonly Setting[] = [
  shown('release', { title: 'Release', since: 7, feature: ({ release }) => `${release?.kind} updates` }),
  shown('release.kind', { title: 'Kind of updates' }),
  settingsFor('canary').value('steps', {
    kind: steps,
    applies: isCanary,
    title: 'Traffic steps',
    flag: '--canary <percentages>',
    help: 'Give a new version this share of the traffic first: 10%,50% (none = no canary)',
    key: 'deploy.x-canary.steps',
    form: { example: 'no canary, or 10%,50%', none: 'none' },
    pretty: { block: 'Canary', label: 'Steps' },
    set: (spec, wanted) => withPolicy(spec, 'canary', wanted),
  }),
  settingsFor('canary').value('pauseMs', {
    kind: orDefault(duration),
    applies: isCanary,
    title: 'Pause between steps',
    flag: '--canary-pause <duration>',
    help: 'Minimum time between the steps of a canary (default 5m)',
    key: 'deploy.x-canary.pause',
    form: { example: '5m' },
    pretty: {
      block: 'Canary',
      label: 'Pause',
      text: ({ release }) => formatDuration(release?.pauseMs ?? DEFAULT_PAUSE_MS),
    },
  }),
  ...decisionSettings('canary'),
];

const blueGreen: Field<ServiceSpec, boolean> = {
  read: readBoolean,
  set: (spec, isWanted) => withPolicy(spec, 'blue-green', isWanted ? [] : undefined),
};

export const BLUE_GREEN: readonly Setting[] = [
  value('release.kind', blueGreen, {
    applies: isBlueGreen,
    title: 'Enabled',
    flag: '--blue-green',
    help: 'Start all tasks of a new version before it gets traffic',
    key: 'deploy.x-blue-green.on',
    yaml: 'boolean',
    form: { words: ['', 'true'], example: 'false', none: 'false' },
    items: () => [true],
  }),
  settingsFor('blue-green').value('keepMs', {
    kind: orDefault(duration),
    applies: isBlueGreen,
    title: 'Time to keep the old tasks',
    flag: '--blue-green-keep <duration>',
    help: 'Time to keep the old tasks after the switch (default 5m)',
    key: 'deploy.x-blue-green.keep',
    form: { example: '5m' },
    pretty: {
      block: 'Blue-green',
      label: 'Keep',
      text: ({ release }) => formatDuration(release?.keepMs ?? DEFAULT_KEEP_MS),
    },
  }),
  ...decisionSettings('blue-green'),
];
