import { useState } from 'preact/hooks';
import type { Service } from '../../../lib/domain/objects.ts';
import { runDuration, runReason } from '../../../lib/schedules/run-text.ts';
import type { ServiceRow } from '../../protocol.ts';
import { managerNowMs, useLive } from '../live/live.ts';
import { mayWithService } from '../state/abilities.ts';
import { commandLine } from '../state/wanted.ts';
import { CallDialog } from './dialog.tsx';
import { Facts, Table } from './tables.tsx';

const timeText = (timeMs: number): string => new Date(timeMs).toLocaleString();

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

/** Shows when a service runs and how its last runs ended, with buttons for deployers. */
export function ScheduleOf({
  row,
  service,
}: {
  readonly row: ServiceRow;
  readonly service: Service | undefined;
}) {
  const { visitor } = useLive();
  const [opened, setOpened] = useState<keyof typeof ACTIONS>();
  if (row.schedule === undefined) return null;
  const { times, nextAtMs, isSuspended, last } = row.schedule;
  const runs = (service?.runs?.items ?? []).toReversed();
  return (
    <section class="schedule">
      <Facts
        of={[
          ['Schedule', times],
          ['Next run', isSuspended ? 'suspended' : nextAtMs === undefined ? 'never' : timeText(nextAtMs)],
          ['Last run', last],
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
      {runs.length > 0 && (
        <Table
          label="Runs"
          columns={['Planned', 'Duration', 'Result', 'Reason'].map((title) => [title])}
          rows={runs}
        >
          {(run) => (
            <tr key={run.plannedAtMs}>
              <th scope="row">{run.manual === true ? 'by hand' : timeText(run.plannedAtMs)}</th>
              <td>{runDuration(run, managerNowMs())}</td>
              <td>{run.state}</td>
              <td>{runReason(run)}</td>
            </tr>
          )}
        </Table>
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
