import { formatPosition, type Position } from './position.ts';

/** A warning or error about a stack file. */
export interface Finding {
  /** An error prevents the use of the file. */
  readonly severity: 'error' | 'warning';
  readonly place: Position;
  /** One line with the subject and the problem. */
  readonly message: string;
  /** A hint or suggestion; may be empty. */
  readonly help: string;
}

/** Formats `stack.yml:12:7: services.web: … (…)`. */
export function formatFinding({ place, message, help }: Finding): string {
  return `${formatPosition(place)}: ${message}${help === '' ? '' : ` (${help})`}`;
}

/** The maximum number of findings. A file with more errors is probably not a stack file. */
export const MAX_FINDINGS = 100;

/** Collects findings, so that users see all of them at once. */
export interface Findings {
  error(place: Position, message: string, help?: string): void;
  warn(place: Position, message: string, help?: string): void;
  errorCount(): number;
  /** Returns the findings sorted by position, with the files in the order of their first findings. */
  list(): readonly Finding[];
}

function inOrder(findings: readonly Finding[]): readonly Finding[] {
  const files = findings.map(({ place }) => place.file);
  return findings.toSorted(
    ({ place: left }, { place: right }) =>
      files.indexOf(left.file) - files.indexOf(right.file) ||
      left.line - right.line ||
      left.column - right.column,
  );
}

/** Identical findings are dropped, because a YAML alias makes the same text be checked several times. */
export function createFindings(): Findings {
  const found = new Map<string, Finding>();
  let errors = 0;
  const add = (severity: Finding['severity'], place: Position, message: string, help: string): void => {
    const finding = { severity, place, message, help };
    const key = formatFinding(finding);
    if (found.has(key)) return;
    if (severity === 'error') errors++;
    if (found.size < MAX_FINDINGS || (severity === 'error' && errors === 1)) found.set(key, finding);
  };
  return {
    error: (place, message, help = '') => add('error', place, message, help),
    warn: (place, message, help = '') => add('warning', place, message, help),
    errorCount: () => errors,
    list: () => inOrder([...found.values()]),
  };
}
