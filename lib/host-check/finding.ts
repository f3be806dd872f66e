/** With `worse`, Skep works, but some of its features do not. `fails` means that a main part does not work. */
export type FindingState = 'fine' | 'worse' | 'fails';

export interface Finding {
  /** The checked part of the machine: `disk`. */
  readonly subject: string;
  readonly state: FindingState;
  /** The state and its consequence. */
  readonly text: string;
  /** The command or step that fixes it; empty when there is none. */
  readonly remedy: string;
}

/** Returns a finding without a problem. */
export function fine(subject: string, text: string): Finding {
  return { subject, state: 'fine', text, remedy: '' };
}

/** Returns a finding for a problem with some features. */
export function worse(subject: string, text: string, remedy = ''): Finding {
  return { subject, state: 'worse', text, remedy };
}

/** Returns a finding for a problem that stops Skep or a main part of it. */
export function fails(subject: string, text: string, remedy: string): Finding {
  return { subject, state: 'fails', text, remedy };
}
