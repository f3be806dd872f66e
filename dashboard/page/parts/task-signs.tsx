import type { ServiceRow, TaskRow } from '../../protocol.ts';
import { useLive } from '../live/live.ts';
import { problemsOfService } from '../state/problem-view.ts';
import { imagesOf, isJob, type Standing, standingOf } from '../state/service-state.ts';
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

export function State({ of: { tone, text } }: { readonly of: Standing }) {
  return (
    <span class={`standing-of ${tone}`}>
      <Sign tone={tone} /> {text}
    </span>
  );
}

/** Shows the running and the wanted tasks. Tasks beyond those, as during a canary, are counted apart. */
export function Count({ of: service }: { readonly of: ServiceRow }) {
  const { running, desired, completed = 0 } = service;
  const shown = isJob(service) ? running : Math.min(running, desired);
  const tone = standingOf(service)?.tone;
  const hasProblem = problemsOfService(useLive().problems, service.id).some(
    ({ problem }) => problem.severity !== 'hint',
  );
  const markIfComplete = tone === 'starting' ? 'changing' : hasProblem ? 'troubled' : '';
  const isShort = running + (isJob(service) ? 0 : completed) < desired;
  const mark = tone === 'failed' ? 'troubled' : isShort ? 'short' : markIfComplete;
  return (
    <span class={`count ${mark}`}>
      <b>{shown}</b>
      <span class="of">/{desired}</span>
      {running > shown && <span class="of">&nbsp;+{running - shown}</span>}
      <meter min={0} max={Math.max(1, desired)} value={Math.min(running, desired)} aria-hidden="true" />
    </span>
  );
}

export function ServiceNote({ of: service }: { readonly of: ServiceRow }) {
  const standing = standingOf(service);
  return standing === undefined ? null : (
    <small class={standing.tone === 'failed' ? 'bad' : ''}>{standing.text}</small>
  );
}

export function Images({ of: service }: { readonly of: ServiceRow }) {
  const { inUse, notRunning } = imagesOf(service);
  return (
    <>
      {inUse.join(', ')}
      {notRunning !== undefined && <small class="reason">no task runs {notRunning}</small>}
    </>
  );
}
