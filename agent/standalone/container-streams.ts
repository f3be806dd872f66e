import type { Labels } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import type { AttachHeader, ExecHeader, StreamInput, StreamOutput } from '../../proto/messages.ts';
import type { ContainerStream } from '../containers/executor/executor.ts';
import { mergeEnv } from '../launch/request/container-request.ts';
import { requireRunning, startContainer } from './container-actions.ts';
import { containerOnNode } from './describe-container.ts';
import { type FoundContainer, findOnNode } from './find-container.ts';
import { type LocalContext, reportAction } from './local-context.ts';
import { requireTaskRunning, serviceTaskError } from './task-actions.ts';

const NO_DATA = new Uint8Array(0);
const OPEN: StreamOutput = { open: true, stream: '', data: NO_DATA, closed: false };

function closedMessage(exitCode: number | null): StreamOutput {
  const last = { open: false, stream: '', data: NO_DATA, closed: true };
  return exitCode === null ? last : { ...last, exitCode };
}

/** Sends the user's input to the program, as fast as the program reads it. */
async function passInput(
  inputs: AsyncIterator<StreamInput>,
  stream: ContainerStream,
  stdin: boolean,
): Promise<void> {
  for (let next = await inputs.next(); next.done !== true; next = await inputs.next()) {
    const { data, end, size } = next.value;
    if (size !== undefined) stream.resize(size);
    // Without `stdin`, send nothing: the program expects no input and may have ended already.
    if (stdin && data.length > 0) await stream.write(data);
    if (stdin && end) stream.endInput();
  }
  if (stdin) stream.endInput();
}

/** Connects a caller with a stream until the stream ends or the caller disconnects. */
async function* pumpStream(
  stream: ContainerStream,
  inputs: AsyncIterator<StreamInput>,
  { stdin, signal, log }: { readonly stdin: boolean; readonly signal: AbortSignal; readonly log: Log },
): AsyncGenerator<StreamOutput> {
  const close = () => stream.close();
  signal.addEventListener('abort', close, { once: true });
  if (signal.aborted) close();
  passInput(inputs, stream, stdin).catch((thrown: unknown) => {
    // The program accepts no more input, or the caller disconnected; continue with the output.
    log('debug', 'The input of a stream ended early.', { error: describeError(thrown) });
  });
  try {
    yield stream.pid === 0 ? OPEN : { ...OPEN, pid: stream.pid };
    for await (const { stream: name, data } of stream.output) {
      yield { open: false, stream: name, data, closed: false };
    }
    yield closedMessage(await stream.ended);
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}

async function headerOf<Kind extends 'attach' | 'exec'>(
  inputs: AsyncIterator<StreamInput>,
  kind: Kind,
): Promise<NonNullable<StreamInput[Kind]>> {
  const first = await inputs.next();
  const header = first.done === true ? undefined : first.value[kind];
  if (header !== undefined) return header;
  throw new SkepError('INVALID_ARGUMENT', `the first message of the stream must contain "${kind}"`);
}

function requireAlive(found: FoundContainer): void {
  if (found.kind === 'local') requireRunning(found.record);
  else requireTaskRunning(found.entry);
}

async function startToAttach(
  context: LocalContext,
  found: FoundContainer,
  header: AttachHeader,
): Promise<void> {
  if (found.kind === 'task') throw serviceTaskError(found.entry, 'started');
  const { stdin, output, size } = header;
  // The keeper holds back the output until the first stream attaches to read it.
  const streams = { holdOutput: output, stdinOnce: stdin, ...(size === undefined ? {} : { size }) };
  await startContainer(context, found.record, streams);
}

async function attachTo(
  context: LocalContext,
  found: FoundContainer,
  { stdin, output, start }: AttachHeader,
): Promise<ContainerStream | null> {
  try {
    return await context.executor.attach(found.id, { stdin, output });
  } catch (thrown) {
    // The container may have ended before the attach, without output.
    if (start && hasCode(thrown, 'NOT_FOUND')) return null;
    throw thrown;
  }
}

/** Attaches the caller to a container's standard streams. With `start`, also starts it, and loses no output. */
export async function* attachContainer(
  context: LocalContext,
  requests: AsyncIterable<StreamInput>,
  signal: AbortSignal,
): AsyncGenerator<StreamOutput> {
  const inputs = requests[Symbol.asyncIterator]();
  const header = await headerOf(inputs, 'attach');
  const found = findOnNode(context, header.reference);
  // Connecting only to resize the terminal does not count as an attach.
  if (found.kind === 'local' && (header.output || header.stdin))
    reportAction(context, found.record, 'attach');
  if (header.start) await startToAttach(context, found, header);
  else requireAlive(found);
  const stream = await attachTo(context, found, header);
  if (stream === null) {
    yield OPEN;
    yield closedMessage(found.kind === 'local' ? found.record.stored.exitCode : null);
    return;
  }
  if (header.size !== undefined) stream.resize(header.size);
  yield* pumpStream(stream, inputs, { stdin: header.stdin, signal, log: context.log });
}

/** Starts a program. `onStart` is called first, so that the attempt is reported even if the program does not exist. */
async function startProgram(
  context: LocalContext,
  found: FoundContainer,
  header: ExecHeader,
  onStart: () => void,
): Promise<ContainerStream> {
  requireAlive(found);
  const { processSettings, state } = containerOnNode(context, header.reference);
  if (state === 'paused') {
    throw new SkepError('FAILED_PRECONDITION', `container ${found.name} is paused`, {
      help: `resume it with skep unpause ${found.name}`,
    });
  }
  const { argv, env, tty, stdin, privileged, size } = header;
  if (argv.length === 0) throw new SkepError('INVALID_ARGUMENT', 'missing command to run in the container');
  onStart();
  return context.executor.execStream(found.id, argv, {
    env: mergeEnv(processSettings.env, tty ? ['TERM=xterm'] : [], env),
    workdir: header.workdir === '' ? processSettings.workdir : header.workdir,
    user: header.user === '' ? processSettings.user : header.user,
    tty,
    stdin,
    privileged,
    ...(size === undefined ? {} : { size }),
  });
}

export async function* execInContainer(
  context: LocalContext,
  requests: AsyncIterable<StreamInput>,
  signal: AbortSignal,
): AsyncGenerator<StreamOutput> {
  const inputs = requests[Symbol.asyncIterator]();
  const header = await headerOf(inputs, 'exec');
  const found = findOnNode(context, header.reference);
  const report = (action: string, attributes: Labels = {}) => {
    const execID = header.id === undefined ? {} : { execID: header.id };
    if (found.kind === 'local') reportAction(context, found.record, action, { ...execID, ...attributes });
  };
  const program = header.detach ? { ...header, tty: false, stdin: false } : header;
  const stream = await startProgram(context, found, program, () => {
    for (const action of ['exec_create', 'exec_start']) report(`${action}: ${header.argv.join(' ')}`);
  });
  if (header.detach) {
    stream.close();
    yield OPEN;
    yield closedMessage(null);
    return;
  }
  for await (const output of pumpStream(stream, inputs, { stdin: header.stdin, signal, log: context.log })) {
    if (output.exitCode !== undefined) report('exec_die', { exitCode: String(output.exitCode) });
    yield output;
  }
}
