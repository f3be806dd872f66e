import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Labels, Task } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import { findFile, findNetwork, findNode, findRepository, findService } from '../../../manager/rules/find.ts';
import { ownerOfImage, repositoryOfImage } from '../../../manager/rules/owners/image-owners.ts';
import { stackOfVolume } from '../../../manager/rules/owners/volume-owners.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { findTaskOfContainer } from '../../../manager/tunnel/core/find-task.ts';
import type { Subject } from './subjects.ts';

type Found = Partial<Pick<Subject, 'name' | 'stack' | 'service'>>;

export interface Lookups {
  /** Undefined unless this node is a manager. */
  readonly view: StoreView | undefined;
  /** Returns a task of this node, or the name of another container of it. Throws if there is none. */
  readonly localContainer: (reference: string) => Task | string;
}

function ofTask(view: StoreView | undefined, task: Task): Found {
  const service = view?.services.get(task.serviceId);
  const stack = service === undefined ? mainContainerOf(task.spec).labels[STACK_LABEL] : stackOf(service);
  return { name: taskName(task), service: task.serviceName, stack: stack ?? '' };
}

function ofContainer({ view, localContainer }: Lookups, reference: string): Found {
  const found =
    tryOr(() => localContainer(reference), undefined) ?? (view && findTaskOfContainer(view, reference));
  if (found === undefined) return {};
  return typeof found === 'string' ? { name: found } : ofTask(view, found);
}

function named(object: { readonly spec: { readonly name: string; readonly labels: Labels } }): Found {
  return { name: object.spec.name, stack: stackOf(object) ?? '' };
}

function find(lookups: Lookups, { kind, name }: Subject): Found {
  const { view } = lookups;
  if (kind === 'container') return ofContainer(lookups, name);
  if (view === undefined) return {};
  switch (kind) {
    case 'service':
      return named(findService(view, name));
    case 'network':
      return named(findNetwork(view, name));
    case 'secret':
      return named(findFile(view.secrets, kind, name));
    case 'config':
      return named(findFile(view.configs, kind, name));
    case 'node':
      return { name: nodeName(findNode(view, name)) };
    case 'repository': {
      const stack = findRepository(view, name).spec.name;
      return { name: stack, stack };
    }
    default:
      return {};
  }
}

function owningStack(view: StoreView, { kind, name }: Subject): string | undefined {
  if (kind === 'image') return ownerOfImage(view, repositoryOfImage(name) ?? '')?.stack;
  const record = view.volumes.get(name);
  return stackOfVolume(view, name) ?? (record && stackOf(record));
}

/** Replaces an ID by the name of its object, and adds the stack. An unknown reference stays as it was typed. */
export function resolveSubject(lookups: Lookups, subject: Subject): Subject {
  if (['image', 'volume', 'backup'].includes(subject.kind) && lookups.view !== undefined)
    return { ...subject, stack: owningStack(lookups.view, subject) ?? subject.stack };
  if (!subject.isReference)
    return subject.kind === 'repository' ? { ...subject, stack: subject.name } : subject;
  // The ID of a repository is the secret of its webhook.
  const typed = subject.kind === 'repository' ? { ...subject, name: '' } : subject;
  return { ...typed, ...tryOr(() => find(lookups, subject), {}) };
}
