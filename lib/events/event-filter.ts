import type { Event } from '../domain/objects.ts';
import { matchesLabel } from '../text/labels.ts';

const KINDS = ['config', 'container', 'image', 'network', 'node', 'secret', 'service', 'volume'] as const;

/** The names of event filters. A filter named after an object type takes IDs or names: `service=web`. */
export const EVENT_FILTERS = [...KINDS, 'daemon', 'event', 'label', 'plugin', 'scope', 'task', 'type'];

/** Returns a predicate for events. Objects match by ID or name, and actions with or without the part after a colon. */
export function eventFilter(valuesOf: (filter: string) => readonly string[]): (event: Event) => boolean {
  const isOneOf = (name: string, ...words: readonly string[]) => {
    const values = valuesOf(name);
    return values.length === 0 || words.some((word) => values.includes(word));
  };
  const filteredKinds = [...KINDS, 'task', 'daemon', 'plugin'].filter((kind) => valuesOf(kind).length > 0);
  return ({ type, action, id, attributes, scope }) => {
    const { name = '', image = '' } = attributes;
    const isObject = (kind: string): boolean =>
      valuesOf(kind).some((value) =>
        kind === 'image'
          ? [id, name, image].includes(value)
          : kind === type && (id === value || name === value || (value !== '' && id.startsWith(value))),
      );
    return (
      isOneOf('type', type) &&
      isOneOf('event', action, action.split(':')[0] ?? '') &&
      isOneOf('scope', scope) &&
      valuesOf('label').every((label) => matchesLabel(attributes, label)) &&
      (filteredKinds.length === 0 || filteredKinds.some(isObject))
    );
  };
}
