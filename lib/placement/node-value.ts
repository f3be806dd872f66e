import type { Node } from '../domain/objects.ts';
import { ownEntry } from '../same-data.ts';

/** A node attribute that constraints can test. */
export type ConstraintKey =
  | 'node.id'
  | 'node.hostname'
  | 'node.role'
  | 'node.platform.os'
  | 'node.platform.arch'
  | 'node.ip'
  | 'node.labels'
  | 'engine.labels';

/** A node attribute. `label` is the label's name for `node.labels` and `engine.labels`, and otherwise empty. */
export interface NodeProperty {
  readonly key: ConstraintKey;
  readonly label: string;
}

const PLAIN_KEYS: readonly ConstraintKey[] = [
  'node.id',
  'node.hostname',
  'node.role',
  'node.platform.os',
  'node.platform.arch',
  'node.ip',
];
const LABEL_KEYS: readonly ConstraintKey[] = ['node.labels', 'engine.labels'];

const LABEL_PATTERN = /^[a-zA-Z0-9_][a-zA-Z0-9._/-]*$/;

/** Throws an error that quotes the text being parsed and gives the reason. */
export type Refuse = (why: string) => never;

/** Parses `node.role` or `node.labels.NAME`; only the label name is case-sensitive. */
export function parseNodeProperty(key: string, refuse: Refuse): NodeProperty {
  const lower = key.toLowerCase();
  const plain = PLAIN_KEYS.find((known) => known === lower);
  if (plain !== undefined) return { key: plain, label: '' };
  for (const known of LABEL_KEYS) {
    if (lower === known || lower === `${known}.`) {
      return refuse(`"${key}" needs a label name: ${known}.<label>`);
    }
    if (!lower.startsWith(`${known}.`)) continue;
    const label = key.slice(known.length + 1);
    return LABEL_PATTERN.test(label) ? { key: known, label } : refuse(`invalid label name "${label}"`);
  }
  const known = [...PLAIN_KEYS, ...LABEL_KEYS.map((prefix) => `${prefix}.<label>`)].join(', ');
  return refuse(`unknown key "${key}"; use one of ${known}`);
}

export function nodeValue({ key, label }: NodeProperty, node: Node): string | undefined {
  switch (key) {
    case 'node.id':
      return node.id;
    case 'node.hostname':
      return node.description?.hostname;
    case 'node.role':
      return node.spec.role;
    case 'node.platform.os':
      return node.description?.os;
    case 'node.platform.arch':
      return node.description?.architecture;
    case 'node.ip':
      return node.status.address;
    case 'node.labels':
      return ownEntry(node.spec.labels, label);
    case 'engine.labels':
      return ownEntry(node.description?.engineLabels ?? {}, label);
  }
}
