import type { StackSummary } from '../../../proto/generated/skep.js';
import type { ServiceRow } from '../../protocol.ts';
import { useLive } from '../live/live.ts';
import { Opener } from '../parts/dialog.tsx';
import { Empty, Waiting } from '../parts/notices.tsx';
import { ConnectRepository, RepositoryActions, sourceText, useStacks } from '../parts/repository.tsx';
import { type Column, Table } from '../parts/tables.tsx';
import { State } from '../parts/task-signs.tsx';
import { mayCreate } from '../state/abilities.ts';
import { byName } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';
import { shortCommit, stackStandings } from '../state/service-state.ts';

export function StackState({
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
  const { cluster, visitor } = useLive();
  const ofStack = Map.groupBy(byName(cluster.services), ({ stack }) => stack);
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
        {mayCreate(visitor) && (
          <div class="actions">
            <Opener verb="Connect a repository">
              {(close) => <ConnectRepository onChanged={refresh} onClose={close} />}
            </Opener>
            <a class="button main" href={hrefOf('new-stack')}>
              Deploy a stack
            </a>
          </div>
        )}
      </header>
      <Waiting result={{ answer, refusal }} whom="managers" />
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
