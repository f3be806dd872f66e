import type { ImageProgress, LayerPhase } from '../../lib/domain/image.ts';
import { shortId } from '../../lib/identifiers.ts';
import type { BuildMessage } from '../../proto/messages.ts';

const PHASES_WITH_BYTE_COUNTS: readonly ImageProgress['phase'][] = ['downloading', 'unpacking', 'pushing'];

export function progressJson(
  transfer: Transfer,
  { layer, phase, currentBytes, totalBytes, message }: ImageProgress,
) {
  const named = layer === '' ? {} : { id: shortId(layer) };
  if (message !== '') return { status: message, ...named };
  const isCounted = PHASES_WITH_BYTE_COUNTS.includes(phase) && totalBytes > 0;
  const progressDetail = isCounted ? { current: currentBytes, total: totalBytes } : {};
  return { status: phaseWord(transfer, phase), progressDetail, ...named };
}

export type Transfer = 'pull' | 'push';

const PULL_WORDS: Readonly<Record<LayerPhase, string>> = {
  waiting: 'Waiting',
  downloading: 'Downloading',
  checking: 'Verifying Checksum',
  unpacking: 'Extracting',
  pushing: 'Pushing',
  done: 'Pull complete',
  present: 'Already exists',
};
const PUSH_WORDS: Readonly<Record<LayerPhase, string>> = {
  ...PULL_WORDS,
  checking: 'Preparing',
  done: 'Pushed',
  present: 'Layer already exists',
};
export function phaseWord(transfer: Transfer, phase: LayerPhase): string {
  return (transfer === 'pull' ? PULL_WORDS : PUSH_WORDS)[phase];
}

const SHORT_ID = /^sha256:([0-9a-f]{12}).*$/;
/** `[build 2/5] `: the step's number in its stage, which the classic builder does not show. */
const STEP_PREFIX = /^\[(?:.* )?(\d+)\/(\d+)\] /;

/** Converts the progress of a build to the output of Docker's classic builder. */
type BuildLines = (message: BuildMessage) => readonly unknown[];

function streamLine(stream: string) {
  return { stream };
}

/** Formats `Step 2/5`. The total is the known number of steps, or at least enough to finish the current stage. */
function stepLine({ number, name }: NonNullable<BuildMessage['step']>, totalSteps: number) {
  const [, place = '1', last = '1'] = STEP_PREFIX.exec(name) ?? [];
  const total = Math.max(totalSteps, number + Number(last) - Number(place));
  return streamLine(`Step ${number}/${total} : ${name.replace(STEP_PREFIX, '')}\n`);
}

/** The classic builder prints errors in red. */
const RED = '\u001b[91m';
const PLAIN = '\u001b[0m';

function resultLines(
  { imageId }: NonNullable<BuildMessage['result']>,
  references: readonly string[],
): readonly unknown[] {
  return [
    { aux: { ID: imageId } },
    streamLine(`Successfully built ${imageId.replace(SHORT_ID, '$1')}\n`),
    ...references.map((name) => streamLine(`Successfully tagged ${name}\n`)),
  ];
}

/**
 * Returns the converter for one build. When steps run concurrently, it prints the step's number before the step's
 * output. `references` are the requested image names.
 */
export function createBuildLines(references: readonly string[]): BuildLines {
  const decoders = new Map<string, InstanceType<typeof TextDecoder>>();
  let currentStep = 0;
  const outputText = ({ step, stream, data }: NonNullable<BuildMessage['output']>): string => {
    // A character may be split between two pieces.
    const decoder = decoders.get(`${step} ${stream}`) ?? new TextDecoder();
    decoders.set(`${step} ${stream}`, decoder);
    const text = decoder.decode(data, { stream: true });
    return stream === 'stderr' && text !== '' ? `${RED}${text}${PLAIN}` : text;
  };
  return ({ totalSteps, step, output, progress, warnings, result }) => {
    const lines: unknown[] = warnings.map((warning) => streamLine(`[Warning] ${warning}\n`));
    if (step?.state === 'started') {
      currentStep = step.number;
      lines.push(stepLine(step, totalSteps));
    }
    if (step?.state === 'cached') lines.push(streamLine(' ---> Using cache\n'));
    if (step?.imageId !== undefined)
      lines.push(streamLine(` ---> ${step.imageId.replace(SHORT_ID, '$1')}\n`));
    lines.push(...progress.map((item) => progressJson('pull', item)));
    if (output !== undefined) {
      if (output.step !== currentStep) lines.push(streamLine(` ---> Step ${output.step}\n`));
      currentStep = output.step;
      lines.push(streamLine(outputText(output)));
    }
    return result === undefined ? lines : [...lines, ...resultLines(result, references)];
  };
}
