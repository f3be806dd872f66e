import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { counted } from '../../../lib/text/units.ts';
import type { LogsMessage } from '../../../proto/generated/skep.js';
import type { InJson } from '../live/calls.ts';
import type { Refusal } from '../live/connection.ts';
import { useLive } from '../live/live.ts';
import { bytesOf, plainLine, withLines } from '../state/log-text.ts';
import { taskLabel } from '../state/task-view.ts';
import { Empty, Refused } from './notices.tsx';

const MAX_LINES = 2_000;
const FIRST_LINES = 300;
const RENDER_MS = 50;
/** The view scrolls along with new lines as long as it is within this distance of the bottom. */
const FOLLOW_PX = 40;

interface Line {
  readonly key: number;
  readonly taskId: string;
  /** The name of a task that the managers have forgotten. */
  readonly formerName?: string | undefined;
  readonly atMs: number;
  readonly isError: boolean;
  readonly text: string;
}

const decoder = new TextDecoder();
let lastKey = 0;

function linesOf({ lines, warning }: InJson<LogsMessage>): readonly Line[] {
  const rows = lines.map(({ taskId, timestampMs, stream, data, forgotten }) => ({
    key: ++lastKey,
    taskId,
    formerName:
      forgotten &&
      `${forgotten.serviceName}.${forgotten.slot > 0 ? `${forgotten.slot}.` : ''}${taskId.slice(0, 12)}`,
    atMs: timestampMs,
    isError: stream === 'stderr',
    text: plainLine(decoder.decode(bytesOf(data))),
  }));
  if (warning === '') return rows;
  return [...rows, { key: ++lastKey, taskId: '', atMs: 0, isError: true, text: warning }];
}

/** Streams the log lines of services or a task while the component is mounted. With both, the task may be forgotten. */
function useLines(serviceIds: readonly string[], taskId: string, sinceMs: number | undefined) {
  const { connection, status } = useLive();
  const [lines, setLines] = useState<readonly Line[]>([]);
  const [refusal, setRefusal] = useState<Refusal>();
  const isLive = status.kind === 'live';
  useEffect(() => {
    if (!isLive) return;
    setLines([]);
    setRefusal(undefined);
    let received: Line[] = [];
    const show = () => {
      if (received.length === 0) return;
      const more = received;
      received = [];
      setLines((current) =>
        sinceMs === undefined
          ? withLines(current, more, MAX_LINES)
          : [...current, ...more].slice(0, MAX_LINES),
      );
    };
    const timer = setInterval(show, RENDER_MS);
    const selector = {
      serviceIds,
      taskIds: serviceIds.length === 0 && taskId !== '' ? [taskId] : [],
    };
    const options =
      sinceMs === undefined ? { follow: true, tail: FIRST_LINES } : { follow: false, tail: -1, sinceMs };
    let count = 0;
    const stream = connection.stream(
      'logs',
      { selector, options },
      {
        item: (message) => {
          const own = message.lines.filter((line) => taskId === '' || line.taskId === taskId);
          received.push(...linesOf({ ...message, lines: own }));
          count += own.length;
          if (sinceMs !== undefined && count >= MAX_LINES) stream.cancel();
        },
        end: setRefusal,
      },
    );
    return () => {
      clearInterval(timer);
      stream.cancel();
    };
  }, [serviceIds.join(), taskId, sinceMs, isLive]);
  return { lines, refusal };
}

/** Chooses the time from which lines are read. Without one, the newest lines are shown. */
function Since({ onChange }: { readonly onChange: (sinceMs: number | undefined) => void }) {
  return (
    <label>
      Since{' '}
      <input
        type="datetime-local"
        onChange={({ currentTarget: { value } }) => onChange(value === '' ? undefined : Date.parse(value))}
      />
    </label>
  );
}

export function Logs({
  serviceIds = [],
  taskId = '',
  firstSinceMs,
}: {
  readonly serviceIds?: readonly string[];
  readonly taskId?: string;
  /** Absent = the newest lines are shown at first. */
  readonly firstSinceMs?: number;
}) {
  const { cluster } = useLive();
  const [sinceMs, setSinceMs] = useState(firstSinceMs);
  const { lines, refusal } = useLines(serviceIds, taskId, sinceMs);
  const [searched, setSearched] = useState('');
  const [isFollowing, setFollowing] = useState(true);
  const box = useRef<HTMLDivElement>(null);
  const shown =
    searched === '' ? lines : lines.filter(({ text }) => text.toLowerCase().includes(searched.toLowerCase()));
  useLayoutEffect(() => {
    if (isFollowing && sinceMs === undefined && box.current !== null)
      box.current.scrollTop = box.current.scrollHeight;
  }, [shown, isFollowing]);
  const width = useRef(0);
  const onScroll = () => {
    const element = box.current;
    if (element === null) return;
    // A change of width rewraps the lines and fires a scroll event, which must not turn following off.
    if (element.clientWidth === width.current) {
      setFollowing(element.scrollHeight - element.scrollTop - element.clientHeight < FOLLOW_PX);
    } else if (isFollowing) element.scrollTop = element.scrollHeight;
    width.current = element.clientWidth;
  };
  const nameOf = (id: string) => {
    const task = cluster.tasks.get(id);
    if (task === undefined) return id.slice(0, 12);
    const { name } = cluster.services.get(task.serviceId) ?? {};
    return taskLabel(task, name, cluster.nodes.get(task.nodeId)?.name);
  };
  return (
    <section class="logs" aria-label="Logs">
      <div class="bar">
        <input
          type="search"
          placeholder="Lines that contain …"
          aria-label="Show only lines that contain"
          value={searched}
          onInput={(event) => setSearched(event.currentTarget.value)}
        />
        <Since onChange={setSinceMs} />
        {sinceMs === undefined && (
          <label>
            <input type="checkbox" checked={isFollowing} onChange={() => setFollowing(!isFollowing)} /> Follow
          </label>
        )}
      </div>
      {sinceMs !== undefined && lines.length >= MAX_LINES && (
        <p class="faint">These are the first {MAX_LINES} lines. Choose a later time for more.</p>
      )}
      {refusal !== undefined && <Refused refusal={refusal} />}
      {lines.length === 0 && refusal === undefined && <Empty>No line has arrived yet.</Empty>}
      {lines.length > 0 && shown.length === 0 && (
        <Empty>
          No line contains that, among the {counted(lines.length, 'line')} that this page has read.
        </Empty>
      )}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, by keys too */}
      <div class="lines" ref={box} onScroll={onScroll} tabIndex={0} role="log" aria-live="off">
        {shown.map(({ key, taskId: writer, formerName, atMs, isError, text }) => (
          <div key={key} class={isError ? 'error' : ''}>
            {atMs > 0 && (
              <time title={new Date(atMs).toISOString()}>{new Date(atMs).toLocaleTimeString()}</time>
            )}
            {taskId === '' && writer !== '' && <span class="writer">{formerName ?? nameOf(writer)}</span>}
            <span class="text">{text}</span>
          </div>
        ))}
      </div>
    </section>
  );
}
