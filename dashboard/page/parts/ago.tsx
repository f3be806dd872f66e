import { useEffect, useState } from 'preact/hooks';
import { formatAge, formatAgo } from '../../../lib/text/units.ts';
import { managerNowMs } from '../live/live.ts';

const TICK_MS = 1_000;

/** Shows how long ago something was, with the exact time as a tooltip. */
export function Ago({
  ms,
  isAge = false,
}: {
  readonly ms: number;
  /** Shows `2 minutes`, without `ago`. */
  readonly isAge?: boolean;
}) {
  const textNow = () => {
    if (!isAge) return formatAgo(ms, managerNowMs());
    const age = formatAge(Math.max(0, managerNowMs() - ms));
    return age.charAt(0).toLowerCase() + age.slice(1);
  };
  // The state is never read. Setting it re-renders the component whenever the text changes.
  const [, setText] = useState('');
  useEffect(() => {
    const timer = setInterval(() => setText(textNow()), TICK_MS);
    return () => clearInterval(timer);
  }, [ms]);
  if (ms === 0) return <span class="faint">unknown</span>;
  const moment = new Date(ms);
  return (
    <time dateTime={moment.toISOString()} title={moment.toLocaleString(undefined, { timeZoneName: 'short' })}>
      {textNow()}
    </time>
  );
}
