/** `fine`: no problem. `worse`: Skep works, but some features do not. `fails`: a main part of Skep does not work. */
export type FindingState = 'fine' | 'worse' | 'fails';

export interface Finding {
  /** The checked part of the machine: `disk`. */
  readonly subject: string;
  readonly state: FindingState;
  /** What was found, and its consequence. */
  readonly text: string;
  /** The command or step that fixes the problem; empty if there is none. */
  readonly remedy: string;
}

/** Returns a finding without a problem. */
export function okFinding(subject: string, text: string): Finding {
  return { subject, state: 'fine', text, remedy: '' };
}

/** Returns a finding for a problem with some features. */
export function warningFinding(subject: string, text: string, remedy = ''): Finding {
  return { subject, state: 'worse', text, remedy };
}

/** Returns a finding for a problem that stops Skep or a main part of it. */
export function errorFinding(subject: string, text: string, remedy: string): Finding {
  return { subject, state: 'fails', text, remedy };
}
