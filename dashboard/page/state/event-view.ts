import type { Event } from '../../../lib/domain/objects.ts';
import { updateWord } from './attention.ts';

export const EVENT_TYPES = ['service', 'task', 'node', 'network', 'secret', 'config'] as const;

/** Describes each field that an event changed. The values are in the attributes `FIELD.old` and `FIELD.new`. */
function changesOf(attributes: Event['attributes']): readonly string[] {
  return Object.entries(attributes).flatMap(([name, value]) => {
    if (!name.endsWith('.new')) return [];
    const field = name.slice(0, -'.new'.length);
    if (field === 'updatestate') return [updateWord(value)];
    const before = attributes[`${field}.old`];
    const word = field === 'desiredstate' ? 'wanted' : field;
    return [before === undefined ? `${word} ${value}` : `${word} ${before} → ${value}`];
  });
}

/** Returns the text of an event without the name of its object. */
export function eventText({ action, attributes }: Event): string {
  const changes = changesOf(attributes);
  const exit = attributes.exitCode === undefined ? [] : [`exit code ${attributes.exitCode}`];
  if (action === 'create') return 'was created';
  if (action === 'remove') return 'was removed';
  if (action === 'update') return [...changes, ...exit].join(', ') || 'was changed';
  return [action, ...changes, ...exit].join(', ');
}

type NodeNames = ReadonlyMap<string, { readonly name: string }>;

/** Shortens `web.3.<id>` to `web.3`, and `agent.<id of h2>.<id>` to `agent.h2`. Other names stay as they are. */
export function eventSubject({ type, id, attributes }: Event, nodes: NodeNames = new Map()): string {
  const { name = '' } = attributes;
  // Events about new nodes have no name yet.
  if (type === 'node') return nodes.get(id)?.name ?? (name || id);
  if (name === '') return id.slice(0, 12);
  if (type !== 'task' || !name.endsWith(`.${id}`)) return name;
  const shortName = name.slice(0, -id.length - 1);
  const nodeId = shortName.slice(shortName.lastIndexOf('.') + 1);
  const node = nodes.get(nodeId);
  return node === undefined ? shortName : shortName.slice(0, -nodeId.length) + node.name;
}

/** The states in which a task stays for a while. It passes through the others quickly. */
const LASTING_STATES = ['running', 'complete', 'failed', 'rejected', 'orphaned'];

/** Reports whether an event is about a transient task state. The list hides such events by default. */
export function isStep({ type, action, attributes }: Event): boolean {
  return type === 'task' && (action !== 'update' || !LASTING_STATES.includes(attributes['state.new'] ?? ''));
}

/** Reports whether an event has this type (empty for any), and all these words in its text. */
export function matchesEvent(event: Event, type: string, words: string, nodes?: NodeNames): boolean {
  if (type !== '' && event.type !== type) return false;
  const text = `${eventSubject(event, nodes)} ${eventText(event)}`.toLowerCase();
  return words
    .toLowerCase()
    .split(/\s+/)
    .every((word) => text.includes(word));
}
