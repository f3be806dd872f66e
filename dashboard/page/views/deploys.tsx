import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { BuildRecord, DeployResult, Service } from '../../../lib/domain/objects.ts';
import { imageWithoutDigest } from '../../../lib/images/image-reference.ts';
import { shortList } from '../../../lib/lists.ts';
import { formatCommand } from '../../../lib/text/shell-script.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import type { ServiceRevision } from '../../../proto/generated/skep.js';
import type { ServiceRow } from '../../protocol.ts';
import { useAnswer, useFreshAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { Logs } from '../parts/logs.tsx';
import { Refused, Waiting } from '../parts/notices.tsx';
import { Differences, PlannedChange } from '../parts/plan.tsx';
import { Steps } from '../parts/release.tsx';
import { useStacks } from '../parts/repository.tsx';
import { State } from '../parts/task-signs.tsx';
import { mayWithService } from '../state/abilities.ts';
import { commandStanding, resultOf } from '../state/deploy-view.ts';
import { plainLine } from '../state/log-text.ts';
import { shortCommit } from '../state/service-state.ts';
import { commandLine, serviceDifferences } from '../state/wanted.ts';

/** The clock of a node may be behind that of the leader. */
const CLOCK_MARGIN_MS = 60_000;

function Stage({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  return (
    <section class="stage" aria-label={title}>
      <h3>{title}</h3>
      <div>{children}</div>
    </section>
  );
}

/** Renders its content only while it is open, so that no log is streamed in vain. */
function Output({
  isOpen = false,
  children,
}: {
  readonly isOpen?: boolean;
  readonly children: ComponentChildren;
}) {
  const [chosen, choose] = useState<boolean>();
  const isShown = chosen ?? isOpen;
  return (
    <>
      <button type="button" class="quiet" aria-expanded={isShown} onClick={() => choose(!isShown)}>
        {isShown ? 'Hide the log' : 'Show the log'}
      </button>
      {isShown && children}
    </>
  );
}

function Build({ of: { durationMs, log, isCut } }: { readonly of: BuildRecord }) {
  return (
    <Stage title="Build">
      <State
        of={{ tone: 'running', text: `built in ${formatDuration(Math.round(durationMs / 100) * 100)}` }}
      />
      {log !== '' && (
        <Output>
          {isCut && <p class="faint">Only the end of the output is kept.</p>}
          <pre class="output">{log.split('\n').map(plainLine).join('\n')}</pre>
        </Output>
      )}
    </Stage>
  );
}

/** Shows the log of a command. Nodes keep it longer than the managers keep its task, and find it by its job. */
function CommandLog({
  taskId,
  jobId,
  sinceMs,
}: {
  readonly taskId: string;
  readonly jobId: string | undefined;
  readonly sinceMs: number;
}) {
  const { answer, refusal } = useAnswer(
    (connection) => connection.call('getTask', { reference: taskId }),
    taskId,
  );
  if (answer === undefined && refusal === undefined) return null;
  if (refusal?.code !== 'NOT_FOUND') return <Logs taskId={taskId} />;
  if (jobId === undefined) return <p class="faint">The log is no longer kept.</p>;
  return <Logs serviceIds={[jobId]} taskId={taskId} firstSinceMs={sinceMs - CLOCK_MARGIN_MS} />;
}

function DeployCommand({
  result,
  words,
  revision,
  jobId,
}: {
  readonly result: DeployResult;
  readonly words: readonly string[] | undefined;
  readonly revision: ServiceRevision;
  readonly jobId: string | undefined;
}) {
  const { command, taskId, problem, endedAtMs } = result;
  return (
    <Stage title={command === 'before' ? 'Before the deploy' : 'After the deploy'}>
      <State of={commandStanding(result, revision.current)} />{' '}
      {words !== undefined && <code>{formatCommand(words)}</code>}
      {taskId !== undefined && (
        <Output isOpen={problem !== undefined || endedAtMs === 0}>
          <CommandLog taskId={taskId} jobId={jobId} sinceMs={revision.askedAtMs} />
        </Output>
      )}
    </Stage>
  );
}

interface DeployProps {
  readonly row: ServiceRow;
  readonly revision: ServiceRevision;
  /** The number of the revision before it; absent = that is no longer stored. */
  readonly former: number | undefined;
  /** The job that runs the commands of the service. */
  readonly jobId: string | undefined;
}

function useChanges({ row, revision: { number }, former }: Omit<DeployProps, 'jobId'>) {
  const { networks } = useLive().cluster;
  return useAnswer(async (connection) => {
    const read = async (wanted: number) =>
      (await connection.call('getRevision', { reference: row.id, number: wanted })).spec;
    const [before, spec] = await Promise.all([former === undefined ? undefined : read(former), read(number)]);
    return {
      commands: spec?.deployCommands,
      changes: before && spec && serviceDifferences(before, spec, networks),
    };
  }, `${row.id} ${former} ${number}`);
}

/** Tells a revision from its neighbours, which often have the same image name. */
function Headline(props: Omit<DeployProps, 'jobId'>) {
  const { image, commit, build } = props.revision;
  const titles = useChanges(props).answer?.changes?.map(({ title }) => title.toLowerCase()) ?? [];
  const facts = [
    imageWithoutDigest(image),
    commit && `commit ${shortCommit(commit)}`,
    build && 'new build',
    titles.length > 0 && `changed: ${shortList(titles)}`,
  ];
  return <span>{facts.filter(Boolean).join(' · ')}</span>;
}

function Stages({ row, revision, former, jobId }: DeployProps) {
  const { number, commit, build, course, current, outcome } = revision;
  const { answer, refusal } = useChanges({ row, revision, former });
  const commands = (when: DeployResult['command']) =>
    course?.commands
      .filter(({ command }) => command === when)
      .map((result) => (
        <DeployCommand
          key={when}
          result={result}
          words={answer?.commands?.[when]?.command}
          revision={revision}
          jobId={jobId}
        />
      ));
  const result = resultOf(revision);
  const isOver = !current && course?.release?.state !== 'promoted';
  // The steps tell more than the message of a release in progress.
  const message =
    course?.withdrawnBecause ?? (course?.release && outcome !== 'failed' ? '' : course?.update?.message);
  return (
    <div class="stages">
      {commit !== undefined && (
        <Stage title="Commit">
          <code>{commit}</code>
        </Stage>
      )}
      <Stage title="Changes">
        {refusal !== undefined && <Refused refusal={refusal} />}
        {former === undefined &&
          (number === 1 ? 'The service was created.' : 'The revision before it is no longer stored.')}
        {answer?.changes?.length === 0 && 'No setting changed.'}
        {answer?.changes !== undefined && <Differences differences={answer.changes} />}
      </Stage>
      {build !== undefined && <Build of={build} />}
      {commands('before')}
      {course?.release !== undefined && (
        <Stage title="Steps">
          <Steps release={course.release} ending={isOver ? result : undefined} />
        </Stage>
      )}
      {commands('after')}
      <Stage title="Result">
        <State of={result} /> {message && <span class="faint">{message}</span>}
        {course?.failedTaskId !== undefined && (
          <Output>
            <Logs taskId={course.failedTaskId} />
          </Output>
        )}
      </Stage>
    </div>
  );
}

/** Shows the commit that its stack has failed to deploy, if that has not reached the service, as after a failed build. */
function FailedCommit({
  stack,
  revisions,
}: {
  readonly stack: string;
  readonly revisions: readonly ServiceRevision[];
}) {
  const repository = useStacks().answer?.stacks.find(({ name }) => name === stack)?.repository;
  if (repository?.state !== 'failed') return null;
  const { failedCommit, message, sinceMs } = repository;
  if (failedCommit === '' || revisions.some(({ commit }) => commit === failedCommit)) return null;
  const title = `Commit ${shortCommit(failedCommit)}`;
  return (
    <li aria-label={title}>
      <div class="bar">
        <b>{title}</b>
        <State of={{ tone: 'failed', text: 'failed' }} />
        <span>This service was not changed.</span>
        <span class="faint">
          failing since <Ago ms={sinceMs} />
        </span>
      </div>
      {message !== '' && <pre class="output">{message.split('\n').map(plainLine).join('\n')}</pre>}
    </li>
  );
}

/** Lists the deploys of a service, newest first. The current one and one that was just withdrawn start open. */
export function Deploys({
  row,
  service,
}: {
  readonly row: ServiceRow;
  readonly service: Service | undefined;
}) {
  const { visitor } = useLive();
  const [chosen, choose] = useState<Readonly<Record<number, boolean>>>({});
  const [target, setTarget] = useState(0);
  const { answer, refusal } = useFreshAnswer(
    (connection) => connection.call('listRevisions', { reference: row.id }),
    row.id,
    [row.version],
  );
  if (answer === undefined) return <Waiting result={{ answer, refusal }} whom="managers" />;
  const { revisions } = answer;
  const withdrawn = revisions.at(-2)?.course?.withdrawnBecause === undefined ? undefined : revisions.at(-2);
  const mayRollBack = mayWithService(visitor, 'deploy', row) && service !== undefined;
  const items = revisions.map((revision, index) => {
    const { number, current, askedAtMs, author } = revision;
    const isOpen = chosen[number] ?? revision === (withdrawn ?? revisions.at(-1));
    return (
      <li key={number} class={current ? 'current' : ''} aria-label={`Revision ${number}`}>
        <div class="bar">
          <b>Revision {number}</b>
          {current && <span class="badge">current</span>}
          <State of={resultOf(revision)} />
          <Headline row={row} revision={revision} former={revisions[index - 1]?.number} />
          <span class="faint">
            <Ago ms={askedAtMs} /> {author !== '' && `by ${author}`}
          </span>
          <span class="actions">
            <button
              type="button"
              aria-expanded={isOpen}
              onClick={() => choose({ ...chosen, [number]: !isOpen })}
            >
              Details
            </button>
            {mayRollBack && !current && (
              <button type="button" onClick={() => setTarget(number)}>
                Roll back …
              </button>
            )}
          </span>
        </div>
        {isOpen && (
          <Stages
            row={row}
            revision={revision}
            former={revisions[index - 1]?.number}
            jobId={service?.deployment?.jobId}
          />
        )}
      </li>
    );
  });
  return (
    <>
      <ol class="revisions" reversed>
        {row.stack !== '' && <FailedCommit stack={row.stack} revisions={revisions} />}
        {items.reverse()}
      </ol>
      {target > 0 && service !== undefined && (
        <RollBack service={service} number={target} onClose={() => setTarget(0)} />
      )}
    </>
  );
}

function RollBack({
  service,
  number,
  onClose,
}: {
  readonly service: Service;
  readonly number: number;
  readonly onClose: () => void;
}) {
  return (
    <PlannedChange
      title={`Roll ${service.spec.name} back to revision ${number}`}
      verb="Roll back"
      change={{ kind: 'rollBack', service, number }}
      command={commandLine('skep', 'service', 'rollback', '--to', String(number), service.spec.name)}
      onClose={onClose}
    />
  );
}
