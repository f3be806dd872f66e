import { useEffect, useRef } from 'preact/hooks';
import type { Finding } from '../../../stack/text/findings.ts';

/** A text with more lines than the size limit has room for is refused anyway. */
const MAX_NUMBERED_LINES = 5_000;
const MAX_QUOTED_LENGTH = 200;
const LINES_ABOVE_MISTAKE = 4;

interface CodeFieldProps {
  readonly label: string;
  readonly rows: number;
  readonly placeholder: string;
  readonly value: string;
  readonly findings: readonly Finding[];
  readonly onText: (text: string) => void;
}

/** A text area with line numbers. It marks the lines of findings, and moves the cursor to the first error. */
export function CodeField({ label, rows, placeholder, value, findings, onText }: CodeFieldProps) {
  const [area, gutter] = [useRef<HTMLTextAreaElement>(null), useRef<HTMLDivElement>(null)];
  const lines = value.split('\n', MAX_NUMBERED_LINES);
  const errors = findings.filter(({ severity }) => severity === 'error');
  const marks = new Map(
    [...findings, ...errors].map(({ place, severity }) => [place.line, `has-${severity}`]),
  );
  const goTo = ({ place: { line, column } }: Finding) => {
    if (area.current === null) return;
    const offset = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, column - 1);
    area.current.focus();
    area.current.setSelectionRange(offset, offset);
    area.current.scrollTop =
      (line - 1 - LINES_ABOVE_MISTAKE) * Number.parseFloat(getComputedStyle(area.current).lineHeight);
  };
  useEffect(() => errors[0] && goTo(errors[0]), [errors[0]]);
  return (
    <>
      <div class="code">
        <div class="gutter" ref={gutter} aria-hidden="true">
          {lines.map((_, index) => (
            <div key={index} class={marks.get(index + 1)}>
              {index + 1}
            </div>
          ))}
        </div>
        <textarea
          ref={area}
          aria-label={label}
          aria-invalid={errors.length > 0}
          {...{ rows, placeholder, value }}
          wrap="off"
          spellcheck={false}
          autocomplete="off"
          autocapitalize="off"
          onInput={(event) => onText(event.currentTarget.value)}
          onScroll={(event) => gutter.current?.scrollTo(0, event.currentTarget.scrollTop)}
        />
      </div>
      {findings.map((finding, index) => (
        <div
          key={index}
          class={finding.severity === 'error' ? 'refused finding' : 'warning finding'}
          role="alert"
        >
          <button type="button" class="quiet" onClick={() => goTo(finding)}>
            Line {finding.place.line}
          </button>{' '}
          <strong>{finding.message}</strong>
          <code>{lines[finding.place.line - 1]?.trim().slice(0, MAX_QUOTED_LENGTH)}</code>
          <p>{finding.help}</p>
        </div>
      ))}
    </>
  );
}
