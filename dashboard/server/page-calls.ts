import { isLimited } from '../../lib/access/rights.ts';
import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { invalidArgument, SkepError, toSkepError, tryOr } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { hasHiddenPasswords } from '../../lib/services/hidden-passwords.ts';
import { withoutPasswords, withPasswords } from '../../lib/services/masked-passwords.ts';
import { createWakeup } from '../../lib/time/timing.ts';
import { rejectWhenAborted } from '../../platform/system-clock.ts';
import { createCall, hasPermission } from '../../proto/gate.ts';
import type { Caller, DeployStackRequest } from '../../proto/messages.ts';
import type { Call, Handlers, Method } from '../../proto/method.ts';
import type { GuardedNode } from '../../proto/node-services.ts';
import { endSource } from '../../proto/send-requests.ts';
import { auditMethods, containerMethods, controlMethods, holdingsMethods } from '../../proto/services.ts';
import type { ClientMessage } from '../protocol.ts';
import { messageText, readMessage } from './core/message-json.ts';

/** The limit for concurrent calls and streams of a page. */
const MAX_CALLS = 64;
/** The timeout of unary calls, which may have to wait for a registry. */
const ANSWER_TIMEOUT_MS = 60_000;
const MAX_UNREAD_MESSAGES = 1_000;

export type PageServices = Pick<GuardedNode, 'control' | 'containers' | 'holdings' | 'audit'>;

export interface PageCallsOptions {
  readonly services: PageServices;
  readonly caller: Caller;
  readonly peerAddress: string;
  /** Resolves when the connection has accepted the message. */
  readonly send: (text: string) => Promise<void>;
  readonly clock: Clock;
}

type AnyHandler = (request: unknown, call: Call) => unknown;

const TABLES = {
  control: controlMethods,
  containers: containerMethods,
  holdings: holdingsMethods,
  audit: auditMethods,
};

/** The methods that the page may call, by name. Their names are unique, unlike those of the others. */
export const PAGE_METHODS: ReadonlyMap<
  string,
  { readonly service: keyof PageServices; readonly method: Method }
> = new Map(
  (['control', 'containers', 'holdings', 'audit'] as const).flatMap((service) =>
    Object.entries<Method>(TABLES[service])
      .filter(([, { rule }]) => rule.onPage === true)
      .map(([name, method]) => [name, { service, method }] as const),
  ),
);

function findCall(services: PageServices, name: string): readonly [Method, AnyHandler] {
  const found = PAGE_METHODS.get(name);
  if (found === undefined)
    throw new SkepError('UNIMPLEMENTED', `the dashboard cannot call "${name}"`, {
      help: 'use the command line',
    });
  const handlers: Readonly<Record<string, unknown>> = services[found.service];
  return [found.method, handlers[name] as AnyHandler];
}

/** The queue of messages that the page has sent for a streaming call. */
type Input = ReturnType<typeof createInput>;

function createInput(first: unknown, signal: AbortSignal) {
  const waiting = [first];
  const wakeup = createWakeup(signal);
  async function* read(): AsyncGenerator<unknown> {
    while (!signal.aborted) {
      if (waiting.length > 0) yield waiting.shift();
      else await wakeup.next();
    }
  }
  return {
    /** Throws RESOURCE_EXHAUSTED when too much is unread. */
    add(message: unknown) {
      if (waiting.length >= MAX_UNREAD_MESSAGES)
        throw new SkepError('RESOURCE_EXHAUSTED', 'the program does not read its input');
      waiting.push(message);
      wakeup.wake();
    },
    messages: read(),
  };
}

interface RunningCall {
  readonly end: (reason?: SkepError) => void;
  readonly addInput: (value: unknown) => void;
}

async function answerStream(
  answers: AsyncIterable<unknown>,
  signal: AbortSignal,
  onItem: (item: unknown) => Promise<void>,
): Promise<void> {
  const iterator = answers[Symbol.asyncIterator]();
  const aborted = rejectWhenAborted(signal);
  aborted.catch(() => undefined);
  try {
    for (;;) {
      const next = await Promise.race([iterator.next(), aborted]);
      if (next.done === true) return;
      await onItem(next.value);
    }
  } finally {
    endSource(iterator);
  }
}

export interface PageCalls {
  /** Throws INVALID_ARGUMENT for an invalid message. Other errors are sent to the page. */
  receive(text: string): void;
  close(): void;
}

/** Asks through the gate, so that the visitor gets what `skep alert ls` would show. */
export function problemCallsFor({ services, caller, peerAddress }: Omit<PageCallsOptions, 'send' | 'clock'>) {
  const { signal } = new AbortController();
  const call = createCall(caller, { peerCertificate: null, peerAddress, signal, header: () => undefined });
  return {
    list: async () => (await services.control.listProblems({}, call)).problems,
    // The cheapest read that a leader has to confirm.
    confirm: async () => services.control.whoAmI({}, call),
  };
}

function readClientMessage(text: string): ClientMessage {
  const message: Partial<ClientMessage> | null = tryOr(() => JSON.parse(text), null);
  const isKnown = message?.kind === 'call' || message?.kind === 'say' || message?.kind === 'cancel';
  if (isKnown && Number.isSafeInteger(message?.call)) return message as ClientMessage;
  throw invalidArgument('invalid message: expected JSON with "kind" and the number "call"');
}

export function createPageCalls(options: PageCallsOptions): PageCalls {
  const { services, caller, peerAddress, send, clock } = options;
  const running = new Map<number, RunningCall>();

  const sendError = (call: number, thrown: unknown): void => {
    const { code, message, help, subject } = toSkepError(thrown);
    void send(messageText({ kind: 'refused', call, code, message, help, subject }));
  };

  const run = async (
    [method, handler]: readonly [Method, AnyHandler],
    { call, name, request }: { readonly call: number; readonly name: string; readonly request: unknown },
    signal: AbortSignal,
    input: Input,
  ): Promise<void> => {
    const context = createCall(caller, {
      peerCertificate: null,
      peerAddress,
      signal,
      header: () => undefined,
    });
    if (method.kind === 'unary') {
      const complete = await restorePasswords(services.control, name, request, context);
      // Stop waiting as soon as the signal aborts, because the handler may take a while to notice.
      const value = await Promise.race([handler(complete, context), rejectWhenAborted(signal)]);
      await send(
        messageText({
          kind: 'answer',
          call,
          value: withoutPasswords(value, !hasPermission(caller, 'deploy')),
        }),
      );
      return;
    }
    const isBidi = method.kind === 'bidi';
    const answers = handler(isBidi ? input.messages : request, context) as AsyncIterable<unknown>;
    await answerStream(answers, signal, (value) => send(messageText({ kind: 'item', call, value })));
    await send(messageText({ kind: 'end', call }));
  };

  const startCall = (call: number, name: string, payload: unknown): void => {
    if (running.size >= MAX_CALLS)
      throw new SkepError('RESOURCE_EXHAUSTED', `too many calls: ${MAX_CALLS} are already in progress`);
    const found = findCall(services, name);
    const [method] = found;
    const request = readMessage(method.request, payload);
    if (name === 'deployStack' && (request as DeployStackRequest).pastedFile === undefined)
      throw invalidArgument('a deploy from the dashboard needs its stack file');
    const abort = new AbortController();
    const input = createInput(request, abort.signal);
    const end = (reason = new SkepError('CANCELLED', 'the page ended the call')) => abort.abort(reason);
    const cancelTimeout =
      method.kind === 'unary'
        ? clock.schedule(ANSWER_TIMEOUT_MS + (method.rule.waitMs ?? 0), () =>
            end(new SkepError('DEADLINE_EXCEEDED', `"${name}" was not answered in time`)),
          )
        : () => undefined;
    const addInput = (value: unknown): void => {
      if (method.kind !== 'bidi') throw invalidArgument(`"${name}" accepts only one message`);
      input.add(readMessage(method.request, value));
    };
    running.set(call, { end, addInput });
    void run(found, { call, name, request }, abort.signal, input)
      .catch((thrown: unknown) => sendError(call, thrown))
      .finally(() => {
        cancelTimeout();
        running.delete(call);
        end();
      });
  };

  return {
    receive(text) {
      const message = readClientMessage(text);
      const { call } = message;
      if (message.kind === 'call' && running.has(call))
        throw invalidArgument(`call ${call} is still in progress`);
      try {
        if (message.kind === 'call') startCall(call, String(message.method), message.request);
        else if (message.kind === 'cancel') running.get(call)?.end();
        // Input after the end of a program is discarded.
        else running.get(call)?.addInput(message.value);
      } catch (thrown) {
        if (message.kind === 'say') running.get(call)?.end(toSkepError(thrown));
        else sendError(call, thrown);
      }
    },
    close() {
      for (const { end } of running.values()) end(new SkepError('CANCELLED', 'the page was closed'));
    },
  };
}

interface ServiceRequest {
  readonly spec?: ServiceSpec;
  /** Absent for a new service. */
  readonly reference?: string;
}

type Control = Pick<Handlers<typeof controlMethods>, 'getService'>;

async function restore<Request extends ServiceRequest>(
  control: Control,
  request: Request,
  call: Call,
): Promise<Request> {
  const { spec, reference } = request;
  if (spec === undefined || !hasHiddenPasswords(spec)) return request;
  const current = reference === undefined ? undefined : await control.getService({ reference }, call);
  return { ...request, spec: withPasswords(spec, current?.spec) };
}

/** Restores the volume passwords in a request from the stored service, because the page only sees them masked. */
async function restorePasswords(
  control: Control,
  name: string,
  request: unknown,
  call: Call,
): Promise<unknown> {
  // The managers mask them for a limited caller, and restore them.
  if (isLimited(call.caller)) return request;
  if (name === 'createService' || name === 'updateService') {
    return restore(control, request as ServiceRequest, call);
  }
  if (name !== 'planChange') return request;
  const { createService, updateService, ...rest } = request as Readonly<
    Partial<Record<'createService' | 'updateService', ServiceRequest>>
  >;
  return {
    ...rest,
    ...(createService && { createService: await restore(control, createService, call) }),
    ...(updateService && { updateService: await restore(control, updateService, call) }),
  };
}
