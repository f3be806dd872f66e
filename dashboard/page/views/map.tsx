import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { counted } from '../../../lib/text/units.ts';
import type { NodeRow, ProblemRow, ServiceRow, TaskRow } from '../../protocol.ts';
import { type Live, useLive } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { memo } from '../parts/memo.ts';
import { Empty } from '../parts/notices.tsx';
import { ProblemMark, Problems } from '../parts/problems.tsx';
import { Count, ServiceNote, Sign } from '../parts/task-signs.tsx';
import { type Concern, concernsOf, underusedNodes } from '../state/attention.ts';
import { byName, type Cluster } from '../state/cluster.ts';
import { hasRoomForNames, movesBetween } from '../state/map.ts';
import { problemsOfNode, problemsOfService, withoutListed } from '../state/problem-view.ts';
import { hrefOf } from '../state/route.ts';
import { stateWord, TONE_WORDS, type Tone, taskLabel, toneOf } from '../state/task-view.ts';

/** With more nodes, tasks are drawn smaller. */
const MANY_NODES = 24;
const MAX_CONCERNS = 6;
const MOVE_MS = 450;

interface ColumnProps {
  readonly node: NodeRow | undefined;
  readonly problemKind?: string | undefined;
  readonly tasks: readonly TaskRow[];
  readonly services: Cluster['services'];
  readonly isNamed: boolean;
  /** The ID of the highlighted service; empty for none. */
  readonly marked: string;
}

function columnClass(node: NodeRow | undefined, hasProblem: boolean): string {
  if (node === undefined) return 'column nowhere';
  const state = node.state === 'ready' ? (hasProblem ? ' troubled' : '') : ' away';
  return `column${state}${node.availability === 'active' ? '' : ' closed'}`;
}

/** Describes the state and role of a node. A ready, active worker is just `worker`. */
function nodeNote({ state, availability, isLeader, role }: NodeRow, problemKind: string | undefined): string {
  const words = [
    ...(state === 'ready' ? (problemKind === undefined ? [] : [problemKind]) : [state]),
    ...(availability === 'active' ? [] : [availability]),
    ...(role === 'worker' ? [] : [isLeader ? 'leader' : role]),
  ];
  return words.join(', ') || 'worker';
}

/** Splits a name so that CSS truncates its start and keeps the last part, which distinguishes the tasks. */
function CellName({ label }: { readonly label: string }) {
  const end = label.lastIndexOf('.');
  return (
    <>
      <span class="start">{label.slice(0, end)}</span>
      <span>{label.slice(end)}</span>
    </>
  );
}

/** A node with its tasks. The tasks are rendered inline, because thousands of components would be slow. */
const Column = memo(({ node, problemKind, tasks, services, isNamed, marked }: ColumnProps) => {
  const note = node === undefined ? 'waiting' : nodeNote(node, problemKind);
  return (
    <li class={columnClass(node, problemKind !== undefined)} id={`node-${node?.id ?? ''}`}>
      <h3>
        {node === undefined ? 'Without a node' : <a href={hrefOf('nodes', node.name)}>{node.name}</a>}
        <small class={note === 'worker' ? 'usual' : ''}>{note}</small>
        <span class="number" title={counted(tasks.length, 'task')}>
          {tasks.length}
        </span>
      </h3>
      <div class={isNamed ? 'cells named' : 'cells'}>
        {tasks.map((task, index) => {
          const label = taskLabel(task, services.get(task.serviceId)?.name, node?.name);
          const other = marked !== '' && marked !== task.serviceId ? ' other' : '';
          return (
            <a
              key={task.id}
              id={`task-${task.id}`}
              class={`cell ${toneOf(task, node)}${other}`}
              href={hrefOf('tasks', task.id)}
              title={`${label}: ${stateWord(task, node)}${task.message === '' ? '' : `, ${task.message}`}`}
              tabIndex={index === 0 ? 0 : -1}
            >
              {isNamed && <CellName label={label} />}
            </a>
          );
        })}
      </div>
    </li>
  );
});

/** Arrow keys move between tasks, so that the Tab key stops only once for each node. */
function moveFocus(event: KeyboardEvent): void {
  const step = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key];
  const cell = event.target;
  if (step === undefined || !(cell instanceof HTMLElement) || !cell.matches('.cells > .cell')) return;
  const isHorizontal = event.key === 'ArrowRight' || event.key === 'ArrowLeft';
  const sibling = step > 0 ? cell.nextElementSibling : cell.previousElementSibling;
  const column = cell.closest('.column');
  const neighbor = step > 0 ? column?.nextElementSibling : column?.previousElementSibling;
  const next = isHorizontal ? neighbor?.querySelector('.cells > .cell') : sibling;
  if (!(next instanceof HTMLElement)) return;
  event.preventDefault();
  next.focus();
}

/** Animates the icon of a new task, starting at the node of the task that it replaces. */
function useMoves({ groups }: Live): void {
  const before = useRef(groups);
  useLayoutEffect(() => {
    const moves = movesBetween(before.current, groups);
    before.current = groups;
    if (matchMedia('(prefers-reduced-motion: reduce)').matches) return;
    const paths = moves.flatMap(({ taskId, fromNodeId }) => {
      const cell = document.getElementById(`task-${taskId}`);
      const from = document.getElementById(`node-${fromNodeId}`);
      if (cell === null || from === null) return [];
      const [end, start] = [cell.getBoundingClientRect(), from.getBoundingClientRect()];
      return [{ cell, x: start.x - end.x, y: start.y - end.y }];
    });
    for (const { cell, x, y } of paths) {
      cell.animate([{ transform: `translate(${x}px, ${y}px)`, opacity: 0.3 }, { transform: 'none' }], {
        duration: MOVE_MS,
        easing: 'ease-out',
      });
    }
  }, [groups]);
}

function Concerns({ of: concerns }: { readonly of: readonly Concern[] }) {
  const [isOpen, setOpen] = useState(false);
  if (concerns.length === 0) return null;
  const shown = isOpen ? concerns : concerns.slice(0, MAX_CONCERNS);
  return (
    <section class="concerns" aria-label="What needs attention">
      <ul>
        {shown.map(({ key, tone, about, href, sentence, sinceMs, note, count }) => (
          <li key={key}>
            <Sign tone={tone} label={TONE_WORDS[tone]} />
            <span>
              <a href={href}>{about}</a> {count > 1 && <b>{count} tasks: </b>}
              {sentence}
              {sinceMs !== undefined && (
                <>
                  {' '}
                  <Ago ms={sinceMs} isAge />
                </>
              )}
              {note !== undefined && ` (${note})`}
            </span>
          </li>
        ))}
      </ul>
      {concerns.length > MAX_CONCERNS && (
        <button type="button" class="quiet" onClick={() => setOpen(!isOpen)}>
          {isOpen ? 'Show fewer' : `Show all ${concerns.length}`}
        </button>
      )}
    </section>
  );
}

/** Shows the managers' list of problems, and below it what is too recent for that list. */
function Attention() {
  const { cluster, groups, problems } = useLive();
  const concerns = useMemo(
    () => withoutListed(concernsOf(cluster, groups), problems ?? []),
    [cluster, groups, problems],
  );
  return (
    <>
      {problems === undefined && <p class="calm">Waiting for the list of problems …</p>}
      {problems?.length === 0 && concerns.length === 0 && (
        <p class="calm">Everything is running as configured.</p>
      )}
      <Problems of={problems ?? []} />
      <Concerns of={concerns} />
    </>
  );
}

const ServiceLine = memo(
  ({
    service,
    problem,
    isMarked,
    mark,
  }: {
    readonly service: ServiceRow;
    readonly problem: ProblemRow | undefined;
    readonly isMarked: boolean;
    readonly mark: (id: string) => void;
  }) => (
    <li>
      <a href={hrefOf('services', service.name)} title={service.name}>
        {service.name}
      </a>
      <ProblemMark of={problem} />
      <ServiceNote of={service} />
      <Count of={service} />
      <button
        type="button"
        class="quiet"
        aria-pressed={isMarked}
        aria-label={`Highlight the tasks of ${service.name}`}
        title="Highlight its tasks"
        onClick={() => mark(isMarked ? '' : service.id)}
      >
        ◎
      </button>
    </li>
  ),
);

const TONES: readonly Tone[] = ['running', 'starting', 'waiting', 'sick', 'failed', 'stopping', 'lost'];

function useWindowSize(): { readonly width: number; readonly height: number } {
  const measure = () => ({ width: innerWidth, height: innerHeight });
  const [size, setSize] = useState(measure);
  useEffect(() => {
    const follow = () => setSize(measure());
    addEventListener('resize', follow);
    return () => removeEventListener('resize', follow);
  }, []);
  return size;
}

function columnOf({ groups, problems }: Live, node: NodeRow) {
  const problemKind = problemsOfNode(problems, node.name)[0]?.problem.kind;
  return { node, problemKind, tasks: groups.byNode.get(node.id) ?? [] };
}

/** Shows the cluster: nodes as columns with their tasks, and services with their running and wanted tasks. */
export function MapView() {
  const live = useLive();
  const { cluster, groups } = live;
  const [marked, mark] = useState('');
  useMoves(live);
  const nodes = useMemo(() => byName(cluster.nodes), [cluster.nodes]);
  const services = useMemo(() => byName(cluster.services), [cluster.services]);
  const nameList = useMemo(
    () => JSON.stringify([...cluster.services.values()].map(({ id, name }) => [id, name])),
    [cluster.services],
  );
  // The columns need only service names. Keep the same map until a name changes, so that they do not render again.
  const namedServices = useMemo(() => cluster.services, [nameList]);
  const columns = nodes.map((node) => columnOf(live, node));
  const window = useWindowSize();
  const fullest = Math.max(...columns.map(({ tasks }) => tasks.length));
  const isNamed = hasRoomForNames({ nodes: nodes.length, tasks: fullest, ...window });
  const underused = underusedNodes(cluster, groups);
  const density = isNamed ? 'named' : nodes.length > MANY_NODES ? 'dense' : '';
  const unassigned = groups.byNode.get('') ?? [];
  const common = { services: namedServices, isNamed, marked };
  return (
    <>
      <h1 class="hidden">Map</h1>
      <Attention />
      <div class="map">
        <section class="services" aria-label="Services">
          <h2>Services</h2>
          {services.length === 0 && (
            <Empty command="skep service create --name web --publish 8080:80 nginx">
              There are no services yet.
            </Empty>
          )}
          <ul>
            {services.map((service) => (
              <ServiceLine
                key={service.id}
                service={service}
                problem={problemsOfService(live.problems, service.id)[0]}
                isMarked={marked === service.id}
                mark={mark}
              />
            ))}
          </ul>
        </section>
        <section aria-label="Nodes and their tasks">
          <div class="legend" aria-hidden="true">
            {TONES.map((tone) => (
              <span key={tone}>
                <Sign tone={tone} /> {TONE_WORDS[tone]}
              </span>
            ))}
          </div>
          <ul class={`columns ${density}`} onKeyDown={moveFocus}>
            {unassigned.length > 0 && <Column node={undefined} tasks={unassigned} {...common} />}
            {columns.map((column) => (
              <Column key={column.node.id} {...column} {...common} />
            ))}
          </ul>
          {underused.map((node) => (
            <p key={node.id} class="faint">
              <a href={hrefOf('nodes', node.name)}>{node.name}</a> has few tasks. Running tasks stay where
              they are: to move some there, rebalance a service.
            </p>
          ))}
        </section>
      </div>
    </>
  );
}
