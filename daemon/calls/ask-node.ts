import { hasCode, SkepError } from '../../lib/errors.ts';
import type { NodeReference } from '../../proto/messages.ts';
import type { Call, Handlers, Method } from '../../proto/method.ts';
import { type controlMethods, holdingsMethods } from '../../proto/services.ts';
import { type RemoteContainers, singleResponse, streamOf } from './container-router.ts';

/** The handlers for what a node holds: containers, volumes, networks and disk usage. */
export type Holdings = Handlers<typeof holdingsMethods>;

export interface AskNodeDependencies {
  readonly control: Pick<Handlers<typeof controlMethods>, 'getNode'>;
  /** The handlers that report on this node. */
  readonly local: Holdings;
  readonly remoteContainers: () => RemoteContainers;
}

type MethodName = keyof typeof holdingsMethods;
type Ask = (request: NodeReference, call: Call) => Promise<unknown>;

async function ask(
  { control, local, remoteContainers }: AskNodeDependencies,
  name: MethodName,
  nodeRequest: NodeReference,
  call: Call,
): Promise<unknown> {
  const node = await control.getNode({ reference: nodeRequest.reference }, call);
  const remote = remoteContainers();
  if (remote.kind === 'nothing') {
    throw new SkepError('UNAVAILABLE', 'this node cannot reach other nodes', { help: remote.help });
  }
  const request = { ...nodeRequest, reference: node.id };
  if (node.id === remote.nodeId) return (local[name] as Ask)(request, call);
  const method: Method = holdingsMethods[name];
  const target = { nodeId: node.id, method: method.path, caller: call.caller };
  try {
    const answers = remote.callNode(target, streamOf(method.request.encode(request)), call.signal);
    return method.response.decode(await singleResponse(answers));
  } catch (thrown) {
    if (!hasCode(thrown, 'UNIMPLEMENTED')) throw thrown;
    const { hostname = node.id, engineVersion = '' } = node.description ?? {};
    const message = `node ${hostname} does not support this request: it runs Skep ${engineVersion}, which is older than this manager`;
    throw new SkepError('UNIMPLEMENTED', message, {
      help: 'upgrade the node, or run the skep command on that node',
      cause: thrown,
    });
  }
}

/** Returns handlers that forward each request to the node that it names. */
export function routeHoldings(dependencies: AskNodeDependencies): Holdings {
  const names = Object.keys(holdingsMethods) as MethodName[];
  const handlers = names.map((name): [MethodName, Ask] => [
    name,
    (request, call) => ask(dependencies, name, request, call),
  ]);
  return Object.fromEntries(handlers) as unknown as Holdings;
}
