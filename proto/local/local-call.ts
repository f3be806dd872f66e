import { connect as connectSocket, type Socket } from 'node:net';

import { ensureError, hasCode, SkepError } from '../../lib/errors.ts';
import { detailToError } from '../error-detail.ts';
import {
  type CallSettings,
  DEFAULT_CALL_TIMEOUT_MS,
  type Method,
  type MethodTable,
  type RpcClient,
} from '../method.ts';
import { drained, sendRequests } from '../send-requests.ts';
import { GREETING, linesOf, type ReceivedLine, readLine, writeLine } from './json-lines.ts';

/** A method without codecs. */
type CallShape = Pick<Method, 'kind' | 'path'>;
/** The calls of a service in `proto/generated/calls.ts`. */
export type CallTable<Table extends MethodTable> = { readonly [Name in keyof Table]: CallShape };

/** With this header, the daemon's own `skep` says for which repository it deploys. It gives no further rights. */
export const REPOSITORY_HEADER = 'skep-repository';
/** Follows the name of the stack in that header if the commits have only the rights of its deployer. */
export const AS_DEPLOYER = '/deployer';
/** The variable from which `skep` takes this header. */
export const REPOSITORY_VARIABLE = 'SKEP_DEPLOYING_FOR';

/** With this header, a client has the rights of a token and no others. */
export const TOKEN_HEADER = 'skep-token';

/** The longest delay that setTimeout supports. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

interface Callee extends CallShape {
  /** The daemon's address, for errors. */
  readonly address: string;
  /** Returns the path of the daemon's socket, for one connection. */
  readonly openSocket: () => Promise<string>;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Thrown if the daemon cannot be reached. Errors that the daemon itself reports are plain SkepErrors. */
export class UnreachableDaemon extends SkepError {}

function hasSingleResponse({ kind }: CallShape): boolean {
  return kind === 'unary' || kind === 'clientStream';
}

/** Sends all requests of a call, then the `end` line. The returned function stops the sending. */
function send(
  socket: Socket,
  { kind, path, headers }: Callee,
  input: unknown,
  onFailure: (thrown: unknown) => void,
): () => void {
  socket.write(writeLine({ call: path, ...(headers && { headers }) }));
  const end = () => void socket.write(writeLine({ end: true }));
  if (kind === 'unary' || kind === 'serverStream') {
    socket.write(writeLine({ request: input }));
    end();
    return () => undefined;
  }
  const write = async (request: unknown, signal: AbortSignal): Promise<boolean> => {
    if (!socket.write(writeLine({ request }))) await drained(socket, signal);
    return !socket.destroyed;
  };
  return sendRequests({ write, end }, input as AsyncIterable<unknown>, onFailure);
}

/** Yields the data of a socket. Avoids the built-in iterator, which takes Node.js several milliseconds to compile. */
async function* chunksOf(socket: Socket): AsyncGenerator<Buffer> {
  let wake = (): void => undefined;
  for (const event of ['readable', 'end', 'error', 'close']) socket.on(event, () => wake());
  while (!socket.readableEnded) {
    if (socket.destroyed) throw socket.errored ?? new Error('the connection was closed');
    const chunk: Buffer | null = socket.read();
    if (chunk !== null) yield chunk;
    else
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
  }
}

/** Yields the answers until the `end` line. Throws the daemon's error. */
async function* answersOf(lines: AsyncIterable<ReceivedLine>): AsyncGenerator<unknown> {
  let parts: Record<string, unknown>[] = [];
  for await (const received of lines) {
    const line = readLine(received);
    if ('error' in line) throw detailToError(line.error);
    if ('end' in line) return;
    if ('part' in line) parts.push(line.part as Record<string, unknown>);
    if ('answer' in line) {
      yield parts.length === 0 ? line.answer : mergeParts([...parts, line.answer as Record<string, unknown>]);
      parts = [];
    }
  }
  throw new Error('the connection was lost');
}

/** Merges the parts of an answer: the first part has the ordinary fields, and later parts add list items. */
function mergeParts([first = {}, ...others]: readonly Record<string, unknown>[]): unknown {
  for (const other of others) {
    for (const [name, items] of Object.entries(other)) {
      if (Array.isArray(items)) (first[name] as unknown[]).push(...items);
    }
  }
  return first;
}

/** An earlier release ignores the token, and would run the call with all rights. */
async function requireTokenSupport({ address, headers = {} }: Callee, path: string): Promise<void> {
  const { callThroughGrpc } = await import('../grpc-call.ts');
  const callee = { kind: 'unary', path: '/skep.v1.Control/WhoAmI', address: `unix:${path}` } as const;
  await singleAnswer(callThroughGrpc(callee, {}, { headers })).catch((thrown: unknown) => {
    if (!hasCode(thrown, 'UNIMPLEMENTED')) throw thrown;
    throw new SkepError('FAILED_PRECONDITION', `the daemon at ${address} is too old for tokens`, {
      help: 'upgrade it, or unset SKEP_TOKEN',
    });
  });
}

/** Makes a call on a new connection; requests and answers are concurrent. */
async function* exchange(
  callee: Callee,
  input: unknown,
  settings: CallSettings = {},
): AsyncGenerator<unknown> {
  const { address } = callee;
  const {
    signal,
    timeoutMs = hasSingleResponse(callee) ? DEFAULT_CALL_TIMEOUT_MS : Number.POSITIVE_INFINITY,
  } = settings;
  const path = await callee.openSocket();
  const socket = connectSocket(path);
  let ended: { readonly reason: unknown } | undefined;
  const endWith = (reason: unknown): void => {
    ended ??= { reason };
    socket.destroy();
  };
  const cancel = () => endWith(new SkepError('CANCELLED', 'the call was cancelled'));
  const expire = () => endWith(new SkepError('DEADLINE_EXCEEDED', `no answer from ${address} in time`));
  const timer = timeoutMs <= MAX_TIMEOUT_MS ? setTimeout(expire, timeoutMs) : undefined;
  signal?.addEventListener('abort', cancel);
  if (signal?.aborted) cancel();
  let stop = (): void => undefined;
  try {
    socket.write(`${GREETING}\n`);
    const lines = linesOf(chunksOf(socket));
    const { value: greeting } = await lines.next();
    if (greeting?.text === GREETING) {
      stop = send(socket, callee, input, endWith);
      yield* answersOf(lines);
    } else {
      if (callee.headers?.[TOKEN_HEADER] !== undefined) await requireTokenSupport(callee, path);
      // The daemon has another version, as during an upgrade. Load gRPC only for this case.
      const { callThroughGrpc } = await import('../grpc-call.ts');
      yield* callThroughGrpc({ ...callee, address: `unix:${await callee.openSocket()}` }, input, {
        ...settings,
        ...(callee.headers && { headers: callee.headers }),
      });
    }
  } catch (thrown) {
    if (ended !== undefined) throw ended.reason;
    if (thrown instanceof SkepError) throw thrown;
    const message = `cannot reach ${address}: ${ensureError(thrown).message}`;
    throw new UnreachableDaemon('UNAVAILABLE', message, { cause: thrown });
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', cancel);
    stop();
    socket.destroy();
  }
}

async function singleAnswer(answers: AsyncIterable<unknown>): Promise<unknown> {
  for await (const answer of answers) return answer;
  throw new SkepError('INTERNAL', 'the daemon ended the call without an answer');
}

/** Returns a client that uses the JSON lines protocol, because loading gRPC takes longer than most commands. */
export function connectLocally<Table extends MethodTable>(
  table: CallTable<Table>,
  address: string,
  options: Partial<Pick<Callee, 'openSocket' | 'headers'>> = {},
): RpcClient<Table> {
  const openSocket = async () => address.replace(/^unix:/, '');
  const entries = Object.entries<CallShape>(table).map(([name, { kind, path }]) => {
    const callee = { address, openSocket, ...options, kind, path };
    const call = (input: unknown, settings?: CallSettings) => {
      const answers = exchange(callee, input, settings);
      return hasSingleResponse(callee) ? singleAnswer(answers) : answers;
    };
    return [name, call];
  });
  return Object.fromEntries(entries) as RpcClient<Table>;
}
