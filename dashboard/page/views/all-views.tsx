import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Event } from '../../../lib/domain/objects.ts';
import { counted } from '../../../lib/text/units.ts';
import type { TaskExplanation } from '../../../proto/generated/skep.js';
import type { TaskRow } from '../../protocol.ts';
import type { Refusal } from '../live/connection.ts';
import { managerNowMs, useAnswer, useFreshAnswer, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { UsageCurves } from '../parts/curves.tsx';
import { Logs } from '../parts/logs.tsx';
import { Command, Empty, Refused } from '../parts/notices.tsx';
import { Facts, Table } from '../parts/tables.tsx';
import { TaskState } from '../parts/task-signs.tsx';
import { TerminalWindow } from '../parts/terminal-window.tsx';
import { mayWithService } from '../state/abilities.ts';
import { EVENT_TYPES, eventSubject, eventText, isStep, matchesEvent } from '../state/event-view.ts';
import { withLines } from '../state/log-text.ts';
import { hrefOf, type Route } from '../state/route.ts';
import { hasContainer, hasEnded, taskLabel } from '../state/task-view.ts';
import { TokensView, UsersView } from './accounts.tsx';
import { AlertsView } from './alerts.tsx';
import { AuditView } from './audit.tsx';
import { BackupsView } from './backups.tsx';
import { CertificatesView } from './certificates.tsx';
import { FilesView } from './files.tsx';
import { NetworksView } from './networks.tsx';
import { NodesView, NodeView } from './nodes.tsx';
import { AccountView } from './passwords.tsx';
import { ServiceView } from './service.tsx';
import { ServicesView } from './services.tsx';
import { SharesView } from './shares.tsx';
import { StackView } from './stack.tsx';
import { NewStackView } from './stack-editor.tsx';
import { StacksView } from './stacks.tsx';
import { VolumesView } from './volumes.tsx';

/** Returns the view for a route. The map is not included, because it is loaded first, from a separate file. */
export function viewOf({ view, subject, part }: Route): ComponentChildren {
  switch (view) {
    case 'services':
      if (subject === '') return <ServicesView />;
      return <ServiceView key={subject} reference={subject} part={part} />;
    case 'nodes':
      return subject === '' ? <NodesView /> : <NodeView key={subject} reference={subject} part={part} />;
    case 'tasks':
      return <TaskView key={subject} reference={subject} />;
    case 'stacks':
      return subject === '' ? <StacksView /> : <StackView key={subject} name={subject} part={part} />;
    case 'new-stack':
      return <NewStackView />;
    case 'backups':
      return <BackupsView key={subject} volume={subject} />;
    case 'files':
      return <FilesView />;
    case 'volumes':
      return <VolumesView />;
    case 'certificates':
      return <CertificatesView />;
    case 'networks':
      return <NetworksView />;
    case 'users':
      return <UsersView />;
    case 'tokens':
      return <TokensView />;
    case 'alerts':
      return <AlertsView object={subject} />;
    case 'shares':
      return <SharesView />;
    case 'account':
      return <AccountView />;
    case 'audit':
      return <AuditView />;
    default:
      return <EventsView />;
  }
}

const MAX_EVENTS = 1_000;
const MAX_SHOWN = 300;
/** How far back the view loads events when it opens. */
const HISTORY_MS = 3_600_000;

type ListedEvent = Event & { readonly key: number };
let lastKey = 0;

function useEvents() {
  const { connection, status } = useLive();
  const [events, setEvents] = useState<readonly ListedEvent[]>([]);
  const [refusal, setRefusal] = useState<Refusal>();
  const [isQuiet, setQuiet] = useState(false);
  const isLive = status.kind === 'live';
  useEffect(() => {
    if (!isLive) return;
    setEvents([]);
    setQuiet(false);
    const untilMs = managerNowMs();
    let hasPast = false;
    // Only a stream with an end can tell that there is nothing.
    const past = connection.stream(
      'events',
      { sinceMs: untilMs - HISTORY_MS, untilMs },
      {
        item: (message) => {
          hasPast ||= message.events.length > 0;
        },
        end: (failure) => setQuiet(failure === undefined && !hasPast),
      },
    );
    const stream = connection.stream(
      'events',
      { sinceMs: managerNowMs() - HISTORY_MS },
      {
        item: ({ events: more }) => {
          const listed = more.map((event) => ({ ...(event as Event), key: ++lastKey }));
          setEvents((current) => withLines(current, listed, MAX_EVENTS));
        },
        end: setRefusal,
      },
    );
    return () => {
      past.cancel();
      stream.cancel();
    };
  }, [isLive]);
  return { events, refusal, isQuiet };
}

const VIEW_OF_TYPE: Readonly<Record<string, string>> = { service: 'services', node: 'nodes', task: 'tasks' };

function Subject({ event }: { readonly event: Event }) {
  const view = VIEW_OF_TYPE[event.type];
  const subject = eventSubject(event, useLive().cluster.nodes);
  return view === undefined ? <b>{subject}</b> : <a href={hrefOf(view, event.id)}>{subject}</a>;
}

/** Shows the events of the last hour and new ones, newest first. */
function EventsView() {
  const { cluster } = useLive();
  const { events, refusal, isQuiet } = useEvents();
  const [type, setType] = useState('');
  const [words, setWords] = useState('');
  const [withSteps, setSteps] = useState(false);
  const shown = events
    .filter((event) => (withSteps || !isStep(event)) && matchesEvent(event, type, words, cluster.nodes))
    .toReversed();
  return (
    <>
      <header class="head">
        <h1>Events</h1>
        <select
          aria-label="Show only events of"
          value={type}
          onChange={(event) => setType(event.currentTarget.value)}
        >
          <option value="">everything</option>
          {EVENT_TYPES.map((name) => (
            <option key={name} value={name}>
              {name}s
            </option>
          ))}
        </select>
        <input
          type="search"
          placeholder="Name, state …"
          aria-label="Find events by name or what happened"
          value={words}
          onInput={(event) => setWords(event.currentTarget.value)}
        />
        <label class="option">
          <input type="checkbox" checked={withSteps} onChange={() => setSteps(!withSteps)} /> Each step of
          tasks
        </label>
      </header>
      {refusal !== undefined && <Refused refusal={refusal} />}
      {events.length === 0 &&
        refusal === undefined &&
        (isQuiet ? (
          <Empty command="skep system events">This manager has seen nothing happen in the last hour.</Empty>
        ) : (
          <p class="faint">Asking the managers …</p>
        ))}
      {events.length > 0 && shown.length === 0 && <Empty>No event matches.</Empty>}
      <ol class="events">
        {shown.slice(0, MAX_SHOWN).map((event) => (
          <li key={event.key}>
            <Ago ms={event.timeMs} />
            <span class="badge">{event.type}</span>
            <span>
              <Subject event={event} /> {eventText(event)}
            </span>
          </li>
        ))}
      </ol>
    </>
  );
}

function Explanation({ of: explanation }: { readonly of: TaskExplanation }) {
  const { cluster } = useLive();
  const { reasons, nodes, fitting, filters } = explanation;
  const rejecting = filters.filter(({ refused }) => refused > 0);
  if (reasons.length + rejecting.length === 0) return null;
  return (
    <section class="why" aria-label="Why">
      {reasons.length > 0 && (
        <ul class="reasons">
          {reasons.map((reason) => (
            <li key={reason}>{reason}</li>
          ))}
        </ul>
      )}
      {rejecting.length > 0 && (
        <>
          <p class="faint">
            {fitting} of {counted(nodes, 'node')} can run this task.
          </p>
          <Table
            label="Why nodes refuse it"
            columns={[['Rule'], ['Nodes', ({ refused }) => refused], ['Example'], ['What would help']]}
            rows={rejecting}
          >
            {({ filter, refused, exampleNodeId, reason, remedy }) => (
              <tr key={filter}>
                <th scope="row">{filter}</th>
                <td>{refused}</td>
                <td class="long">
                  {cluster.nodes.get(exampleNodeId)?.name ?? exampleNodeId}: {reason}
                </td>
                <td class="long">{remedy}</td>
              </tr>
            )}
          </Table>
        </>
      )}
    </section>
  );
}

/** Shows the last results of the health check. */
function Probes({ task }: { readonly task: TaskRow }) {
  const { answer } = useFreshAnswer(
    (connection) => connection.call('inspect', { reference: task.id, size: false }),
    task.id,
    [task.health],
  );
  const probes = answer?.healthLog ?? [];
  if (probes.length === 0) return null;
  return (
    <Table label="Health checks" columns={[['Time'], ['Result'], ['Output']]} rows={probes.toReversed()}>
      {({ startedAtMs, exitCode, output }) => (
        <tr key={startedAtMs}>
          <th scope="row">
            <Ago ms={startedAtMs} />
          </th>
          <td>{exitCode === 0 ? 'passed' : `failed with exit code ${exitCode}`}</td>
          <td class="long">{output.trim() !== '' && <code>{output.trim()}</code>}</td>
        </tr>
      )}
    </Table>
  );
}

/** Shows a task: its state, resource usage, logs, and a terminal in its container. */
function TaskView({ reference }: { readonly reference: string }) {
  const { cluster, isLoaded, visitor } = useLive();
  const [isOpen, setOpen] = useState(false);
  const task = cluster.tasks.get(reference);
  const { answer, refusal } = useAnswer(
    (connection) => connection.call('explainTask', { reference }),
    reference,
    [task?.state, task?.message],
  );
  if (task === undefined) {
    return isLoaded ? (
      <Empty command="skep service ps SERVICE">
        This task no longer exists. The managers keep only the last tasks of each replica.
      </Empty>
    ) : null;
  }
  const service = cluster.services.get(task.serviceId);
  const node = cluster.nodes.get(task.nodeId);
  const label = taskLabel(task, service?.name, node?.name);
  const isRunning = hasContainer(task);
  // Prefer a reason from the explanation that includes the task's message, so that the message is not shown twice.
  const problem =
    task.message && (answer?.reasons.find((reason) => reason.includes(task.message)) ?? task.message);
  return (
    <>
      <header class="head">
        <h1>{label}</h1>
        <TaskState task={task} />
        {mayWithService(visitor, 'terminal', service) && isRunning && (
          <div class="actions">
            <button type="button" onClick={() => setOpen(true)}>
              Open a terminal …
            </button>
          </div>
        )}
      </header>
      {isOpen && <TerminalWindow taskId={task.id} title={label} onClose={() => setOpen(false)} />}
      {problem !== '' && <p class={hasEnded(task) ? 'refused' : 'warning'}>{problem}</p>}
      <Facts
        of={[
          ['Service', service !== undefined && <a href={hrefOf('services', service.name)}>{service.name}</a>],
          ['Node', node !== undefined && <a href={hrefOf('nodes', node.name)}>{node.name}</a>],
          ['Image', task.image],
          ['Since', <Ago ms={task.sinceMs} />],
          ['Health', task.health],
          ['ID', <code>{task.id}</code>],
        ]}
      />
      {refusal !== undefined && <Refused refusal={refusal} />}
      {answer !== undefined && (
        <Explanation of={{ ...answer, reasons: answer.reasons.filter((reason) => reason !== problem) }} />
      )}
      {(task.health !== undefined || task.state === 'STARTING') && <Probes task={task} />}
      {isRunning && <UsageCurves taskIds={[task.id]} />}
      <Logs taskId={task.id} />
      {isRunning && <Command line={`skep exec -it ${label} sh`} />}
    </>
  );
}
