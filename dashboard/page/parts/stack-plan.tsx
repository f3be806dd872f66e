import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import type { StackPart, StackPlan } from '../../../proto/generated/skep.js';
import type { Connection } from '../live/connection.ts';
import { askEach, useLive } from '../live/live.ts';
import { serviceDifferences } from '../state/wanted.ts';
import { Warnings } from './notices.tsx';
import { Differences } from './plan.tsx';

export interface ComparedPlan extends StackPlan {
  /** Today's specifications of the services that change. */
  readonly before: readonly ServiceSpec[];
}

export async function compared<Plan extends StackPlan>(
  connection: Connection,
  plan: Plan,
): Promise<Plan & ComparedPlan> {
  const updated = plan.parts.filter(({ kind, outcome }) => kind === 'service' && outcome === 'updated');
  const services = await askEach(updated, ({ id }) => connection.call('getService', { reference: id }));
  return { ...plan, before: services.map(({ spec }) => spec) };
}

const OUTCOMES: Readonly<Record<StackPart['outcome'], string>> = {
  created: 'is created',
  updated: 'is updated',
  removed: 'is removed',
  unchanged: 'stays',
  left: 'stays, although it is not in the file',
};

export function StackChanges({ of: plan }: { readonly of: ComparedPlan }) {
  const {
    parts,
    warnings,
    services,
    before,
    changedBackups = [],
    endedBackups = [],
    changedReplicas = [],
  } = plan;
  const networks = new Map<string, { readonly name: string }>(useLive().cluster.networks);
  for (const part of parts) if (part.kind === 'network') networks.set(part.id, part);
  // A loss must not be out of sight below a long list.
  const changed = ['removed', 'left', 'updated', 'created'].flatMap((one) =>
    parts.filter(({ outcome }) => outcome === one),
  );
  const differencesOf = ({ kind, name, outcome }: StackPart) => {
    const [old, spec] = [before, services].map((specs) => specs.find((one) => one.name === name));
    if (kind !== 'service' || spec === undefined || outcome === 'removed') return [];
    if (old !== undefined) return serviceDifferences(old, spec, networks);
    return serviceDifferences(blankServiceSpec(name, { kind: 'replicated', replicas: 1 }, ''), spec, networks)
      .filter(({ added }) => added.length > 0)
      .map((one) => ({ ...one, removed: [] }));
  };
  return (
    <section class="plan outcome stack-plan" aria-label="Plan">
      <Warnings of={warnings} />
      {changed.every((part) => part.isKeptForRollback) &&
        changedBackups.length + changedReplicas.length === 0 && <p>Nothing changes.</p>}
      {changedBackups.map((volume) => (
        <p key={volume} class={endedBackups.includes(volume) ? 'loss' : ''}>
          The backups of <b>{volume}</b> {endedBackups.includes(volume) ? 'end' : 'are changed'}.
        </p>
      ))}
      {changedReplicas.map((volume) => (
        <p key={volume}>
          The copies of <b>{volume}</b> are changed.
        </p>
      ))}
      {changed.map((part) => (
        <div key={`${part.kind} ${part.name}`}>
          <p class={part.outcome === 'removed' ? 'loss' : ''}>
            The {part.kind} <b>{part.name}</b>{' '}
            {part.isKeptForRollback ? 'is kept for a rollback' : OUTCOMES[part.outcome]}.
          </p>
          <Differences differences={differencesOf(part)} />
        </div>
      ))}
    </section>
  );
}
