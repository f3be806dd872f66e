// The way of a call of the service Control: to the manager of this node, and from there to its place.

import { nodeName } from '../../lib/cluster/nodes.ts';
import { nodeHas } from '../../lib/domain/abilities.ts';
import { SkepError } from '../../lib/errors.ts';
import { containerNamed, containerNamesOf } from '../../lib/services/sidecars.ts';
import { handlersOf } from '../../proto/gate.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import type {
  DeployStackRequest,
  LogsMessage,
  LogsRequest,
  MethodRule,
  PlanRequest,
  UpdateServiceRequest,
} from '../../proto/messages.ts';
import { type Call, type CallSettings, DEFAULT_CALL_TIMEOUT_MS, type Handlers } from '../../proto/rpc.ts';
import { controlMethods } from '../../proto/services.ts';
import { ConnectionError } from '../../proto/wire-error.ts';
import { RESOLVE_TIMEOUT_MS } from '../operations/images/registry-answers.ts';
import { completeRequest, replacesSpec } from '../rules/earlier-releases/earlier-clients.ts';
import { requireKnownRequest } from '../rules/earlier-releases/earlier-leaders.ts';
import type { Replica } from '../store/replica.ts';
import { callerHeaders } from './identify.ts';
import type { ToLeader } from './to-leader.ts';

type Control = Handlers<typeof controlMethods>;
type MethodName = keyof Control;

/** Handles a call to the named control method. Resolves with a single response or a stream. */
export type ControlAnswer = (name: MethodName, request: unknown, call: Call) => Promise<unknown>;

function ruleOf(name: MethodName): MethodRule {
  return controlMethods[name].rule;
}

export function controlOf(answer: ControlAnswer): Control {
  return handlersOf(controlMethods, ({ kind }, name) => {
    if (kind !== 'serverStream') return (request, call) => answer(name, request, call);
    return async function* stream(request, call) {
      yield* (await answer(name, request, call)) as AsyncIterable<unknown>;
    };
  });
}

type WithImages = Partial<
  Pick<UpdateServiceRequest, 'spec'> & Pick<DeployStackRequest, 'services'> & PlanRequest
>;

function imagesIn({ spec, services = [], createService, updateService }: WithImages): readonly string[] {
  const tasks = [{ spec }, createService, updateService, ...services].map((one) => one?.spec?.task);
  return tasks.flatMap((task) =>
    containerNamesOf(task).flatMap((name) => containerNamed(task, name)?.image ?? []),
  );
}

/** Returns the control API for the users of a node. `imagesReported` resolves when the managers know its images. */
export function controlOnNode(
  localManager: () => { readonly answerControl: ControlAnswer },
  imagesReported: (wanted: readonly string[]) => Promise<void>,
): Control {
  return controlOf(async (name, request, call) => {
    if (ruleOf(name).namesImages === true) await imagesReported(imagesIn(request as WithImages));
    return localManager().answerControl(name, request, call);
  });
}

type AnyHandler = (request: unknown, call: Call) => unknown;
type AnyClient = (request: unknown, settings: CallSettings) => unknown;

/**
 * Completes the requests of earlier clients. The first manager that gets a call does this, because only it sees the
 * client, and because the leader may have an earlier version.
 */
function forAllClients(
  answer: ControlAnswer,
  replica: Pick<Replica, 'readBarrier' | 'store'>,
): ControlAnswer {
  return async (name, sent, call) => {
    const { spec } = ruleOf(name);
    if (!replacesSpec(spec)) return answer(name, sent, call);
    const { callerFormat: format = LOG_FORMAT } = call;
    if (format !== null && format >= LOG_FORMAT) return answer(name, sent, call);
    await replica.readBarrier();
    const client = { format, isForwarded: call.caller.kind === 'node' };
    const { request, warnings } = completeRequest(replica.store.view(), spec, sent, client);
    const response = (await answer(name, request, call)) as { readonly warnings?: readonly string[] };
    if (response.warnings === undefined) return response;
    return { ...response, warnings: [...warnings, ...response.warnings] };
  };
}

/** Returns the timeout of a forwarded call, if the leader may first wait for a registry or for tasks that stop. */
function timeoutOf({ namesImages = false, waitMs = 0 }: MethodRule): Pick<CallSettings, 'timeoutMs'> {
  const extraMs = (namesImages ? RESOLVE_TIMEOUT_MS : 0) + waitMs;
  return extraMs === 0 ? {} : { timeoutMs: DEFAULT_CALL_TIMEOUT_MS + extraMs };
}

/** Explains the end of a stream whose leader was lost. */
async function* fromLeader(responses: AsyncIterable<unknown>, { changesState }: MethodRule) {
  try {
    yield* responses;
  } catch (cause) {
    if (!(cause instanceof ConnectionError)) throw cause;
    throw new SkepError('UNAVAILABLE', 'the leader was lost during this command', {
      help: changesState ? 'check whether the change was made, then try again' : 'run the command again',
    });
  }
}

/** A leader of an earlier release does not ask the nodes for their kept logs, and cannot say so itself. */
async function* withLeaderWarning(
  { store, leadership }: Pick<Replica, 'store' | 'leadership'>,
  { selector, options }: LogsRequest,
  messages: AsyncIterable<LogsMessage>,
): AsyncGenerator<LogsMessage> {
  const leader = store.view().nodes.get(leadership().leaderId ?? '');
  const isEarlier = leader !== undefined && !nodeHas(leader, 'keptLogs');
  if (isEarlier && selector.serviceIds.length > 0 && options.tail !== 0) {
    const warning = `the leader ${nodeName(leader)} runs an earlier release: the logs that nodes keep of earlier tasks are left out until it is upgraded`;
    yield { lines: [], warning };
  }
  yield* messages;
}

/** Returns the control API of a manager, which runs each call at the place that its method declares. */
export function answerAtManager(
  handlers: Control,
  replica: Pick<Replica, 'readBarrier' | 'store' | 'leadership'>,
  toLeader: Pick<ToLeader, 'answer'>,
): ControlAnswer {
  const answer: ControlAnswer = async (name, request, call) => {
    const handle = handlers[name] as AnyHandler;
    const rule = ruleOf(name);
    if (rule.place === 'manager') {
      await replica.readBarrier();
      return handle(request, call);
    }
    return toLeader.answer(
      call,
      async () => handle(request, call),
      async (calls, settings) => {
        requireKnownRequest(replica.store.view(), rule.spec, request);
        const response = (calls[name] as AnyClient)(request, { ...settings, ...timeoutOf(rule) });
        if (controlMethods[name].kind !== 'serverStream') return response;
        const stream = fromLeader(response as AsyncIterable<unknown>, rule);
        return name === 'logs'
          ? withLeaderWarning(replica, request as LogsRequest, stream as AsyncIterable<LogsMessage>)
          : stream;
      },
      callerHeaders,
    );
  };
  return forAllClients(answer, replica);
}
