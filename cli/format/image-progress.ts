import { phaseWord, type Transfer } from '../../docker-api/images/progress-json.ts';
import type { ImageProgress, LayerPhase } from '../../lib/domain/image.ts';
import { shortId } from '../../lib/identifiers.ts';
import { formatByteSize } from '../../lib/text/units.ts';
import type { BuildMessage, BuildStep } from '../../proto/messages.ts';
import { ellipsis } from './table.ts';

/** The last progress of each layer of a transfer, in the order of first appearance. */
type TransferState = ReadonlyMap<string, ImageProgress>;

export const NO_TRANSFER: TransferState = new Map();

const BAR_WIDTH = 50;
/** Narrower bars are not drawn. */
const MIN_BAR_WIDTH = 10;
const MIN_COLUMNS = 20;

/** Phases without a log line, because the next one implies them. */
const UNLOGGED: readonly LayerPhase[] = ['waiting', 'checking'];
const ENDED: readonly LayerPhase[] = ['done', 'present'];

/** Returns the state with the latest progress of each layer. Updates that name no layer are ignored. */
export function applyProgress(state: TransferState, updates: readonly ImageProgress[]): TransferState {
  const next = new Map(state);
  for (const progress of updates) {
    if (progress.layer !== '') next.set(progress.layer, progress);
  }
  return next;
}

/** Returns the messages for the user: `a1b2c3d4e5f6: trying again in 2 s, …`. */
export function progressMessages(updates: readonly ImageProgress[]): readonly string[] {
  return updates
    .filter(({ message }) => message !== '')
    .map(({ layer, message }) => (layer === '' ? message : `${shortId(layer)}: ${message}`));
}

/** Returns a bar such as `[=====>    ] `; empty when `maxWidth` is too small or the total is unknown. */
export function progressBar(currentBytes: number, totalBytes: number, maxWidth: number): string {
  const width = Math.min(BAR_WIDTH, maxWidth - '[>] '.length);
  if (totalBytes <= 0 || width < MIN_BAR_WIDTH) return '';
  const filled = Math.round(Math.min(1, currentBytes / totalBytes) * width);
  return `[${`${'='.repeat(filled)}>`.padEnd(width + 1)}] `;
}

/** Returns `12.3MB/45MB`, or only the current size when the total is unknown. */
export function formatByteProgress(currentBytes: number, totalBytes: number): string {
  const current = formatByteSize(currentBytes);
  return totalBytes > 0 ? `${current}/${formatByteSize(totalBytes)}` : current;
}

function layerLine(transfer: Transfer, progress: ImageProgress, columns: number): string {
  const words = `${shortId(progress.layer)}: ${phaseWord(transfer, progress.phase)}`;
  const isTransferring = ['downloading', 'unpacking', 'pushing'].includes(progress.phase);
  if (!isTransferring || (progress.currentBytes === 0 && progress.totalBytes === 0)) return words;
  const sizes = formatByteProgress(progress.currentBytes, progress.totalBytes);
  const bar = progressBar(
    progress.currentBytes,
    progress.totalBytes,
    columns - words.length - sizes.length - 1,
  );
  return `${words} ${bar}${sizes}`;
}

/**
 * Returns one line per layer. With more layers than rows, finished layers are only counted, because lines that have
 * scrolled away cannot be redrawn.
 */
export function drawTransfer(
  transfer: Transfer,
  state: TransferState,
  screen: { readonly columns: number; readonly rows: number },
): readonly string[] {
  const width = Math.max(MIN_COLUMNS, screen.columns - 1);
  const maxRows = Math.max(1, screen.rows - 2);
  const all = [...state.values()];
  const unfinished = all.filter(({ phase }) => !ENDED.includes(phase));
  const isLong = all.length > maxRows;
  const shown = isLong ? unfinished.slice(0, maxRows) : all;
  const summary = isLong ? [`${all.length - unfinished.length} of ${all.length} layers are ready`] : [];
  return [...summary, ...shown.map((progress) => layerLine(transfer, progress, width))].map((line) =>
    ellipsis(line, width),
  );
}

/** Returns the log lines: each phase of each layer once. */
export function transferLines(
  transfer: Transfer,
  before: TransferState,
  after: TransferState,
): readonly string[] {
  return [...after.values()].flatMap(({ layer, phase }) => {
    const isNewPhase = before.get(layer)?.phase !== phase && !UNLOGGED.includes(phase);
    return isNewPhase ? [`${shortId(layer)}: ${phaseWord(transfer, phase)}`] : [];
  });
}

/** The number of lines kept per step, for display and errors. */
const KEPT_LINES = 20;
/** Longer lines are truncated. */
const MAX_LINE_LENGTH = 4_096;

/** Colours and cursor movements (ECMA-48). */
const ESCAPE_SEQUENCE = new RegExp(`${String.fromCharCode(0x1b)}(?:\\[[0-9;?]*[ -/]*[@-~]|[@-Z\\\\-_])`, 'g');

export interface StepView {
  readonly step: BuildStep;
  /** The time at which the client first saw the step. */
  readonly seenAtMs: number;
  /** The last complete lines of output. */
  readonly lines: readonly string[];
  /** Output after the last line end. */
  readonly rest: string;
}

export interface BuildView {
  readonly startedAtMs: number;
  readonly totalSteps: number;
  /** In the order in which they started. */
  readonly steps: ReadonlyMap<number, StepView>;
  readonly transfer: TransferState;
  readonly warnings: readonly string[];
}

export function newBuild(nowMs: number): BuildView {
  return { startedAtMs: nowMs, totalSteps: 0, steps: new Map(), transfer: NO_TRANSFER, warnings: [] };
}

export function hasEnded({ state }: Pick<BuildStep, 'state'>): boolean {
  return state !== 'started';
}

/** Returns the visible text of a line after carriage returns, without control characters. */
function plainText(line: string): string {
  const parts = line.split('\r').filter((part) => part !== '');
  const last = (parts.at(-1) ?? '').replaceAll('\t', '    ');
  const shown = last.replaceAll(ESCAPE_SEQUENCE, '').replaceAll(/\p{Cc}/gu, '');
  return shown.slice(0, MAX_LINE_LENGTH);
}

export function splitOutput(
  rest: string,
  data: Uint8Array,
): { readonly lines: readonly string[]; readonly rest: string } {
  const parts = `${rest}${Buffer.from(data).toString('utf8')}`.split('\n');
  const last = parts.pop() ?? '';
  return { lines: parts.map(plainText), rest: last.slice(-MAX_LINE_LENGTH) };
}

function withStep(view: BuildView, step: BuildStep, nowMs: number): BuildView {
  const known = view.steps.get(step.number);
  const next: StepView =
    known === undefined ? { step, seenAtMs: nowMs, lines: [], rest: '' } : { ...known, step };
  return { ...view, steps: new Map(view.steps).set(step.number, next) };
}

function withOutput(view: BuildView, output: NonNullable<BuildMessage['output']>): BuildView {
  const known = view.steps.get(output.step);
  if (known === undefined) return view;
  const { lines, rest } = splitOutput(known.rest, output.data);
  const next = { ...known, lines: [...known.lines, ...lines].slice(-KEPT_LINES), rest };
  return { ...view, steps: new Map(view.steps).set(output.step, next) };
}

export function applyMessage(view: BuildView, message: BuildMessage, nowMs: number): BuildView {
  let next: BuildView = {
    ...view,
    totalSteps: Math.max(view.totalSteps, message.totalSteps),
    warnings: [...view.warnings, ...message.warnings],
    transfer: message.progress.length === 0 ? view.transfer : applyProgress(view.transfer, message.progress),
  };
  if (message.step !== undefined) next = withStep(next, message.step, nowMs);
  if (message.output !== undefined) next = withOutput(next, message.output);
  return next;
}

export function failureOf(
  view: BuildView,
): { readonly name: string; readonly lines: readonly string[] } | undefined {
  const failed = [...view.steps.values()].find(({ step }) => step.state === 'failed');
  if (failed === undefined) return undefined;
  const last = plainText(failed.rest);
  return { name: failed.step.name, lines: last === '' ? failed.lines : [...failed.lines, last] };
}

/** Formats seconds with one decimal: `1.2s`. */
export function seconds(durationMs: number): string {
  return `${(Math.max(0, durationMs) / 1_000).toFixed(1)}s`;
}
