import { parseDetachKeys } from '../../../lib/containers/detach-keys.ts';
import { failedPrecondition, hasCode, ignoreNotFound, SkepError } from '../../../lib/errors.ts';
import type { LocalContainerMessage } from '../../../proto/messages.ts';
import { type Context, NO_TIMEOUT } from '../../context.ts';
import { booleanFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { forEachReference } from '../each.ts';
import { addDefaultOnOption } from '../options.ts';
import { createContainer, readContainerSpec } from './create.ts';
import { programFailureExitCode, runFailureExitCode, signalExitCode } from './exit-codes.ts';
import { addContainerOptions } from './run-options.ts';
import { checkInputDevice, runStream, type StreamEnd, type StreamRequest } from './stream-session.ts';

const STREAMS = ['stdin', 'stdout', 'stderr'] as const;
type Stream = (typeof STREAMS)[number];

/** Returns the streams to attach: those of `--attach`, or else output and, if interactive, input. */
function attachedStreams(flags: Flags): readonly Stream[] {
  const isInteractive = flags.interactive === true;
  const named = listFlag(flags, 'attach').map((word) => {
    const stream = STREAMS.find((known) => known === word.toLowerCase());
    if (stream === undefined) {
      throw new UsageError(`invalid value "${word}" for --attach`, 'use stdin, stdout or stderr');
    }
    return stream;
  });
  if (named.length === 0) return isInteractive ? STREAMS : ['stdout', 'stderr'];
  // Without --interactive, the container does not read input.
  return named.filter((stream) => stream !== 'stdin' || isInteractive);
}

/** Waits until a container is removed and its name is free. */
async function awaitRemoval(context: Context, id: string): Promise<void> {
  const request = { reference: id, condition: 'removed' };
  await context.containers().wait(request, NO_TIMEOUT).catch(ignoreNotFound);
}

async function runAttached(context: Context, id: string, flags: Flags, autoRemove: boolean): Promise<void> {
  const streams = attachedStreams(flags);
  const end = await attachTo(context, {
    reference: id,
    start: true,
    tty: flags.tty === true,
    stdin: streams.includes('stdin'),
    stdout: streams.includes('stdout'),
    stderr: streams.includes('stderr'),
    detachKeys: parseDetachKeys(textFlag(flags, 'detachKeys')),
    forwardsSignals: booleanFlag(flags, 'sigProxy') !== false,
  });
  await finishAttached(context, id, end);
  if (autoRemove && (end.kind === 'exited' || end.kind === 'closed')) await awaitRemoval(context, id);
}

async function run(context: Context, image: string, args: readonly string[], flags: Flags): Promise<void> {
  const isDetached = flags.detach === true;
  if (isDetached && listFlag(flags, 'attach').length > 0) {
    throw new UsageError('conflicting options: cannot specify both --attach and --detach');
  }
  // Rejects invalid detach keys before the container is created.
  parseDetachKeys(textFlag(flags, 'detachKeys'));
  const isReading = !isDetached && attachedStreams(flags).includes('stdin');
  checkInputDevice(context.terminal, isReading, flags.tty === true);
  const spec = await readContainerSpec(context, image, args, flags);
  const id = await createContainer(context, spec, flags);
  try {
    if (!isDetached) return await runAttached(context, id, flags, spec.autoRemove);
    await context.containers().start({ reference: id }, NO_TIMEOUT);
    context.terminal.writeOut(`${id}\n`);
  } catch (thrown) {
    // With `--rm`, removes a container that failed to start. The daemon removes a container that has run.
    if (spec.autoRemove && hasCode(thrown, 'FAILED_PRECONDITION')) {
      const request = { reference: id, force: true, volumes: true };
      // The daemon may have removed the container already.
      await context
        .containers()
        .remove(request)
        .catch(() => undefined);
    }
    throw thrown;
  }
}

export function addRun(parent: SkepCommand, context: Context): void {
  const command = parent.command('run').description('Create and run a new container from an image');
  command
    .argument('<image>')
    .argument('[command...]', 'command of the container and its arguments')
    .option('-d, --detach', 'Run the container in the background and print its ID');
  addAttachOptions(command);
  addContainerOptions(command);
  command.endFlagsAtOperand().failWith(runFailureExitCode);
  command.action((image: string, args: string[], flags: Flags) => run(context, image, args, flags));
}

function checkRunning({ name, state }: LocalContainerMessage): void {
  if (state === 'running') return;
  if (state === 'paused' || state === 'restarting') {
    const help = state === 'paused' ? `skep unpause ${name}` : 'try again in a moment';
    throw failedPrecondition(`cannot attach to ${name}: the container is ${state}`, {
      help,
    });
  }
  throw failedPrecondition(`cannot attach to a stopped container: ${name}`, {
    help: `skep start --attach ${name}`,
  });
}

export function addAttach(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('attach')
    .description('Attach local standard input, output, and error streams to a running container');
  command.argument('<container>').option('--no-stdin', 'Do not attach standard input');
  addAttachOptions(command);
  // Commander turns `--no-stdin` into `stdin: false`.
  command.action((reference: string, flags: Flags) =>
    attachContainer(context, reference, flags, {
      start: false,
      wantsInput: booleanFlag(flags, 'stdin') !== false,
      check: checkRunning,
    }),
  );
}

async function start(context: Context, references: readonly string[], flags: Flags): Promise<void> {
  if (flags.attach === true || flags.interactive === true) {
    const [reference = '', ...others] = references;
    if (others.length > 0) throw new UsageError('you cannot start and attach multiple containers at once');
    // In Docker, -i attaches the output too.
    return attachContainer(context, reference, flags, {
      start: true,
      wantsInput: flags.interactive === true,
    });
  }
  await forEachReference(context, references, async (reference) => {
    await context.containers().start({ reference }, NO_TIMEOUT);
    context.terminal.writeOut(`${reference}\n`);
  });
}

export function addStart(parent: SkepCommand, context: Context): void {
  const command = parent.command('start').description('Start stopped containers');
  command
    .argument('<container...>')
    .option('-a, --attach', 'Attach to the output, forward signals and return the exit code')
    .option('-i, --interactive', 'Attach to standard input');
  addAttachOptions(command);
  command.failWith(programFailureExitCode);
  command.action((references: string[], flags: Flags) => start(context, references, flags));
}

const SIGNAL_TIMEOUT_MS = 15_000;

function addAttachOptions(command: SkepCommand): void {
  command.option('--detach-keys <keys>', 'Key sequence for detaching (default ctrl-p,ctrl-q)');
  const help = 'Proxy received signals to the process (=false to disable; never with a terminal)';
  addDefaultOnOption(command, '--sig-proxy', help);
}

interface AttachRequest {
  readonly reference: string;
  readonly start: boolean;
  readonly tty: boolean;
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly detachKeys: readonly number[];
  /** Forwards signals to the container. Ignored with a TTY, where Ctrl-C is sent as input. */
  readonly forwardsSignals: boolean;
}

/** Sends a signal to the container. Prints an error on failure, unless the container has already exited. */
async function forwardSignal(context: Context, reference: string, name: NodeJS.Signals): Promise<void> {
  const request = { reference, signal: name.replace(/^SIG/, '') };
  await context
    .containers()
    .kill(request, { timeoutMs: SIGNAL_TIMEOUT_MS })
    .catch((thrown: unknown) => {
      const hasEnded =
        thrown instanceof SkepError && ['NOT_FOUND', 'FAILED_PRECONDITION'].includes(thrown.code);
      if (!hasEnded) context.terminal.writeError(`Error: cannot send ${name} to the container\n`);
    });
}

function attachTo(context: Context, request: AttachRequest): Promise<StreamEnd> {
  const { reference, start, tty, stdin, stdout, stderr, detachKeys } = request;
  const stream: StreamRequest = {
    call: (inputs, settings) => context.containers().attach(inputs, settings),
    header: { attach: { reference, stdin, output: stdout || stderr, start } },
    tty,
    stdin,
    stdout,
    stderr,
    detachKeys,
    redraw: !start,
    ...(request.forwardsSignals && !tty
      ? { forward: (name: NodeJS.Signals) => forwardSignal(context, reference, name) }
      : {}),
  };
  return runStream(context.terminal, stream);
}

interface AttachOptions {
  readonly start: boolean;
  readonly wantsInput: boolean;
  /** Throws when the container cannot be attached. */
  readonly check?: (container: LocalContainerMessage) => void;
}

/** Attaches the terminal to a container until its output ends, then exits with the exit code of the container. */
async function attachContainer(
  context: Context,
  reference: string,
  flags: Flags,
  { start, wantsInput, check }: AttachOptions,
): Promise<void> {
  const detachKeys = parseDetachKeys(textFlag(flags, 'detachKeys'));
  const container = await context.containers().inspect({ reference, size: false });
  check?.(container);
  const { tty, openStdin } = container.spec.container;
  const stdin = wantsInput && openStdin === true;
  checkInputDevice(context.terminal, stdin, tty);
  const forwardsSignals = booleanFlag(flags, 'sigProxy') !== false;
  const output = { stdout: true, stderr: true };
  const request = { reference: container.id, start, tty, stdin, ...output, detachKeys, forwardsSignals };
  await finishAttached(context, container.id, await attachTo(context, request));
}

/** Sets the exit code. If the stream ended without one, inspects the container, which may have just exited. */
async function finishAttached(context: Context, reference: string, end: StreamEnd): Promise<void> {
  if (end.kind === 'exited') return context.exitWith(end.exitCode);
  if (end.kind === 'interrupted') return context.exitWith(signalExitCode(end.signal));
  if (end.kind === 'detached') {
    context.terminal.writeError('read escape sequence\n');
    return;
  }
  const container = await context.containers().inspect({ reference, size: false });
  if (container.state === 'exited' || container.state === 'dead') return context.exitWith(container.exitCode);
  throw new SkepError(
    'UNAVAILABLE',
    `lost the connection to ${container.name}; the container is still running`,
    { help: `skep attach ${container.name}` },
  );
}
