import type { Deploy } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import { actionText, changeTexts, failureText } from '../../../lib/services/deploy-results.ts';
import { hasEnded } from '../../../lib/services/deploys.ts';
import type { StackSummary } from '../../../proto/generated/skep.js';
import { useAnswer, useFreshAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { CallDialog, Opener } from '../parts/dialog.tsx';
import { Waiting, Warnings } from '../parts/notices.tsx';
import { compared, StackChanges } from '../parts/stack-plan.tsx';
import { Table } from '../parts/tables.tsx';
import { State } from '../parts/task-signs.tsx';
import { mayChange } from '../state/abilities.ts';
import { type Standing, shortCommit } from '../state/service-state.ts';
import { commandLine } from '../state/wanted.ts';

const STANDINGS: Readonly<Record<Deploy['state'], Standing>> = {
  running: { tone: 'starting', text: 'running' },
  'awaiting-promotion': { tone: 'waiting', text: 'awaits promotion' },
  succeeded: { tone: 'running', text: 'succeeded' },
  failed: { tone: 'failed', text: 'failed' },
  replaced: { tone: 'ended', text: 'replaced' },
};

interface RollBackProps {
  readonly stack: StackSummary;
  /** Absent = the previous deploy that succeeded. */
  readonly to?: number;
  readonly onDone: () => void;
  readonly onClose: () => void;
}

export function RollBackStack({ stack: { name, repository }, to, onDone, onClose }: RollBackProps) {
  const result = useAnswer(
    async (connection) =>
      compared(connection, await connection.call('planStackRollback', { name, ...(to && { to }) })),
    name,
  );
  const plan = result.answer;
  return (
    <CallDialog
      title={`Roll ${name} back${plan ? ` to deploy ${plan.to}` : ''}`}
      verb="Roll back"
      isReady={plan !== undefined}
      command={commandLine('skep', 'stack', 'rollback', ...(plan ? ['--to', String(plan.to)] : []), name)}
      act={async (connection) =>
        plan && connection.call('rollBackStack', { name, to: plan.to, newest: plan.newest }).then(onDone)
      }
      onClose={onClose}
    >
      <Waiting result={result} whom="managers" />
      {repository?.suspended === false && (
        <p class="warning">The repository of the stack undoes this rollback, unless you suspend it first.</p>
      )}
      {plan && <StackChanges of={plan} />}
      <p>Migrations and data are not taken back.</p>
    </CallDialog>
  );
}

function Report({ of: deploy }: { readonly of: Deploy }) {
  const { id, state, warnings } = deploy;
  const { services } = useLive().cluster;
  const { answer } = useFreshAnswer((connection) => connection.call('getDeploy', { reference: id }), id, [
    state,
  ]);
  const progress = hasEnded(deploy) ? [] : answer?.progress;
  return (
    <>
      <Warnings of={answer?.imageWarnings?.filter((one) => !warnings.includes(one)) ?? []} />
      {progress?.map(({ serviceId, running, desired, note, message }) => (
        <p key={serviceId} class="faint">
          {services.get(serviceId)?.name}: {message || note || `${running} of ${desired} tasks run`}
        </p>
      ))}
    </>
  );
}

/** Shows the newest deploy. An automatic rollback comes with the failure that caused it. */
export function LastDeploy({ of: deploys }: { readonly of: readonly Deploy[] }) {
  const last = deploys.at(-1);
  if (last === undefined) return null;
  return (
    <section class="release" aria-label="Last deploy" aria-live="polite">
      {deploys
        .filter((one) => one === last || one.rollbackId === last.id)
        .map((deploy) => (
          <div key={deploy.id} class="part">
            <div class="bar">
              <b>
                Deploy {deploy.number} {deploy.action === 'rollback' && `(${actionText(deploy)})`}
              </b>
              <State of={STANDINGS[deploy.state]} />
              <span class="faint">
                <Ago ms={deploy.createdAtMs} /> {deploy.author && `by ${deploy.author}`}
              </span>
            </div>
            {deploy.message !== '' && <p class="refused">{failureText(deploy)}</p>}
            <Warnings of={deploy.warnings} />
            {deploy === last && <Report of={deploy} />}
          </div>
        ))}
    </section>
  );
}

export function DeployTable({
  stack,
  deploys,
  onDone,
}: Pick<RollBackProps, 'stack' | 'onDone'> & { readonly deploys: readonly Deploy[] }) {
  const mayDeploy = mayChange(useLive().visitor, { stack: stack.name });
  return (
    <Table
      label="Deploys"
      columns={[['Deploy'], ['State'], ['Changes'], ['Commit'], ['By'], ['Created'], ['Actions']]}
      rows={deploys.toReversed()}
    >
      {(deploy) => (
        <tr key={deploy.id}>
          <th scope="row">
            {deploy.number} {deploy.action === 'rollback' && `(${actionText(deploy)})`}
          </th>
          <td class="long">
            <State of={STANDINGS[deploy.state]} />
            {deploy.message !== '' && <div class="faint">{failureText(deploy)}</div>}
          </td>
          <td class="long">{shortList(changeTexts(deploy))}</td>
          <td>{deploy.commit && <code>{shortCommit(deploy.commit)}</code>}</td>
          <td class="long">{deploy.author}</td>
          <td>
            <Ago ms={deploy.createdAtMs} />
          </td>
          <td class="buttons">
            {mayDeploy && deploy.state === 'succeeded' && deploy !== deploys.at(-1) && (
              <Opener verb="Roll back" of={`to deploy ${deploy.number}`}>
                {(close) => (
                  <RollBackStack stack={stack} to={deploy.number} onDone={onDone} onClose={close} />
                )}
              </Opener>
            )}
          </td>
        </tr>
      )}
    </Table>
  );
}
