import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { AppendableField, Field, Refuse } from '../../lib/specification/field.ts';
import type { Inputs } from '../../lib/specification/inputs.ts';
import { CONTAINER_OF_SERVICE } from '../../lib/specification/service-fields.ts';
import { invalid, MAX_LIST_LENGTH, quote } from '../../lib/text/requirements.ts';
import type { Findings } from '../text/findings.ts';
import type { Position } from '../text/position.ts';
import { entriesOf, itemsOf, textOf, type Value } from '../text/tree.ts';
import type { Scope } from './scope.ts';
import type { Item, Step } from './steps.ts';

export interface KeyContext {
  readonly scope: Scope;
  /** The path of the key, such as `services.web.deploy.replicas`. */
  readonly path: string;
  readonly inputs: Inputs;
}

/** Converts the value of one Compose key to the steps that apply it to a service specification. */
export type KeyHandler = (value: Value, context: KeyContext) => readonly Step[];

/** Returns the result of `read`. If it throws a SkepError, reports the error at `place` and returns undefined. */
export function attempt<Result>(
  place: Position,
  path: string,
  findings: Findings,
  read: () => Result,
): Result | undefined {
  try {
    return read();
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    const message = thrown.message.startsWith(path) ? thrown.message : `${path}: ${thrown.message}`;
    findings.error(place, message, thrown.help);
    return undefined;
  }
}

/** Reports a warning about a value of the current key. */
export function warnAt({ place }: Value, { scope, path }: KeyContext, problem: string, help: string): void {
  scope.findings.warn(place, `${path}: ${problem}`, help);
}

function refusal(path: string, text: string): Refuse {
  return (why, help) =>
    invalid(path, why === '' ? `unsupported value ${quote(text)}` : `${quote(text)}: ${why}`, help);
}

export function inContainer<Value>({ read, set }: Field<ContainerSpec, Value>): Field<ServiceSpec, Value> {
  return {
    read,
    set: (spec, value) => {
      const container = CONTAINER_OF_SERVICE.get(spec);
      return container === undefined ? spec : CONTAINER_OF_SERVICE.put(spec, set(container, value));
    },
  };
}

export function listInContainer<Item>({
  read,
  add,
}: AppendableField<ContainerSpec, Item>): AppendableField<ServiceSpec, Item> {
  return {
    read,
    add: (spec, items, inputs) => {
      const container = CONTAINER_OF_SERVICE.get(spec);
      return container === undefined ? spec : CONTAINER_OF_SERVICE.put(spec, add(container, items, inputs));
    },
  };
}

export function change(place: Position, apply: (spec: ServiceSpec) => ServiceSpec): Step {
  return { items: [{ place, value: undefined }], apply };
}

/** Sets a field. The setters are shared with the CLI and name flags in their errors, so a leading `--` is removed. */
function setField<Parsed>(
  field: Field<ServiceSpec, Parsed>,
  spec: ServiceSpec,
  parsed: Parsed,
  path: string,
): ServiceSpec {
  try {
    return field.set(spec, parsed);
  } catch (thrown) {
    if (thrown instanceof SkepError) throw invalid(path, thrown.message.replace(/^--/, ''), thrown.help);
    throw thrown;
  }
}

export function valueHandler<Parsed>(
  field: Field<ServiceSpec, Parsed>,
  normalize: (text: string) => string = (text) => text,
): KeyHandler {
  return (value, { scope, path, inputs }) => {
    const text = textOf(value);
    if (text === undefined) return [];
    const read = attempt(value.place, path, scope.findings, () => ({
      parsed: field.read(normalize(text), refusal(path, text), inputs),
    }));
    if (read === undefined) return [];
    return [change(value.place, (spec) => setField(field, spec, read.parsed, path))];
  };
}

/** Converts a list or mapping to texts for a list field. */
function textsOf(value: Value): readonly (readonly [text: string, place: Position])[] {
  if (value.kind === 'mapping') {
    return entriesOf(value).map(([key, item]) => [`${key}=${textOf(item) ?? ''}`, item.place] as const);
  }
  const items = value.kind === 'list' ? itemsOf(value) : [value];
  return items.flatMap((item) => {
    const text = textOf(item);
    return text === undefined ? [] : [[text, item.place] as const];
  });
}

/** Returns a handler for a list field. A mapping is treated as a list of `KEY=value`. */
export function listHandler<Parsed>(
  field: AppendableField<ServiceSpec, Parsed>,
  normalize: (text: string) => string = (text) => text,
): KeyHandler {
  return (value, { scope, path, inputs }) => {
    const texts = textsOf(value);
    if (texts.length > MAX_LIST_LENGTH) {
      scope.findings.error(
        value.place,
        `${path} has ${texts.length} entries, more than the ${MAX_LIST_LENGTH} allowed`,
      );
      return [];
    }
    const items: Item[] = texts.flatMap(([text, place]) => {
      const read = attempt(place, path, scope.findings, () =>
        field.read(normalize(text), refusal(path, text), {
          ...inputs,
          warn: (sentence) => scope.findings.warn(place, `${path}: ${sentence}`, ''),
        }),
      );
      return (read ?? []).map((parsed) => ({ place, value: parsed }));
    });
    return items.length === 0
      ? []
      : [{ items, apply: (spec, parsed) => field.add(spec, parsed as readonly Parsed[], inputs) }];
  };
}
