import { useState } from 'preact/hooks';
import { may } from '../../../lib/access/rights.ts';
import { counted, formatMemory, NANO_PER_CPU } from '../../../lib/text/units.ts';
import type { StackSummary } from '../../../proto/generated/skep.js';
import type { ServiceRow } from '../../protocol.ts';
import { useFreshAnswer, useLive, useRefresh } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { UsageCurves } from '../parts/curves.tsx';
import { CallDialog, Opener, TextField } from '../parts/dialog.tsx';
import { DomainLinks } from '../parts/domain-links.tsx';
import { Logs } from '../parts/logs.tsx';
import { Empty, Refused, Waiting, Warnings } from '../parts/notices.tsx';
import { Problems } from '../parts/problems.tsx';
import { DisconnectRepository, RepositoryActions, sourceText, useStacks } from '../parts/repository.tsx';
import { ServiceTable } from '../parts/service-table.tsx';
import { Facts } from '../parts/tables.tsx';
import { Tabs } from '../parts/tabs.tsx';
import { mayChange } from '../state/abilities.ts';
import { byName } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';
import { shortCommit } from '../state/service-state.ts';
import { commandLine } from '../state/wanted.ts';
import { FileTable } from './files.tsx';
import { NetworkTable } from './networks.tsx';
import { DeployTable, LastDeploy, RollBackStack } from './stack-deploys.tsx';
import { StackFile } from './stack-editor.tsx';
import { StackVolumes } from './stack-volumes.tsx';
import { StackState } from './stacks.tsx';

/** Each task needs its own stream. */
const MAX_WITH_USAGE = 24;

interface ActionProps {
  readonly stack: StackSummary;
  readonly onDone: (warnings?: readonly string[]) => void;
}

function RemoveStack({
  stack: { name, services },
  onDone,
  onClose,
}: ActionProps & { readonly onClose: () => void }) {
  const [typed, setTyped] = useState('');
  return (
    <CallDialog
      title={`Remove ${name}`}
      verb="Remove"
      isDangerous
      isReady={typed === name}
      command={commandLine('skep', 'stack', 'rm', name)}
      act={async (connection) => onDone((await connection.call('removeStack', { reference: name })).warnings)}
      onClose={onClose}
    >
      <p>
        This removes {counted(services, 'service')}, and the networks, secrets, configs, deploys and stored
        files of the stack. It cannot be rolled back. Volumes are kept, but the backups that its file has
        scheduled may end.
      </p>
      <div class="fields">
        <TextField label={`Type ${name} to confirm`} value={typed} onText={setTyped} />
      </div>
    </CallDialog>
  );
}

function Actions({ stack, onDone }: ActionProps) {
  const { name, repository } = stack;
  const onChanged = () => onDone();
  return (
    <div class="actions">
      {repository ? (
        <RepositoryActions stack={name} repository={repository} onChanged={onChanged} />
      ) : (
        <a class="button" href={hrefOf('stacks', name, 'file')}>
          Edit …
        </a>
      )}
      <Opener verb="Roll back">
        {(close) => <RollBackStack stack={stack} onDone={onChanged} onClose={close} />}
      </Opener>
      {repository ? (
        <Opener key="git" verb="Disconnect">
          {(close) => <DisconnectRepository stack={name} onChanged={onChanged} onClose={close} />}
        </Opener>
      ) : (
        <Opener verb="Remove">
          {(close) => <RemoveStack stack={stack} onDone={onDone} onClose={close} />}
        </Opener>
      )}
    </div>
  );
}

interface PartProps {
  readonly name: string;
  /** Undefined until the managers have answered. */
  readonly stack: StackSummary | undefined;
  readonly services: readonly ServiceRow[];
}

function Summary({ name, stack, services, onDone }: PartProps & Pick<ActionProps, 'onDone'>) {
  const mayDeploy = mayChange(useLive().visitor, { stack: name });
  const repository = stack?.repository;
  const sites = [...new Set(services.flatMap(({ domains }) => domains))];
  return (
    <div class="summary">
      <header class="head">
        <h1>{name}</h1>
      </header>
      <Facts
        of={[
          ['State', stack && <StackState stack={stack} services={services} />],
          ['Sites', sites.length > 0 && <DomainLinks of={sites} />],
          ['Follows the repository', repository && sourceText(repository)],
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
      {mayDeploy && stack?.removing === false && <Actions stack={stack} onDone={onDone} />}
    </div>
  );
}

function Limits({ stack }: { readonly stack: string }) {
  const usage = useFreshAnswer((connection) => connection.call('listStackLimits', { stack }), stack).answer
    ?.stacks[0];
  if (usage === undefined || Object.keys(usage.limits).length === 0) return null;
  const { limits, used, waitingTasks } = usage;
  const cpus = (nanoCpus: number) => String(nanoCpus / NANO_PER_CPU);
  const share = (field: keyof typeof used, format: (value: number) => string) =>
    limits[field] && `${format(used[field])} of ${format(limits[field])}`;
  return (
    <>
      <Facts
        of={[
          ['Memory given to tasks', share('memoryBytes', formatMemory)],
          ['CPUs given to tasks', share('nanoCpus', cpus)],
          ['Tasks', share('tasks', String)],
          ['Default memory limit', limits.defaultMemoryBytes && formatMemory(limits.defaultMemoryBytes)],
          ['Default CPU limit', limits.defaultNanoCpus && cpus(limits.defaultNanoCpus)],
        ]}
      />
      {waitingTasks > 0 && (
        <p class="warning">The limits of the stack leave no room for {counted(waitingTasks, 'task')}.</p>
      )}
    </>
  );
}

function Overview({ name, services }: PartProps) {
  const { cluster, groups } = useLive();
  const networks = byName(cluster.networks).filter((row) => row.stack === name);
  const files = byName(cluster.files).filter((row) => row.stack === name);
  const running = services
    .flatMap(({ id }) => groups.byService.get(id) ?? [])
    .filter(({ state }) => state === 'RUNNING');
  return (
    <>
      {services.length > 0 && <ServiceTable services={services} />}
      <Limits stack={name} />
      <UsageCurves taskIds={running.slice(0, MAX_WITH_USAGE).map(({ id }) => id)} />
      {running.length > MAX_WITH_USAGE && (
        <p class="faint">
          Usage of {MAX_WITH_USAGE} of the {running.length} tasks.
        </p>
      )}
      <StackVolumes stack={name} />
      {networks.length > 0 && <NetworkTable networks={networks} />}
      {files.length > 0 && <FileTable files={files} />}
    </>
  );
}

const TABS = [
  ['', 'Overview'],
  ['logs', 'Logs'],
  ['deploys', 'Deploys'],
  ['file', 'File'],
] as const;

export function StackView({ name, part }: { readonly name: string; readonly part: string }) {
  const { cluster, problems = [], visitor } = useLive();
  const stacks = useStacks();
  const [changes, refresh] = useRefresh();
  const [warnings, setWarnings] = useState<readonly string[]>([]);
  const stack = stacks.answer?.stacks.find((one) => one.name === name);
  const ofStack = (row: { readonly stack: string }) => row.stack === name;
  const services = byName(cluster.services).filter(ofStack);
  const seesDeploys = may(visitor, 'view', { stack: name });
  // After a change from this page, the result of the deploy before it must not pass for its own.
  const history = useFreshAnswer(
    async (connection) =>
      seesDeploys ? (await connection.call('listDeploys', { of: 'stack', reference: name })).deploys : [],
    `${part} ${changes}`,
    [services.map(({ version, running }) => `${version} ${running}`).join()],
    (listed) => listed.some(({ state }) => state === 'running'),
  );
  const deploys = history.answer ?? [];
  const onDone = (said: readonly string[] = []) => {
    setWarnings(said);
    stacks.refresh();
    refresh();
  };
  if (
    stack === undefined &&
    ![...services, ...cluster.networks.values(), ...cluster.files.values()].some(ofStack)
  )
    return (
      <>
        <Warnings of={warnings} />
        <Waiting result={stacks} whom="managers" />
        {stacks.answer && <Empty command="skep stack ls">There is no stack {name}.</Empty>}
      </>
    );
  const shownAbove = ['commit-failed', ...(deploys.at(-1)?.state === 'failed' ? ['deploy-failed'] : [])];
  const isOffered = (tab: string) =>
    tab === 'file' ? mayChange(visitor, { stack: name }) : tab !== 'deploys' || seesDeploys;
  return (
    <>
      <Summary {...{ name, stack, services, onDone }} />
      {stacks.refusal && <Refused refusal={stacks.refusal} />}
      <Warnings of={warnings} />
      <Tabs base={['stacks', name]} current={part} parts={TABS.filter(([tab]) => isOffered(tab))} />
      {part === '' && (
        <>
          <LastDeploy of={deploys} />
          <Problems
            of={problems.filter(({ problem }) => ofStack(problem) && !shownAbove.includes(problem.kind))}
          />
          <Overview {...{ name, stack, services }} />
        </>
      )}
      {part === 'logs' &&
        (services.length === 0 ? (
          <Empty>The stack has no services.</Empty>
        ) : (
          <Logs serviceIds={services.map(({ id }) => id)} />
        ))}
      {part === 'deploys' && <Waiting result={history} whom="managers" />}
      {part === 'deploys' && history.answer?.length === 0 && (
        <Empty>No deploy of this stack is recorded.</Empty>
      )}
      {part === 'deploys' && stack && deploys.length > 0 && (
        <DeployTable stack={stack} deploys={deploys} onDone={() => onDone()} />
      )}
      {part === 'file' &&
        (stack?.repository ? (
          <Empty>This stack follows a repository, so it is not edited here. Commit your change there.</Empty>
        ) : (
          <StackFile name={name} />
        ))}
    </>
  );
}
