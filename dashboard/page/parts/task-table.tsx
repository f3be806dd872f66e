import { useState } from 'preact/hooks';
import type { TaskRow } from '../../protocol.ts';
import { useLive } from '../live/live.ts';
import { hrefOf } from '../state/route.ts';
import { versionWord } from '../state/service-state.ts';
import {
  currentTasks,
  hasEnded,
  isDesired,
  slotsOf,
  stateWord,
  taskLabel,
  toneOf,
} from '../state/task-view.ts';
import { Ago } from './ago.tsx';
import { type Column, Table } from './tables.tsx';
import { TaskState } from './task-signs.tsx';

const MAX_SLOTS = 100;

interface TaskLineProps {
  readonly task: TaskRow;
  readonly label: string;
  readonly isFormer: boolean;
  readonly withNode: boolean;
}

function TaskLine({ task, label, isFormer, withNode }: TaskLineProps) {
  const { cluster } = useLive();
  const node = cluster.nodes.get(task.nodeId);
  const word = versionWord(task, cluster.services.get(task.serviceId));
  return (
    <tr class={isFormer ? 'former' : ''}>
      <th scope="row">
        <a href={hrefOf('tasks', task.id)}>{label}</a>
      </th>
      <td class="long">
        <TaskState task={task} />
        {task.message !== '' && <small class="reason">{task.message}</small>}
      </td>
      <td class="long">
        {task.image} {word !== '' && <span class={`badge ${word}`}>{word}</span>}
      </td>
      <td>
        <Ago ms={toneOf(task, node) === 'lost' ? (node?.downSinceMs ?? task.sinceMs) : task.sinceMs} />
      </td>
      {withNode && (
        <td>{node === undefined ? task.nodeId : <a href={hrefOf('nodes', node.name)}>{node.name}</a>}</td>
      )}
    </tr>
  );
}

/** Shows tasks by service and slot, each with its predecessors. */
export function TaskTable({
  tasks,
  withFormer,
  withNode = true,
}: {
  readonly tasks: readonly TaskRow[];
  readonly withFormer: boolean;
  /** False when all tasks are on one node. */
  readonly withNode?: boolean;
}) {
  const { cluster } = useLive();
  const [showsAll, setShowsAll] = useState(false);
  const serviceOf = ([task]: readonly TaskRow[]) => cluster.services.get(task?.serviceId ?? '')?.name ?? '';
  const labelOf = (task: TaskRow) =>
    taskLabel(task, cluster.services.get(task.serviceId)?.name, cluster.nodes.get(task.nodeId)?.name);
  const slots = slotsOf(tasks).toSorted((left, right) => serviceOf(left).localeCompare(serviceOf(right)));
  const shown = showsAll ? slots : slots.slice(0, MAX_SLOTS);
  const nodeColumn: Column<readonly TaskRow[]> = [
    'Node',
    ([task]) => cluster.nodes.get(task?.nodeId ?? '')?.name,
  ];
  const columns: readonly Column<readonly TaskRow[]>[] = [
    ['Task', ([task]) => task && labelOf(task)],
    ['State', ([task]) => task && stateWord(task, cluster.nodes.get(task.nodeId))],
    ['Version', ([task]) => task?.version],
    ['Since', ([task]) => task?.sinceMs],
    ...(withNode ? [nodeColumn] : []),
  ];
  return (
    <>
      <Table label="Tasks" columns={columns} rows={shown}>
        {(slot) =>
          (withFormer ? slot : currentTasks(slot)).map((task, index) => {
            const label = labelOf(task);
            return (
              <TaskLine
                key={task.id}
                task={task}
                label={label}
                isFormer={index > 0 && (hasEnded(task) || !isDesired(task))}
                withNode={withNode}
              />
            );
          })
        }
      </Table>
      {slots.length > shown.length && (
        <button type="button" onClick={() => setShowsAll(true)}>
          Show all {slots.length}
        </button>
      )}
    </>
  );
}
