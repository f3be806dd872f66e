import { useState } from 'preact/hooks';
import type { Service, ServiceRun } from '../../../lib/domain/objects.ts';
import { runDuration, runReason } from '../../../lib/schedules/run-text.ts';
import type { ServiceRow } from '../../protocol.ts';
import { managerNowMs, useLive } from '../live/live.ts';
import { mayWithService } from '../state/abilities.ts';
import { hrefOf } from '../state/route.ts';
import { newestFirst, type Tone } from '../state/task-view.ts';
import { commandLine } from '../state/wanted.ts';
import { CallDialog } from './dialog.tsx';
import { Facts, Table } from './tables.tsx';
import { State } from './task-signs.tsx';

/** Names the browser's time zone, because a schedule may have another one. */
export function timeText(timeMs: number): string {
  return new Date(timeMs).toLocaleString(undefined, { timeZoneName: 'short' });
}

/** Summarizes a service's schedule, its next run and its last result. */
export function scheduleLines({ schedule }: ServiceRow): readonly string[] {
  if (schedule === undefined) return [];
  const { times, nextAtMs, isSuspended, last } = schedule;
  const next = nextAtMs === undefined ? 'no next run' : `next run ${timeText(nextAtMs)}`;
  return [times, isSuspended ? 'suspended' : next, ...(last === '' ? [] : [`last run ${last}`])];
}

/** The actions of the buttons, with the texts of their dialogs. */
const ACTIONS = {
  'run-now': { verb: 'Run', effect: 'A run starts now, in addition to the scheduled runs.' },
  suspend: {
    verb: 'Suspend',
    effect: 'No further runs start until you resume the schedule. Runs in progress continue.',
  },
  resume: {
    verb: 'Resume',
    effect: 'The next run starts at its scheduled time. Runs that were skipped meanwhile do not start.',
  },
};

/** Shows when a service runs, with buttons for deployers. */
export function ScheduleOf({ row }: { readonly row: ServiceRow }) {
  const { visitor } = useLive();
  const [opened, setOpened] = useState<keyof typeof ACTIONS>();
  if (row.schedule === undefined) return null;
  const { times, nextAtMs, isSuspended, last, hasFailed } = row.schedule;
  return (
    <section class="schedule">
      <Facts
        of={[
          ['Schedule', times],
          ['Next run', isSuspended ? 'suspended' : nextAtMs === undefined ? 'never' : timeText(nextAtMs)],
          [
            'Last run',
            last !== '' && <span class={hasFailed && last !== 'running' ? 'bad' : ''}>{last}</span>,
          ],
        ]}
      />
      {mayWithService(visitor, 'deploy', row) && (
        <div class="actions">
          <button type="button" onClick={() => setOpened('run-now')}>
            Run now …
          </button>
          <button type="button" onClick={() => setOpened(isSuspended ? 'resume' : 'suspend')}>
            {isSuspended ? 'Resume …' : 'Suspend …'}
          </button>
        </div>
      )}
      {opened !== undefined && (
        <CallDialog
          title={`${ACTIONS[opened].verb} ${row.name}`}
          verb={ACTIONS[opened].verb}
          command={commandLine('skep', 'service', opened, row.name)}
          act={(connection) =>
            opened === 'run-now'
              ? connection.call('runService', { reference: row.id })
              : connection.call('suspendService', { reference: row.id, suspended: opened === 'suspend' })
          }
          onClose={() => setOpened(undefined)}
        >
          <p>{ACTIONS[opened].effect}</p>
        </CallDialog>
      )}
    </section>
  );
}

const RUN_TONES: Readonly<Record<ServiceRun['state'], Tone>> = {
  running: 'starting',
  succeeded: 'running',
  failed: 'failed',
  stopped: 'stopping',
  skipped: 'waiting',
};

export function Runs({ service }: { readonly service: Service }) {
  const tasks = useLive().groups.byService.get(service.id)?.toSorted(newestFirst) ?? [];
  const runs = (service.runs?.items ?? []).toReversed();
  if (runs.length === 0) return null;
  return (
    <Table
      label="Runs"
      columns={['Planned', 'Duration', 'Result', 'Reason', 'Output'].map((title) => [title])}
      rows={runs}
    >
      {(run) => {
        const ofRun = tasks.filter(({ version }) => version === run.specVersion);
        const task = ofRun.find(({ state }) => run.state === 'failed' && state === 'FAILED') ?? ofRun[0];
        return (
          <tr key={run.plannedAtMs}>
            <th scope="row">
              {timeText(run.plannedAtMs)}
              {run.manual === true && <small>by hand</small>}
            </th>
            <td>{runDuration(run, managerNowMs())}</td>
            <td>
              <State of={{ tone: RUN_TONES[run.state], text: run.state }} />
            </td>
            <td class="long">{runReason(run)}</td>
            <td>{task !== undefined && <a href={hrefOf('tasks', task.id)}>Log</a>}</td>
          </tr>
        );
      }}
    </Table>
  );
}
