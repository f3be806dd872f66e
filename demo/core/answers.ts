/** The data in a response of hello-web. */
export interface Answer {
  readonly task: string;
  readonly node: string;
  readonly client: string;
  readonly version: string;
}

/** Parses `task=… node=… client=… version=…`; undefined for other texts. */
export function parseAnswer(text: string): Answer | undefined {
  const fields = new Map(
    text
      .trim()
      .split(' ')
      .map((part) => {
        const equals = part.indexOf('=');
        return [part.slice(0, equals), part.slice(equals + 1)] as const;
      }),
  );
  const task = fields.get('task');
  const node = fields.get('node');
  const client = fields.get('client');
  const version = fields.get('version');
  if (task === undefined || node === undefined || client === undefined || version === undefined)
    return undefined;
  return { task, node, client, version };
}

export interface LoadSummary {
  readonly requests: number;
  readonly failures: number;
  /** The number of failures by reason. */
  readonly reasons: Readonly<Record<string, number>>;
  /** The number of responses by task, node, client address and version. */
  readonly tasks: Readonly<Record<string, number>>;
  readonly nodes: Readonly<Record<string, number>>;
  readonly clients: Readonly<Record<string, number>>;
  readonly versions: Readonly<Record<string, number>>;
  readonly medianMs: number;
  readonly slowestMs: number;
}

export type RequestResult =
  | { readonly kind: 'answered'; readonly answer: Answer; readonly durationMs: number }
  | { readonly kind: 'failed'; readonly reason: string };

function countBy(values: readonly string[]): Readonly<Record<string, number>> {
  const counts = new Map<string, number>();
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
  return Object.fromEntries(counts);
}

export function summarize(results: readonly RequestResult[]): LoadSummary {
  const answers = results.flatMap((result) => (result.kind === 'answered' ? [result.answer] : []));
  const reasons = results.flatMap((result) => (result.kind === 'failed' ? [result.reason] : []));
  const durations = results
    .flatMap((result) => (result.kind === 'answered' ? [result.durationMs] : []))
    .sort((left, right) => left - right);
  return {
    requests: results.length,
    failures: reasons.length,
    reasons: countBy(reasons),
    tasks: countBy(answers.map(({ task }) => task)),
    nodes: countBy(answers.map(({ node }) => node)),
    clients: countBy(answers.map(({ client }) => client)),
    versions: countBy(answers.map(({ version }) => version)),
    medianMs: durations[Math.floor(durations.length / 2)] ?? 0,
    slowestMs: durations.at(-1) ?? 0,
  };
}
