import type { Labels } from '../domain/objects.ts';
import { ownEntry } from '../same-data.ts';

export const ANONYMOUS_VOLUME_LABEL = 'com.docker.volume.anonymous';

/** Reports whether the labels contain `key` or `key=value`. */
export function matchesLabel(labels: Readonly<Record<string, string>>, filter: string): boolean {
  const equals = filter.indexOf('=');
  const value = ownEntry(labels, equals < 0 ? filter : filter.slice(0, equals));
  return equals < 0 ? value !== undefined : value === filter.slice(equals + 1);
}

/** Reports whether labels pass a prune filter: `key`, `key=value`, or the negations `key!` and `key!=value`. */
export function passesLabelTest(labels: Readonly<Record<string, string>>, test: string): boolean {
  const [, key = '', negation = '', value] = /^([^=!]+)(!?)(?:=(.*))?$/s.exec(test) ?? [];
  const actual = ownEntry(labels, key);
  const matches = value === undefined ? actual !== undefined : actual === value;
  return negation === '' ? matches : !matches;
}

/** Negates a label filter: `key` becomes `key!`, and `key=value` becomes `key!=value`. */
export function negatedLabelTest(label: string): string {
  return label.replace(/^([^=]*)(=|$)/s, '$1!$2');
}

/** The label of a snapshot that names its source volume. */
export const SNAPSHOT_LABEL = 'skep.snapshot.of';

/** Docker's label for objects of a stack, so that tools can find them. */
export const STACK_LABEL = 'com.docker.stack.namespace';
/** The label that holds the image as written in the stack file. */
export const IMAGE_LABEL = 'com.docker.stack.image';

export function stackOf({ spec }: { readonly spec: { readonly labels: Labels } }): string | undefined {
  return ownEntry(spec.labels, STACK_LABEL);
}

/** Marks a secret, config or network that a stack owns, but that was made by hand. */
export const EXTERNAL_LABEL = 'skep.stack.external';

/** Returns the stack with whose removal or prune a secret, config or network ends. */
export function declaringStackOf(object: Parameters<typeof stackOf>[0]): string | undefined {
  return Object.hasOwn(object.spec.labels, EXTERNAL_LABEL) ? undefined : stackOf(object);
}

/** The start of the labels that name the parts of a service which deploys keep. */
export const KEEP_PREFIX = 'skep.keep.';
/** Marks a job that is stopped because its version has already run. */
export const FINISHED_LABEL = `${KEEP_PREFIX}finished`;

/** `true`, or the names of the services beside which this one may write to the same files, with commas. */
export const SHARES_FILES_LABEL = 'skep.shares-files';

/** Marks all that a migration from Docker creates or changes, in both swarms. */
export const MIGRATION_LABEL = 'skep.migration';
/** Its value on the services in Skep, in the last step before they get their final version. */
export const OPENING_STEP = 'opening';
