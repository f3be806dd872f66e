import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Node, NodeSpec, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { startedCommands, startedCommandText } from '../../../lib/services/deploy-commands.ts';
import type { NetworkNames } from '../../../lib/settings/setting.ts';
import type { PlanResponse } from '../../../proto/generated/skep.js';
import { type Connection, Refusal } from '../live/connection.ts';
import { refusalOf, useLive } from '../live/live.ts';
import { type Difference, moveInWords, plainDifferences, volumeWarning } from '../state/plan-view.ts';
import { serviceDifferences } from '../state/wanted.ts';
import { CallDialog } from './dialog.tsx';
import { noticeClass, Refused } from './notices.tsx';

/** The pause after typing before a plan is requested. */
const TYPING_MS = 250;
const MAX_MOVES = 60;

export function Differences({ differences }: { readonly differences: readonly Difference[] }) {
  return (
    <ul class="differences">
      {differences.map(({ title, removed, added }) => (
        <li key={title}>
          <span class="path">{title}</span>
          {removed.map((text) => (
            <del key={text}>{text}</del>
          ))}
          {added.map((text) => (
            <ins key={text}>{text}</ins>
          ))}
        </li>
      ))}
    </ul>
  );
}

function differencesOf(
  change: Change,
  { service }: PlanResponse,
  networks: NetworkNames,
): readonly Difference[] {
  if (change.kind === 'node') return plainDifferences(change.node.spec, change.spec);
  if (change.kind === 'create' || service === undefined) return [];
  return serviceDifferences(change.service.spec, service.spec as ServiceSpec, networks);
}

function Plan({ change, plan }: { readonly change: Change; readonly plan: PlanResponse }) {
  const { cluster } = useLive();
  const nameOf = (id: string) => cluster.nodes.get(id)?.name ?? id;
  const differences = differencesOf(change, plan, cluster.networks);
  const moves = plan.moves.map((move) => ({
    ...moveInWords(move, nameOf),
    loss: volumeWarning(move, cluster.services.values()),
  }));
  const commands =
    plan.service === undefined
      ? []
      : startedCommands(plan.service as Service, 'service' in change ? change.service : undefined);
  return (
    <div class="plan">
      {plan.warnings.map((warning) => (
        <p key={warning} class={noticeClass('warning', warning)}>
          {warning}
        </p>
      ))}
      {differences.length + moves.length + commands.length === 0 && <p>Nothing changes.</p>}
      {differences.length > 0 && <Differences differences={differences} />}
      {commands.map(startedCommandText).map((sentence) => (
        <p key={sentence}>{sentence}</p>
      ))}
      {moves.length > 0 && (
        <ul class="moves" aria-label="Tasks">
          {moves.slice(0, MAX_MOVES).map(({ task, outcome, loss }) => (
            <li key={task + outcome}>
              <b>{task}</b> {outcome}
              {loss !== '' && <strong class="loss">{loss}</strong>}
            </li>
          ))}
          {moves.length > MAX_MOVES && <li>… and {moves.length - MAX_MOVES} more</li>}
        </ul>
      )}
      {differences.length > 0 && moves.length === 0 && <p>No task starts or stops.</p>}
      {plan.cutShort && <p class="warning">The change takes hours. Only the start is shown.</p>}
    </div>
  );
}

/** Requests the plan of a change after the user has stopped typing. */
function usePlan(change: Change | undefined) {
  const { connection, cluster } = useLive();
  const [result, setResult] = useState<{ key: string; plan?: PlanResponse; refusal?: Refusal }>();
  const key = change === undefined ? '' : JSON.stringify(change);
  useEffect(() => {
    if (change === undefined) return;
    let isWanted = true;
    const timer = setTimeout(() => {
      planOf(connection, change).then(
        (plan) => isWanted && setResult({ key, plan }),
        (thrown: unknown) => isWanted && setResult({ key, refusal: refusalOf(thrown) }),
      );
    }, TYPING_MS);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [key, cluster.nodes]);
  return result?.key === key ? result : undefined;
}

/** A dialog for a change. Shows the input fields, a preview of the effects (the plan), and the equivalent command. */
export function PlannedChange({
  title,
  verb,
  change,
  missing = 'Fill in the fields first.',
  command,
  onClose,
  children,
}: {
  readonly title: string;
  /** The label of the button. */
  readonly verb: string;
  /** Undefined while the fields are incomplete. */
  readonly change: Change | undefined;
  /** The message while the fields are incomplete. */
  readonly missing?: string;
  readonly command: string;
  readonly onClose: () => void;
  readonly children?: ComponentChildren;
}) {
  const result = usePlan(change);
  const act = async (connection: Connection) => {
    if (change !== undefined) await applyChange(connection, change);
  };
  return (
    <CallDialog
      title={title}
      verb={verb}
      command={command}
      act={act}
      onClose={onClose}
      isReady={result?.plan !== undefined}
    >
      {children}
      <section class="outcome" aria-live="polite" aria-label="Plan">
        <h3>What happens</h3>
        {change !== undefined && result === undefined && <p class="faint">Asking the managers …</p>}
        {change === undefined && <p class="faint">{missing}</p>}
        {change !== undefined && result?.plan !== undefined && <Plan change={change} plan={result.plan} />}
        {result?.refusal !== undefined && <Refused refusal={result.refusal} />}
      </section>
    </CallDialog>
  );
}

/** A change by the user, which the managers can plan first. */
export type Change =
  | { readonly kind: 'create'; readonly spec: ServiceSpec }
  /** `service` is the state that the user saw. */
  | { readonly kind: 'update'; readonly service: Service; readonly spec: ServiceSpec }
  /** `number` is the revision to restore. */
  | { readonly kind: 'rollBack'; readonly service: Service; readonly number: number }
  | { readonly kind: 'node'; readonly node: Node; readonly spec: NodeSpec };

/** Requests the plan. The image is not looked up in its registry, because the user may still be typing its name. */
function planOf(connection: Connection, change: Change): Promise<PlanResponse> {
  const version = 0; // 0 matches any version.
  switch (change.kind) {
    case 'create':
      return connection.call('planChange', { createService: { spec: change.spec, noResolveImage: true } });
    case 'update': {
      const { service, spec } = change;
      return connection.call('planChange', {
        updateService: { reference: service.id, version, spec, rollback: false, noResolveImage: true },
      });
    }
    case 'rollBack':
      return connection.call('planRollBack', {
        reference: change.service.id,
        version,
        number: change.number,
      });
    case 'node':
      return connection.call('planChange', {
        updateNode: { reference: change.node.id, version, spec: change.spec },
      });
  }
}

interface Versioned {
  readonly id: string;
  readonly version: number;
  readonly spec: unknown;
}

/**
 * Returns an object's current version, or throws if its specification changed since the user saw it. Comparing versions
 * would not work, because status changes also increase the version.
 */
function requireUnchanged(
  seen: Versioned,
  latest: Versioned,
): { readonly reference: string; readonly version: number } {
  if (isSameData(seen.spec, latest.spec)) return { reference: latest.id, version: latest.version };
  throw new Refusal(
    'CONFLICT',
    'someone else changed these settings after you opened this window',
    'close the window, check the current settings, and try again',
  );
}

/** Performs the change, unless someone else changed the same object in the meantime. */
async function applyChange(connection: Connection, change: Change): Promise<void> {
  if (change.kind === 'create') {
    await connection.call('createService', { spec: change.spec });
  } else if (change.kind === 'node') {
    const latest = await connection.call('getNode', { reference: change.node.id });
    await connection.call('updateNode', { ...requireUnchanged(change.node, latest), spec: change.spec });
  } else {
    const latest = await connection.call('getService', { reference: change.service.id });
    const target = requireUnchanged(change.service, latest);
    if (change.kind === 'update') {
      await connection.call('updateService', { ...target, spec: change.spec, rollback: false });
    } else {
      await connection.call('rollBackService', { ...target, number: change.number });
    }
  }
}
