import {
  requireSupportedNodeSettings,
  requireSupportedSettings,
} from '../../manager/api/core/supported-settings.ts';
import type { CallAuthorizer } from '../../manager/ca/authorize-call.ts';
import type { Replica } from '../../manager/store/replica.ts';
import type { StoreView } from '../../manager/store/store.ts';
import type { UpdateNodeRequest, UpdateServiceRequest } from '../../proto/messages.ts';
import { type Call, type CallSettings, DEFAULT_CALL_TIMEOUT_MS, type Handlers } from '../../proto/rpc.ts';
import { controlMethods } from '../../proto/services.ts';
import { RESOLVE_TIMEOUT_MS } from '../images/registry-answers.ts';
import { TASKS_END_TIMEOUT_MS } from './control-handlers.ts';
import type { ToLeader } from './to-leader.ts';

type Control = Handlers<typeof controlMethods>;
type MethodName = keyof Control;

/** Handles a call to the named control method. Resolves with a single response or a stream. */
export type ControlAnswer = (name: MethodName, request: unknown, call: Call) => Promise<unknown>;

/** Methods whose requests name images, which may have just been built on this node. */
const METHODS_WITH_IMAGES: ReadonlySet<MethodName> = new Set<MethodName>([
  'createService',
  'updateService',
  'deployStack',
  'planChange',
  'planStack',
]);

/** Returns the control API for the local socket. `imagesReported` resolves when the managers know this node's images. */
export function controlOnSocket(
  localManager: () => { readonly answerControl: ControlAnswer },
  imagesReported: () => Promise<void>,
): Control {
  return handleEveryMethod(async (name, request, call) => {
    if (METHODS_WITH_IMAGES.has(name)) await imagesReported();
    return localManager().answerControl(name, request, call);
  });
}

export function controlOnClusterPort(answer: ControlAnswer, authorize: CallAuthorizer): Control {
  return handleEveryMethod(async (name, request, call) => {
    authorize.manager(call, name.charAt(0).toUpperCase() + name.slice(1));
    return answer(name, request, call);
  });
}

function handleEveryMethod(answer: ControlAnswer): Control {
  const handlers = Object.entries(controlMethods).map(([key, { kind }]) => {
    const name = key as MethodName;
    if (kind !== 'serverStream') return [name, (request: unknown, call: Call) => answer(name, request, call)];
    return [
      name,
      async function* stream(request: unknown, call: Call) {
        yield* (await answer(name, request, call)) as AsyncIterable<unknown>;
      },
    ];
  });
  return Object.fromEntries(handlers) as Control;
}

/** Methods that any manager serves from its local copy of the store, after a read barrier. */
const READ_METHODS: ReadonlySet<MethodName> = new Set<MethodName>([
  'getService',
  'planChange',
  'planRollBack',
  'listRevisions',
  'getRevision',
  'listServices',
  'listTasks',
  'getTask',
  'explainTask',
  'listNodes',
  'getNode',
  'listNetworks',
  'getNetwork',
  'networkUse',
  'listFiles',
  'getFile',
  'planStack',
  'listStacks',
  'getCluster',
  'getUnlockKey',
  'getRootRotation',
  'listContexts',
  'listCertificates',
  'getCertificate',
  'listDashboardUsers',
  'listRepositories',
  'saveBackup',
  'watch',
  'events',
]);

/** Extra time for methods in which the leader may first wait for a registry, or for tasks that are stopping. */
const EXTRA_TIMEOUT_MS: Readonly<Partial<Record<MethodName, number>>> = {
  createService: RESOLVE_TIMEOUT_MS,
  updateService: RESOLVE_TIMEOUT_MS,
  deployStack: RESOLVE_TIMEOUT_MS,
  removeNetwork: TASKS_END_TIMEOUT_MS,
};

/** Throws for a request with fields that a leader of an earlier version would ignore. */
function requireKnownRequest(view: StoreView, name: MethodName, request: unknown): void {
  if (name === 'createService' || name === 'updateService') {
    const { spec } = request as UpdateServiceRequest;
    if (spec !== undefined) requireSupportedSettings(view, spec);
  } else if (name === 'updateNode') {
    const { spec } = request as UpdateNodeRequest;
    if (spec !== undefined) requireSupportedNodeSettings(view, spec);
  }
}

type AnyHandler = (request: unknown, call: Call) => unknown;
type AnyCaller = (request: unknown, settings: CallSettings) => unknown;

/** Returns the control API of a manager: reads are served locally, and all other calls run on the leader. */
export function answerAtManager(
  handlers: Control,
  replica: Pick<Replica, 'readBarrier' | 'store'>,
  toLeader: Pick<ToLeader, 'answer'>,
): ControlAnswer {
  return async (name, request, call) => {
    const handle = handlers[name] as AnyHandler;
    if (READ_METHODS.has(name)) {
      await replica.readBarrier();
      return handle(request, call);
    }
    const extraTimeoutMs = EXTRA_TIMEOUT_MS[name];
    const timeout =
      extraTimeoutMs === undefined ? {} : { timeoutMs: DEFAULT_CALL_TIMEOUT_MS + extraTimeoutMs };
    return toLeader.answer(
      call,
      async () => handle(request, call),
      async (calls, settings) => {
        requireKnownRequest(replica.store.view(), name, request);
        return (calls[name] as AnyCaller)(request, { ...settings, ...timeout });
      },
    );
  };
}
