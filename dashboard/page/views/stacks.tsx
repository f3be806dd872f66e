import type { Deploy } from '../../../lib/domain/objects.ts';
import { groupBy, shortList } from '../../../lib/lists.ts';
import { actionText, changeTexts, failureText } from '../../../lib/services/deploy-results.ts';
import type { StackSummary } from '../../../proto/generated/skep.js';
import type { ServiceRow } from '../../protocol.ts';
import { useFreshAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { Empty, Refused } from '../parts/notices.tsx';
import { Problems } from '../parts/problems.tsx';
import { RepositoryActions, sourceText, useStacks } from '../parts/repository.tsx';
import { ServiceTable } from '../parts/service-table.tsx';
import { type Column, Facts, Table } from '../parts/tables.tsx';
import { State } from '../parts/task-signs.tsx';
import { byName } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';
import { type Standing, shortCommit, stackStandings } from '../state/service-state.ts';
import { FileTable } from './files.tsx';
import { NetworkTable } from './networks.tsx';

function StackState({
  stack,
  services,
}: {
  readonly stack: StackSummary;
  readonly services: readonly ServiceRow[];
}) {
  const { problems = [] } = useLive();
  return (
    <>
      {stackStandings(stack, services, problems).map((standing) => (
        <div key={standing.text}>
          <State of={standing} />
        </div>
      ))}
    </>
  );
}

export function StacksView() {
  const { answer, refusal, refresh } = useStacks();
  const ofStack = groupBy(byName(useLive().cluster.services), ({ stack }) => stack);
  const servicesOf = ({ name }: StackSummary) => ofStack.get(name) ?? [];
  const stacks = answer?.stacks ?? [];
  const hasGit = stacks.some(({ repository }) => repository !== undefined);
  const gitColumns: readonly Column<StackSummary>[] = [
    ['Repository', ({ repository }) => repository?.url],
    ['Commit'],
    ['Actions'],
  ];
  return (
    <>
      <header class="head">
        <h1>Stacks</h1>
      </header>
      {refusal !== undefined && <Refused refusal={refusal} />}
      {answer !== undefined && stacks.length === 0 && (
        <Empty command="skep stack deploy --compose-file compose.yaml shop">There are no stacks yet.</Empty>
      )}
      {stacks.length > 0 && (
        <Table
          label="Stacks"
          columns={[
            ['Name', ({ name }) => name],
            ['State', (stack) => stackStandings(stack, servicesOf(stack), [])[0]?.text],
            ['Services', ({ services }) => services],
            ['Networks', ({ networks }) => networks],
            ...(hasGit ? gitColumns : []),
          ]}
          rows={stacks}
        >
          {(stack) => (
            <tr key={stack.name}>
              <th scope="row">
                <a href={hrefOf('stacks', stack.name)}>{stack.name}</a>
              </th>
              <td class="long">
                <StackState stack={stack} services={servicesOf(stack)} />
              </td>
              <td>{stack.services}</td>
              <td>{stack.networks}</td>
              {hasGit && <GitCells stack={stack} onChanged={refresh} />}
            </tr>
          )}
        </Table>
      )}
    </>
  );
}

function GitCells({
  stack: { name, repository },
  onChanged,
}: {
  readonly stack: StackSummary;
  readonly onChanged: () => void;
}) {
  return (
    <>
      <td class="long">{repository && sourceText(repository)}</td>
      <td>{repository?.commit && <code>{shortCommit(repository.commit)}</code>}</td>
      <td class="buttons">
        {repository && <RepositoryActions stack={name} repository={repository} onChanged={onChanged} />}
      </td>
    </>
  );
}

const STANDINGS: Readonly<Record<Deploy['state'], Standing>> = {
  running: { tone: 'starting', text: 'running' },
  'awaiting-promotion': { tone: 'waiting', text: 'awaits promotion' },
  succeeded: { tone: 'running', text: 'succeeded' },
  failed: { tone: 'failed', text: 'failed' },
  replaced: { tone: 'ended', text: 'replaced' },
};

function History({ stack, services }: { readonly stack: string; readonly services: readonly ServiceRow[] }) {
  const { answer } = useFreshAnswer(
    (connection) => connection.call('listDeploys', { of: 'stack', reference: stack }),
    stack,
    [Math.max(0, ...services.map(({ version }) => version))],
  );
  if (answer === undefined || answer.deploys.length === 0) return null;
  return (
    <Table
      label="Deploys"
      columns={[['Deploy'], ['State'], ['Changes'], ['Commit'], ['By'], ['Created']]}
      rows={[...answer.deploys].reverse()}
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
          <td>{deploy.author}</td>
          <td>
            <Ago ms={deploy.createdAtMs} />
          </td>
        </tr>
      )}
    </Table>
  );
}

export function StackView({ name }: { readonly name: string }) {
  const { cluster, problems = [] } = useLive();
  const { answer, refusal, refresh } = useStacks();
  const stack = answer?.stacks.find((one) => one.name === name);
  const repository = stack?.repository;
  const ofStack = (row: { readonly stack: string }) => row.stack === name;
  const services = byName(cluster.services).filter(ofStack);
  const networks = byName(cluster.networks).filter(ofStack);
  const files = byName(cluster.files).filter(ofStack);
  if (stack === undefined && services.length + networks.length + files.length === 0) {
    if (refusal !== undefined) return <Refused refusal={refusal} />;
    return answer === undefined ? null : <Empty command="skep stack ls">There is no stack {name}.</Empty>;
  }
  return (
    <>
      <div class="summary">
        <header class="head">
          <h1>{name}</h1>
        </header>
        {refusal !== undefined && <Refused refusal={refusal} />}
        <Facts
          of={[
            ['State', stack && <StackState stack={stack} services={services} />],
            ['Repository', repository && sourceText(repository)],
            [
              'Commit',
              repository?.commit && <code title={repository.commit}>{shortCommit(repository.commit)}</code>,
            ],
            ['Last change', repository && <Ago ms={repository.sinceMs} />],
          ]}
        />
        {repository?.message && (
          <p class={repository.state === 'failed' ? 'refused verbatim' : 'warning'}>{repository.message}</p>
        )}
        {repository && <RepositoryActions stack={name} repository={repository} onChanged={refresh} />}
      </div>
      <Problems of={problems.filter(({ problem }) => ofStack(problem) && problem.kind !== 'commit-failed')} />
      {services.length > 0 && <ServiceTable services={services} />}
      <History stack={name} services={services} />
      {networks.length > 0 && <NetworkTable networks={networks} />}
      {files.length > 0 && <FileTable files={files} />}
    </>
  );
}
