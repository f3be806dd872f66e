import type { ReleasePolicy, ServiceSpec } from '../domain/objects.ts';
import { UsageError } from '../errors.ts';
import { type Field, lensesOf, type ReadValue, readBoolean, readDuration, readWord } from './field.ts';

type Kind = ReleasePolicy['kind'];

const lens = lensesOf<ServiceSpec>()('release');
const ofPolicy = lensesOf<ReleasePolicy>();

/** Sets the policy and the update order start-first, because both versions run at the same time. */
function withPolicy(spec: ServiceSpec, policy: ReleasePolicy): ServiceSpec {
  return lens.put({ ...spec, update: { ...spec.update, order: 'start-first' } }, policy);
}

/** Parses `10%` or `10`. */
function parsePercent(text: string): number | undefined {
  const [, digits] = /^\s*(\d{1,3}(?:\.\d{1,3})?)\s*%?\s*$/.exec(text) ?? [];
  return digits === undefined || Number(digits) > 100 ? undefined : Number(digits);
}

/** Parses the steps of a canary. Returns undefined for `none`, which removes the policy. */
const readSteps: ReadValue<readonly number[] | undefined> = (text, refuse) => {
  if (/^\s*(?:none|off|false|0%?|)\s*$/i.test(text)) return undefined;
  return text.split(',').map((part) => {
    const step = parsePercent(part);
    if (step === undefined) throw refuse('expected percentages such as 10%,50%, or none');
    return step;
  });
};

const steps: Field<ServiceSpec, readonly number[] | undefined> = {
  read: readSteps,
  set: (spec, wanted) => {
    const current = spec.release?.kind === 'canary' ? spec.release : undefined;
    if (wanted !== undefined) return withPolicy(spec, { ...current, kind: 'canary', steps: wanted });
    return current === undefined ? spec : lens.put(spec, undefined);
  },
};

const isBlueGreen: Field<ServiceSpec, boolean> = {
  read: readBoolean,
  set: (spec, isWanted) => {
    const current = spec.release?.kind === 'blue-green' ? spec.release : undefined;
    if (isWanted) return withPolicy(spec, { ...current, kind: 'blue-green', steps: [] });
    return current === undefined ? spec : lens.put(spec, undefined);
  },
};

type Setting<Key extends keyof ReleasePolicy> = Exclude<ReleasePolicy[Key], undefined>;

/** Returns the field for a setting that applies only to releases of this kind. An empty text restores the default. */
function setting<Key extends 'pauseMs' | 'promote' | 'successRate' | 'latencyMs' | 'keepMs'>(
  kind: Kind,
  key: Key,
  read: ReadValue<Setting<Key>>,
): Field<ServiceSpec, Setting<Key> | undefined> {
  return {
    read: (text, refuse, inputs) => (text.trim() === '' ? undefined : read(text, refuse, inputs)),
    set: (spec, value) => {
      if (spec.release?.kind === kind) return lens.put(spec, ofPolicy(key).put(spec.release, value));
      const help = kind === 'canary' ? 'for example --canary 10%,50%' : 'use --blue-green';
      throw new UsageError(`this setting needs a service with ${kind} updates`, help);
    },
  };
}

const readPercent: ReadValue<number> = (text, refuse) => {
  const percent = parsePercent(text);
  // Without a percent sign, 0.99 is ambiguous: it could mean 99% or 0.99%.
  if (percent === undefined || (percent > 0 && percent <= 1 && !text.includes('%')))
    throw refuse('expected a percentage such as 99%');
  return percent;
};

function sharedFields(kind: Kind) {
  const latency = setting(kind, 'latencyMs', readDuration);
  return {
    promote: setting(kind, 'promote', readWord(['auto', 'manual'])),
    successRate: setting(kind, 'successRate', readPercent),
    /** Zero removes the limit. */
    latency: { ...latency, set: (spec, ms) => latency.set(spec, ms || undefined) } satisfies typeof latency,
  };
}

/** How updates move the traffic to a new version. */
export const releaseFields = {
  canary: { steps, pause: setting('canary', 'pauseMs', readDuration), ...sharedFields('canary') },
  blueGreen: {
    isOn: isBlueGreen,
    keep: setting('blue-green', 'keepMs', readDuration),
    ...sharedFields('blue-green'),
  },
};

/** Formats the steps for `--canary`. */
export function formatSteps(percentages: readonly number[]): string {
  return percentages.map((percent) => `${percent}%`).join(',');
}
