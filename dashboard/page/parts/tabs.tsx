import { hrefOf } from '../state/route.ts';

export function Tabs({
  base,
  current,
  parts,
}: {
  readonly base: readonly [string, string];
  readonly current: string;
  readonly parts: readonly (readonly [part: string, title: string])[];
}) {
  return (
    <nav class="tabs" aria-label="Parts">
      {parts.map(([part, title]) => (
        <a
          key={part}
          href={part === '' ? hrefOf(...base) : hrefOf(...base, part)}
          aria-current={part === current ? 'page' : undefined}
        >
          {title}
        </a>
      ))}
    </nav>
  );
}
