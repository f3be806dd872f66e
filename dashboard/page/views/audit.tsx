import { useState } from 'preact/hooks';
import { printable } from '../../../lib/text/printable.ts';
import { outcomeText, summaryOf, wayText, whoText } from '../../../proto/audit-text.ts';
import type { AuditEntry, AuditQuery } from '../../../proto/generated/skep.js';
import { managerNowMs, useAnswer } from '../live/live.ts';
import { Empty, Refused } from '../parts/notices.tsx';
import { Table } from '../parts/tables.tsx';

const HOUR_MS = 3_600_000;
const PERIODS = [
  ['any time', 0],
  ['last hour', HOUR_MS],
  ['last 24 hours', 24 * HOUR_MS],
  ['last 7 days', 7 * 24 * HOUR_MS],
  ['last 30 days', 30 * 24 * HOUR_MS],
] as const;

/** Each search asks all nodes, so texts apply when the form is sent, and not with each key. */
function Filters({ onSearch }: { readonly onSearch: (query: AuditQuery) => void }) {
  const search = (form: HTMLFormElement | null) => {
    const data = new FormData(form ?? undefined);
    const text = (name: string) => String(data.get(name) ?? '').trim();
    const ageMs = Number(text('age'));
    onSearch({
      ...(ageMs > 0 && { sinceMs: managerNowMs() - ageMs }),
      ...(text('user') !== '' && { user: text('user') }),
      ...(text('object') !== '' && { object: text('object') }),
      ...(data.has('refused') && { refused: true }),
    });
  };
  return (
    <form
      class="head"
      onSubmit={(event) => {
        event.preventDefault();
        search(event.currentTarget);
      }}
    >
      <h1>Audit log</h1>
      <select name="age" aria-label="Period" onChange={(event) => search(event.currentTarget.form)}>
        {PERIODS.map(([title, ageMs]) => (
          <option key={title} value={ageMs}>
            {title}
          </option>
        ))}
      </select>
      <input name="user" type="search" aria-label="User" placeholder="User or token" autocomplete="off" />
      <input name="object" type="search" aria-label="Object" placeholder="service/web" autocomplete="off" />
      <label class="option">
        <input name="refused" type="checkbox" onChange={(event) => search(event.currentTarget.form)} /> Only
        refused
      </label>
      <button type="submit">Search</button>
    </form>
  );
}

/** Texts are escaped once more, because they come from other nodes. */
function EntryLine({ entry }: { readonly entry: AuditEntry }) {
  const time = new Date(entry.timeMs);
  return (
    <tr class="entry">
      <th scope="row">
        {time.toLocaleTimeString()} <small>{time.toLocaleDateString()}</small>
      </th>
      <td class="long">{printable(whoText(entry))}</td>
      <td class="long">
        {printable(entry.address || entry.node)} <small class="reason">{printable(wayText(entry))}</small>
      </td>
      <td class="long action">
        {printable(`${entry.verb} ${entry.object}`)}
        {entry.stack !== '' && <small class="reason">stack {printable(entry.stack)}</small>}
      </td>
      <td class={entry.outcome === 'allowed' ? 'long' : 'long loss'}>{printable(outcomeText(entry))}</td>
      <td class="long details">{printable(summaryOf(entry))}</td>
    </tr>
  );
}

const COLUMNS = [['Time'], ['User'], ['From'], ['Action'], ['Outcome'], ['Details']] as const;

/** Shows the log of all nodes, newest first, one page at a time. */
export function AuditView() {
  // `cursors` has the `before` of each page after the first, up to the one that is shown.
  const [{ query, cursors }, show] = useState<{ query: AuditQuery; cursors: readonly string[] }>({
    query: {},
    cursors: [],
  });
  const before = cursors.at(-1);
  const request = { ...query, ...(before === undefined ? {} : { before }) };
  const { answer, refusal } = useAnswer(
    (connection) => connection.call('readAudit', request),
    JSON.stringify(request),
    [query],
  );
  const next = answer?.next;
  return (
    <>
      <Filters onSearch={(wanted) => show({ query: wanted, cursors: [] })} />
      {refusal !== undefined && <Refused refusal={refusal} />}
      {answer === undefined && refusal === undefined && <p class="faint">Asking the nodes …</p>}
      {answer?.gaps.map(({ reason, message }) => (
        <p key={message} class={reason === 'trimmed' ? 'faint' : 'warning'}>
          {reason !== 'trimmed' && 'Entries may be missing: '}
          {printable(message)}
        </p>
      ))}
      {answer?.entries.length === 0 && <Empty command="skep audit">No entry was found.</Empty>}
      {answer !== undefined && answer.entries.length > 0 && (
        <Table label="Audit log" columns={COLUMNS} rows={answer.entries}>
          {(entry) => <EntryLine key={entry.id} entry={entry} />}
        </Table>
      )}
      <div class="bar">
        {before !== undefined && (
          <button type="button" onClick={() => show({ query, cursors: cursors.slice(0, -1) })}>
            Newer entries
          </button>
        )}
        {next !== undefined && (
          <button type="button" onClick={() => show({ query, cursors: [...cursors, next] })}>
            Older entries
          </button>
        )}
      </div>
    </>
  );
}
