import type { TaskRow } from '../../protocol.ts';
import { useLive } from '../live/live.ts';
import { stateWord, type Tone, toneOf } from '../state/task-view.ts';

/** A coloured status icon. Without `label` it is hidden from screen readers, because text next to it says the same. */
export function Sign({ tone, label }: { readonly tone: Tone; readonly label?: string }) {
  return label === undefined ? (
    <span class={`cell ${tone}`} aria-hidden="true" />
  ) : (
    <span class={`cell ${tone}`} role="img" aria-label={label} title={label} />
  );
}

export function TaskState({ task }: { readonly task: TaskRow }) {
  const node = useLive().cluster.nodes.get(task.nodeId);
  return (
    <span class="state">
      <Sign tone={toneOf(task, node)} /> {stateWord(task, node)}
    </span>
  );
}

export function Count({ running, desired }: { readonly running: number; readonly desired: number }) {
  return (
    <span class={`count ${running < desired ? 'short' : ''}`}>
      <b>{running}</b>
      <span class="of">/{desired}</span>
      <meter min={0} max={Math.max(1, desired)} value={Math.min(running, desired)} aria-hidden="true" />
    </span>
  );
}
