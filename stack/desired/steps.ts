import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { validateServiceSpec } from '../../lib/validation/service-spec.ts';
import { validateTemplates } from '../../lib/validation/templates.ts';
import type { Findings } from '../text/findings.ts';
import type { Position } from '../text/position.ts';

/** A value in the file, with its position. */
export interface Item {
  readonly place: Position;
  /** The parsed value: a list item or a name-value pair. Unused in steps that set a single field. */
  readonly value: unknown;
}

/** One change to a specification, with the values from the stack file that it applies. */
export interface Step {
  readonly items: readonly Item[];
  readonly apply: (spec: ServiceSpec, values: readonly unknown[]) => ServiceSpec;
}

/** The maximum number of errors to locate, because each search validates the specification several times. */
const MAX_LOCATED_ERRORS = 20;

/** Applies the steps to a specification. With `count`, stops after that many items, counted across all steps. */
export function applySteps(
  blank: ServiceSpec,
  steps: readonly Step[],
  count = Number.POSITIVE_INFINITY,
): ServiceSpec {
  let spec = blank;
  let remaining = count;
  for (const { items, apply } of steps) {
    if (remaining <= 0) break;
    const taken = items.length <= remaining ? items : items.slice(0, remaining);
    remaining -= items.length;
    if (taken.length > 0)
      spec = apply(
        spec,
        taken.map(({ value }) => value),
      );
  }
  return spec;
}

/** Throws when the specification is invalid. */
type Check = (spec: ServiceSpec) => void;

const checkService: Check = (spec) => {
  validateServiceSpec(spec);
  validateTemplates(spec, undefined);
};

function errorOf(make: () => ServiceSpec, check: Check): SkepError | undefined {
  try {
    check(make());
    return undefined;
  } catch (thrown) {
    if (thrown instanceof SkepError) return thrown;
    throw thrown;
  }
}

/** Removes one item; `index` counts through the items of all steps. */
function withoutItem(steps: readonly Step[], index: number): readonly Step[] {
  let itemsBefore = 0;
  return steps.map((step) => {
    const removed = index - itemsBefore;
    itemsBefore += step.items.length;
    if (removed < 0 || removed >= step.items.length) return step;
    return { ...step, items: step.items.filter((_, position) => position !== removed) };
  });
}

/**
 * Reports validation errors at their positions in the file, which the validation itself does not know. A binary search
 * finds the first value that makes the validation fail. That value is reported and removed, and the search repeats
 * until the validation succeeds.
 */
function reportErrors(
  blank: ServiceSpec,
  steps: readonly Step[],
  subject: Position,
  findings: Findings,
  check: Check,
): void {
  const blankError = errorOf(() => blank, check);
  if (blankError !== undefined) {
    findings.error(subject, blankError.message, blankError.help);
    return;
  }
  let remaining = steps;
  for (;;) {
    const items = remaining.flatMap((step) => step.items);
    const errorWith = (count: number) => errorOf(() => applySteps(blank, remaining, count), check);
    const lastError = errorWith(items.length);
    if (lastError === undefined) return;
    if (findings.errorCount() >= MAX_LOCATED_ERRORS) {
      findings.error(subject, lastError.message, lastError.help);
      return;
    }
    // The checks succeed with the first `valid` values, and fail with the first `invalid` ones.
    let [valid, invalid] = [0, items.length];
    while (invalid - valid > 1) {
      const middle = Math.floor((valid + invalid) / 2);
      if (errorWith(middle) === undefined) valid = middle;
      else invalid = middle;
    }
    const error = errorWith(invalid);
    findings.error(items[invalid - 1]?.place ?? subject, error?.message ?? '', error?.help);
    remaining = withoutItem(remaining, invalid - 1);
  }
}

/**
 * Creates a specification; undefined when the checks fail, with the errors and their positions in `findings`. The
 * default checks are those of services. `subject` is the position of the service.
 */
export function buildSpec(
  blank: ServiceSpec,
  steps: readonly Step[],
  subject: Position,
  findings: Findings,
  check: Check = checkService,
): ServiceSpec | undefined {
  let spec = blank;
  const error = errorOf(() => {
    spec = applySteps(blank, steps);
    return spec;
  }, check);
  if (error === undefined) return spec;
  reportErrors(blank, steps, subject, findings, check);
  return undefined;
}
