import { formatAge } from '../../../lib/text/units.ts';
import { useFreshAnswer, useLive, useRefresh } from '../live/live.ts';
import { Ago } from '../parts/ago.tsx';
import { CallDialog, Opener } from '../parts/dialog.tsx';
import { Empty, Waiting } from '../parts/notices.tsx';
import { Problems } from '../parts/problems.tsx';
import { timeText } from '../parts/schedule.tsx';
import { AddSilence } from '../parts/silence.tsx';
import { Table } from '../parts/tables.tsx';
import { deployedStacks, isAdmin, mayCreate } from '../state/abilities.ts';
import { hrefOf } from '../state/route.ts';
import { commandLine } from '../state/wanted.ts';
import { Channels } from './channels.tsx';

function Silences({ offered }: { readonly offered: string }) {
  const { visitor } = useLive();
  const [refreshes, refresh] = useRefresh();
  const result = useFreshAnswer((connection) => connection.call('listSilences', {}), 'silences', [refreshes]);
  const silences = result.answer?.silences;
  const [own] = deployedStacks(visitor);
  return (
    <>
      <header class="head">
        <h2>Silences</h2>
        {mayCreate(visitor) && (
          <div class="actions">
            <Opener verb="Add a silence">
              {(close) => <AddSilence object={own ? `stack/${own}` : ''} onDone={refresh} onClose={close} />}
            </Opener>
          </div>
        )}
      </header>
      {offered !== '' && (
        <AddSilence
          key={offered}
          object={offered}
          onDone={refresh}
          onClose={() => location.replace(hrefOf('alerts'))}
        />
      )}
      <Waiting result={result} whom="managers" />
      {silences?.length === 0 && <Empty>Nothing is silenced.</Empty>}
      {silences !== undefined && silences.length > 0 && (
        <Table label="Silences" columns={[['About'], ['Until'], ['Comment'], ['Actions']]} rows={silences}>
          {({ object, untilMs, comment }) => (
            <tr key={`${object} ${untilMs}`}>
              <th scope="row">{object}</th>
              <td>{timeText(untilMs)}</td>
              <td class="long">{comment}</td>
              <td class="buttons">
                {mayCreate(visitor) && (
                  <Opener verb="End" of={`the silence of ${object}`}>
                    {(close) => (
                      <CallDialog
                        title={`End the silence of ${object}`}
                        verb="End"
                        command={commandLine('skep', 'alert', 'unsilence', object)}
                        act={(connection) =>
                          connection.call('removeSilence', { reference: object }).then(refresh)
                        }
                        onClose={close}
                      >
                        <p>Its problems cause messages again.</p>
                      </CallDialog>
                    )}
                  </Opener>
                )}
              </td>
            </tr>
          )}
        </Table>
      )}
    </>
  );
}

function PastAlerts() {
  const result = useFreshAnswer((connection) => connection.call('listPastAlerts', {}), 'past');
  const { answer } = result;
  return (
    <>
      <h2>Past alerts</h2>
      <Waiting result={result} whom="managers" />
      {answer && (
        <p class="faint">
          This manager remembers the alerts that have ended since {timeText(answer.sinceMs)}
          {answer.alerts.length === 0 && ': none'}. Problems only become alerts while the swarm has a channel.
        </p>
      )}
      {answer && answer.alerts.length > 0 && (
        <Table
          label="Past alerts"
          columns={[['Problem'], ['Severity'], ['Lasted'], ['Ended']]}
          rows={answer.alerts}
        >
          {({ problem: { key, summary, cause, severity, sinceMs }, endedAtMs }) => (
            <tr key={`${key} ${endedAtMs}`}>
              <th scope="row">
                {summary}
                <small>{cause}</small>
              </th>
              <td>{severity}</td>
              <td>{formatAge(endedAtMs - sinceMs).toLowerCase()}</td>
              <td>
                <Ago ms={endedAtMs} />
              </td>
            </tr>
          )}
        </Table>
      )}
    </>
  );
}

/** With an `object`, it opens the dialog that silences it. */
export function AlertsView({ object }: { readonly object: string }) {
  const { problems, visitor } = useLive();
  return (
    <>
      <header class="head">
        <h1>Alerts</h1>
      </header>
      {problems === undefined ? <p class="faint">Asking the managers …</p> : <Problems of={problems} />}
      {problems?.length === 0 && <Empty>There is no problem now.</Empty>}
      <Silences offered={object} />
      {isAdmin(visitor) && <Channels />}
      <PastAlerts />
    </>
  );
}
