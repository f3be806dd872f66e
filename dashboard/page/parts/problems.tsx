import { useEffect, useState } from 'preact/hooks';
import type { ProblemRow } from '../../protocol.ts';
import { useLive } from '../live/live.ts';
import { isAdmin, mayChange } from '../state/abilities.ts';
import { bytesOf, plainLine } from '../state/log-text.ts';
import { hrefOfProblem } from '../state/problem-view.ts';
import { hrefOf } from '../state/route.ts';
import { newestFirst } from '../state/task-view.ts';
import { Ago } from './ago.tsx';
import { Sign } from './task-signs.tsx';

const MAX_PROBLEMS = 6;
const TONES = { critical: 'failed', warning: 'sick', hint: 'waiting' } as const;

function ProblemSign({ of: { problem }, label }: { readonly of: ProblemRow; readonly label: string }) {
  return <Sign tone={TONES[problem.severity]} label={label} />;
}

/** Marks a service in a list with the first of its problems. */
export function ProblemMark({ of: row }: { readonly of: ProblemRow | undefined }) {
  return row === undefined ? null : <ProblemSign of={row} label={row.problem.summary} />;
}

const MAX_LINE_LENGTH = 300;

/** Shows the last line that the newest failed task of a service wrote. */
function LastLine({ serviceId }: { readonly serviceId: string }) {
  const { connection, groups } = useLive();
  const [line, setLine] = useState('');
  const failed = groups.byService.get(serviceId)?.filter(({ state }) => state === 'FAILED');
  const taskId = failed?.sort(newestFirst)[0]?.id;
  useEffect(() => {
    if (taskId === undefined) return;
    const request = { selector: { serviceIds: [], taskIds: [taskId] }, options: { follow: false, tail: 1 } };
    const stream = connection.stream('logs', request, {
      item: ({ lines }) => {
        for (const { data } of lines) setLine(plainLine(new TextDecoder().decode(bytesOf(data))));
      },
      end: () => undefined,
    });
    return () => stream.cancel();
  }, [taskId]);
  return line === '' ? null : (
    <p class="faint">
      Last output: <code>{line.slice(0, MAX_LINE_LENGTH)}</code>
    </p>
  );
}

function Item({ row }: { readonly row: ProblemRow }) {
  const { problem, silencedUntilMs } = row;
  const { summary, cause, help, sinceMs, severity, kind, serviceId } = problem;
  const { visitor } = useLive();
  const href = hrefOfProblem(problem, isAdmin(visitor));
  return (
    <li>
      <ProblemSign of={row} label={severity} />
      <div>
        {href === undefined ? summary : <a href={href}>{summary}</a>}{' '}
        <small>
          (since <Ago ms={sinceMs} />)
        </small>{' '}
        {silencedUntilMs !== undefined && (
          <span class="badge">
            silenced until{' '}
            {new Date(silencedUntilMs).toLocaleString(undefined, { dateStyle: 'short', timeStyle: 'short' })}
          </span>
        )}
        {silencedUntilMs === undefined && severity !== 'hint' && mayChange(visitor, problem) && (
          <a class="faint" href={hrefOf('alerts', problem.object)}>
            Silence …
          </a>
        )}
        {cause !== '' && <p>{cause}</p>}
        {(kind === 'crash-loop' || kind === 'run-failed') && serviceId !== undefined && (
          <LastLine serviceId={serviceId} />
        )}
        <p class="faint">
          Next: <code>{help}</code>
        </p>
      </div>
    </li>
  );
}

export function Problems({ of: problems }: { readonly of: readonly ProblemRow[] }) {
  const [isOpen, setOpen] = useState(false);
  if (problems.length === 0) return null;
  return (
    <section class="concerns problems" aria-label="Problems">
      <ul>
        {(isOpen ? problems : problems.slice(0, MAX_PROBLEMS)).map((row) => (
          <Item key={row.problem.key} row={row} />
        ))}
      </ul>
      {problems.length > MAX_PROBLEMS && (
        <button type="button" class="quiet" onClick={() => setOpen(!isOpen)}>
          {isOpen ? 'Show fewer' : `Show all ${problems.length}`}
        </button>
      )}
    </section>
  );
}
