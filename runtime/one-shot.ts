import { type ChildProcess, spawn } from 'node:child_process';
import { Socket } from 'node:net';
import { keeperError } from '../agent/containers/executor/keeper-errors.ts';
import {
  decodeMessage,
  encodeRequest,
  encodeSteps,
  FIELDS,
  type Field,
  fieldNumber,
  numberField,
  type Step,
  splitFrames,
  stringField,
} from '../agent/containers/executor/protocol.ts';
import { SkepError } from '../lib/errors.ts';
import { joinBytes } from '../lib/text/units.ts';

/** Runs the keeper, Skep's native helper, for one program (agent/containers/keeper/one_shot/one_shot.c), with inherited stdio. */

export interface OneShotRequest {
  /** The name of the operation in error messages, such as `create`. */
  readonly operation: string;
  readonly steps: readonly Step[];
  /** CLONE_NEW… flags; 0 when the program enters a container. */
  readonly namespaces: number;
  /** The PID of the first process of the container to enter; 0 to create a new container. */
  readonly joinPid: number;
  readonly cloneIntoCgroup: string | null;
  /** The FIFO at which the program waits for its start. */
  readonly gatePath: string | null;
  readonly consoleSocket: string | null;
  /** True to wait for the exit code of the program. */
  readonly wait: boolean;
  /** Called when the container is set up except for its hooks; the start continues when it resolves. */
  readonly runHooks: (pid: number) => Promise<void>;
}

export interface OneShotProgram {
  readonly pid: number;
  /** Resolves with the exit code, or 128 plus the signal number. Never resolves unless `wait` was set. */
  readonly ended: Promise<number>;
}

const REQUEST_NUMBER = 1;

function encode(request: OneShotRequest): Uint8Array {
  const { joinPid, cloneIntoCgroup, gatePath, consoleSocket } = request;
  return encodeRequest(joinPid === 0 ? 'start' : 'exec', REQUEST_NUMBER, [
    numberField(FIELDS.namespaces, request.namespaces),
    ...(joinPid === 0 ? [] : [numberField(FIELDS.join, joinPid)]),
    ...(cloneIntoCgroup === null ? [] : [stringField(FIELDS.cgroup, cloneIntoCgroup)]),
    ...(gatePath === null ? [] : [stringField(FIELDS.gate, gatePath)]),
    ...(consoleSocket === null ? [] : [stringField(FIELDS.consoleSocket, consoleSocket)]),
    ...(request.wait ? [numberField(FIELDS.wait, 1)] : []),
    encodeSteps(request.steps),
  ]);
}

/** Yields the fields of each reply. Throws INTERNAL or FAILED_PRECONDITION if the keeper reports an error. */
async function* readAnswers(channel: Socket, operation: string): AsyncGenerator<readonly Field[]> {
  let received: Uint8Array = new Uint8Array();
  for await (const chunk of channel) {
    if (!(chunk instanceof Uint8Array)) continue;
    const { messages, rest } = splitFrames(joinBytes([received, chunk]));
    received = rest;
    for (const bytes of messages) {
      const message = decodeMessage(bytes);
      if (message.kind === 'error') throw keeperError(operation, message.failure);
      if (message.kind === 'ok') yield message.fields;
    }
  }
}

function launch(keeperPath: string): { readonly child: ChildProcess; readonly channel: Socket } {
  const child = spawn(keeperPath, ['--one-shot'], { stdio: [0, 1, 2, 'pipe'], env: {} });
  const channel = child.stdio[3];
  if (!(channel instanceof Socket)) throw new SkepError('INTERNAL', 'cannot connect to the one-shot keeper');
  return { child, channel };
}

async function nextAnswer(
  answers: AsyncGenerator<readonly Field[]>,
  operation: string,
): Promise<readonly Field[]> {
  const next = await answers.next();
  if (next.done === true) throw new SkepError('INTERNAL', `${operation}: the keeper ended without an answer`);
  return next.value;
}

/** Resolves once the program runs or waits for `start`. After a failure, the caller must remove the cgroups. */
export async function runOneShot(keeperPath: string, request: OneShotRequest): Promise<OneShotProgram> {
  const frame = encode(request);
  const { child, channel } = launch(keeperPath);
  const broken = new Promise<never>((_, reject) => {
    const fail = (cause: Error): void =>
      reject(new SkepError('FAILED_PRECONDITION', `cannot start the keeper ${keeperPath}`, { cause }));
    child.once('error', fail);
  });
  broken.catch(() => {});
  channel.write(frame);
  const answers = readAnswers(channel, request.operation);
  try {
    let fields = await Promise.race([nextAnswer(answers, request.operation), broken]);
    if (fieldNumber(fields, FIELDS.waiting) === 1) {
      await request.runHooks(fieldNumber(fields, FIELDS.pid));
      // Tell the keeper to go on.
      channel.write('G');
      fields = await nextAnswer(answers, request.operation);
    }
    const pid = fieldNumber(fields, FIELDS.pid);
    if (!request.wait) channel.destroy();
    const ended = request.wait
      ? nextAnswer(answers, request.operation).then((last) => fieldNumber(last, FIELDS.exitCode))
      : new Promise<never>(() => {});
    return { pid, ended };
  } catch (error) {
    // When the connection ends, a keeper that waits for its hooks kills the new container.
    channel.destroy();
    await new Promise<void>((resolve) => {
      if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined) resolve();
      else child.once('exit', () => resolve());
    });
    throw error;
  }
}
