import type { BuildMessage } from '../../proto/messages.ts';
import {
  type BuildView,
  drawTransfer,
  hasEnded,
  progressMessages,
  type StepView,
  seconds,
  splitOutput,
  transferLines,
} from './image-progress.ts';
import { ellipsis } from './table.ts';

/** The number of output lines below each running step. */
const SHOWN_LINES = 6;
const MIN_COLUMNS = 30;
const MIN_ROWS = 5;

function endLine({ step }: StepView): readonly string[] {
  const mark = `#${step.number}`;
  switch (step.state) {
    case 'started':
      return [];
    case 'cached':
      return [`${mark} CACHED`];
    case 'done':
      return [`${mark} DONE ${seconds(step.endedAtMs - step.startedAtMs)}`];
    case 'failed':
      return [`${mark} ERROR`];
    case 'canceled':
      return [`${mark} CANCELED`];
  }
}

function outputLines(
  before: BuildView,
  message: BuildMessage,
  after: BuildView,
  nowMs: number,
): readonly string[] {
  if (message.output === undefined) return [];
  const { step: number, data } = message.output;
  const seenAtMs = after.steps.get(number)?.seenAtMs;
  if (seenAtMs === undefined) return [];
  const time = ((nowMs - seenAtMs) / 1_000).toFixed(3);
  const { lines } = splitOutput(before.steps.get(number)?.rest ?? '', data);
  return lines.map((line) => `#${number} ${time} ${line}`.trimEnd());
}

function stepLines(before: BuildView, message: BuildMessage, after: BuildView): readonly string[] {
  const { step } = message;
  const view = step === undefined ? undefined : after.steps.get(step.number);
  if (step === undefined || view === undefined) return [];
  const known = before.steps.get(step.number);
  if (known !== undefined && hasEnded(known.step)) return [];
  // When a step ends, also prints its last line of output if that line has no line ending.
  const { lines } =
    view.rest !== '' && hasEnded(step) ? splitOutput(view.rest, Buffer.from('\n')) : { lines: [] };
  return [...lines.map((line) => `#${step.number} ${line}`), ...endLine(view)];
}

export interface PlainLines {
  readonly lines: readonly string[];
  /** The number of the step in the last printed line. */
  readonly lastStep: number | undefined;
}

/**
 * Returns the lines of `--progress plain` for a message. When the output switches to another concurrent step, an empty
 * line and the name of that step come first.
 */
export function plainLines(
  before: BuildView,
  message: BuildMessage,
  after: BuildView,
  previousStep: number | undefined,
  nowMs: number,
): PlainLines {
  const number = message.output?.step ?? message.step?.number;
  const lines = [...outputLines(before, message, after, nowMs), ...stepLines(before, message, after)];
  const isNew = number !== undefined && !before.steps.has(number) && after.steps.has(number);
  const messages = [
    ...progressMessages(message.progress),
    ...transferLines('pull', before.transfer, after.transfer),
    ...message.warnings.map((warning) => `WARNING: ${warning}`),
  ];
  if (number === undefined || (lines.length === 0 && !isNew))
    return { lines: messages, lastStep: previousStep };
  const name = after.steps.get(number)?.step.name ?? '';
  const gap = previousStep === undefined ? [] : [''];
  const heading = isNew || previousStep !== number ? [...gap, `#${number} ${name}`] : [];
  return { lines: [...messages, ...heading, ...lines], lastStep: number };
}

function alignRight(left: string, right: string, width: number): string {
  const leftWidth = width - right.length - 1;
  return `${ellipsis(left, leftWidth).padEnd(leftWidth)} ${right}`;
}

function drawStep(view: StepView, width: number, nowMs: number): readonly string[] {
  const { step } = view;
  const words = { started: '', done: '', cached: 'CACHED ', failed: 'ERROR ', canceled: 'CANCELED ' };
  const durationMs = hasEnded(step) ? step.endedAtMs - step.startedAtMs : nowMs - view.seenAtMs;
  const line = alignRight(
    ` => ${words[step.state]}${step.name.replaceAll(/\s+/g, ' ')}`,
    seconds(durationMs),
    width,
  );
  if (hasEnded(step)) return [line];
  return [line, ...view.lines.slice(-SHOWN_LINES).map((text) => ellipsis(` => => # ${text}`, width))];
}

/**
 * Shortens the output to the terminal's rows: first drops finished steps, oldest first; then the output of steps; and
 * finally the oldest steps.
 */
function fitRows(
  steps: readonly StepView[],
  drawnSteps: readonly (readonly string[])[],
  rows: number,
): readonly string[] {
  let lineCount = drawnSteps.reduce((total, lines) => total + lines.length, 0);
  const withoutEnded = drawnSteps.map((lines, index) => {
    if (lineCount <= rows || !hasEnded(steps[index]?.step ?? { state: 'started' })) return lines;
    lineCount -= lines.length;
    return [];
  });
  const lines = lineCount <= rows ? withoutEnded.flat() : withoutEnded.flatMap((each) => each.slice(0, 1));
  return lines.slice(-rows);
}

/** Returns the lines for a terminal, redrawn in place: a summary, and each step with its last output. */
export function drawBuild(
  view: BuildView,
  screen: { readonly columns: number; readonly rows: number },
  nowMs: number,
  isFinished: boolean,
): readonly string[] {
  const width = Math.max(MIN_COLUMNS, screen.columns - 1);
  const rows = Math.max(MIN_ROWS, screen.rows - 2);
  const steps = [...view.steps.values()];
  const ended = steps.filter(({ step }) => hasEnded(step)).length;
  const total = Math.max(view.totalSteps, steps.length);
  const time = seconds(nowMs - view.startedAtMs);
  const summary = `[+] Building ${time} (${ended}/${total})${isFinished ? ' FINISHED' : ''}`;
  const isTransferring = [...view.transfer.values()].some(
    ({ phase }) => phase !== 'done' && phase !== 'present',
  );
  const transfer =
    isTransferring && !isFinished
      ? drawTransfer('pull', view.transfer, { columns: width, rows: MIN_ROWS })
      : [];
  const drawnSteps = steps.map((step) => drawStep(step, width, nowMs));
  return [ellipsis(summary, width), ...fitRows(steps, drawnSteps, rows - transfer.length - 1), ...transfer];
}
