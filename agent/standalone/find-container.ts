import { invalidArgument, notFound } from '../../lib/errors.ts';
import { taskName } from '../../lib/identifiers.ts';
import type { ContainerState } from '../containers/executor/executor.ts';
import type { TaskContainer } from '../swarm/worker/worker.ts';
import type { LocalContext, LocalRecord } from './local-context.ts';

interface FoundBase {
  readonly id: string;
  readonly name: string;
  readonly container: ContainerState | undefined;
}

export type FoundContainer =
  | (FoundBase & { readonly kind: 'local'; readonly record: LocalRecord })
  | (FoundBase & { readonly kind: 'task'; readonly entry: TaskContainer });

type SearchContext = Pick<LocalContext, 'records' | 'tasks'>;

export function* everyContainer({ records, tasks }: SearchContext): Generator<FoundContainer> {
  for (const record of records.values()) {
    const { id, spec } = record.stored;
    yield { kind: 'local', id, name: spec.name, container: record.container, record };
  }
  for (const entry of tasks()) {
    const { task, container } = entry;
    yield { kind: 'task', id: task.id, name: taskName(task), container, entry };
  }
}

/** Finds a standalone or task container. Throws NOT_FOUND, or INVALID_ARGUMENT for an ambiguous prefix. */
export function findOnNode(context: SearchContext, reference: string): FoundContainer {
  return findReference(everyContainer(context), reference);
}

interface Named {
  readonly id: string;
  readonly name: string;
}

/** Finds an item by name, ID or unique ID prefix, in this order. Throws NOT_FOUND or INVALID_ARGUMENT. */
export function findReference<Item extends Named>(items: Iterable<Item>, reference: string): Item {
  // Like Docker, accept a slash before the name.
  const text = reference.replace(/^\//, '');
  let byId: Item | undefined;
  const matches: Item[] = [];
  for (const item of items) {
    if (item.name === text) return item;
    if (item.id === text) byId = item;
    else if (text !== '' && item.id.startsWith(text)) matches.push(item);
  }
  if (byId !== undefined) return byId;
  const [match] = matches;
  if (match === undefined) {
    throw notFound(`no such container: ${reference}`, {
      help: 'skep ps -a lists the containers of this node',
    });
  }
  if (matches.length > 1) {
    throw invalidArgument(`the container ID ${text} is ambiguous: ${matches.length} containers match`, {
      help: 'use a longer prefix or the name',
    });
  }
  return match;
}
