import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { sortedRows } from '../state/cluster.ts';
import { hrefOf } from '../state/route.ts';

/** A list of names and values. Entries without a value are omitted. */
export function Facts({ of }: { readonly of: readonly (readonly [string, ComponentChildren])[] }) {
  return (
    <dl class="facts">
      {of
        .filter(([, value]) => value !== undefined && value !== '' && value !== false)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

/** Several short texts in one cell, each on its own line. */
export function Lines({ of }: { readonly of: readonly string[] }) {
  return (
    <>
      {of.map((text) => (
        <div key={text}>{text}</div>
      ))}
    </>
  );
}

export function ServiceLinks({ of: services }: { readonly of: readonly { readonly name: string }[] }) {
  return (
    <>
      {services.map(({ name }, index) => (
        <span key={name}>
          {index > 0 && ', '}
          <a href={hrefOf('services', name)}>{name}</a>
        </span>
      ))}
    </>
  );
}

/** The button that opens a dialog about one row. Screen readers announce `verb` together with `of`. */
export function RowAction({
  verb,
  of,
  onClick,
}: {
  readonly verb: string;
  readonly of: string;
  readonly onClick: () => void;
}) {
  return (
    <button type="button" class="quiet" aria-label={`${verb} ${of}`} onClick={onClick}>
      {verb} …
    </button>
  );
}

/** Returns the column titles as CSS variables. On small screens, the style sheet shows them before each cell. */
function headsForCells(titles: readonly string[]): Readonly<Record<string, string>> {
  return Object.fromEntries(titles.map((title, index) => [`--head-${index + 1}`, JSON.stringify(title)]));
}

export type Column<Row> = readonly [title: string, by?: (row: Row) => string | number | undefined];

/** A sortable table. On small screens each row takes several lines. */
export function Table<Row>({
  label,
  columns,
  rows,
  children: draw,
}: {
  readonly label: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly children: (row: Row) => ComponentChildren;
}) {
  const [order, setOrder] = useState<{ readonly title: string; readonly isDescending: boolean }>();
  const by = columns.find(([title]) => title === order?.title)?.[1];
  const shown = by === undefined ? rows : sortedRows(rows, by, order?.isDescending === true);
  return (
    <div class="scrolls">
      <table aria-label={label} style={headsForCells(columns.map(([title]) => title))}>
        <thead>
          <tr>
            {columns.map(([title, key]) => {
              const direction =
                order?.title !== title ? undefined : order.isDescending ? 'descending' : 'ascending';
              return (
                <th key={title} scope="col" aria-sort={direction}>
                  {key === undefined ? (
                    title
                  ) : (
                    <button
                      type="button"
                      onClick={() => setOrder({ title, isDescending: direction === 'ascending' })}
                    >
                      {title}
                    </button>
                  )}
                </th>
              );
            })}
          </tr>
        </thead>
        <tbody>{shown.map(draw)}</tbody>
      </table>
    </div>
  );
}
