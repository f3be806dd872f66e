import { SkepError } from '../../lib/errors.ts';
import type { NodeReference } from '../../proto/messages.ts';
import type { Call, Handlers, Method } from '../../proto/method.ts';
import { type controlMethods, holdingsMethods } from '../../proto/services.ts';
import { lastOf, only, type RemoteContainers } from '../containers/container-router.ts';

export type Holdings = Handlers<typeof holdingsMethods>;

export interface AskNodeDependencies {
  readonly control: Pick<Handlers<typeof controlMethods>, 'getNode'>;
  /** This node's answers about itself. */
  readonly own: Holdings;
  readonly remoteContainers: () => RemoteContainers;
}

type Name = keyof typeof holdingsMethods;
type Ask = (request: NodeReference, call: Call) => Promise<unknown>;

async function ask(
  { control, own, remoteContainers }: AskNodeDependencies,
  name: Name,
  nodeRequest: NodeReference,
  call: Call,
): Promise<unknown> {
  const node = await control.getNode({ reference: nodeRequest.reference }, call);
  const known = remoteContainers();
  if (known.kind === 'nothing') {
    throw new SkepError('UNAVAILABLE', 'this node cannot reach other nodes', { help: known.help });
  }
  const request = { ...nodeRequest, reference: node.id };
  if (node.id === known.nodeId) return (own[name] as Ask)(request, call);
  const method: Method = holdingsMethods[name];
  const target = { nodeId: node.id, method: method.path };
  try {
    const answers = known.callNode(target, only(method.request.encode(request)), call.signal);
    return method.response.decode(await lastOf(answers));
  } catch (thrown) {
    if (!(thrown instanceof SkepError) || thrown.code !== 'UNIMPLEMENTED') throw thrown;
    const { hostname = node.id, engineVersion = '' } = node.description ?? {};
    const message = `node ${hostname} does not support this: its version ${engineVersion} of Skep is older than that of this manager`;
    throw new SkepError('UNIMPLEMENTED', message, {
      help: 'upgrade the node, or use the command line on it',
      cause: thrown,
    });
  }
}

/** Returns the handlers that request the containers, volumes and disk usage from a node. */
export function holdingsOfNodes(dependencies: AskNodeDependencies): Holdings {
  const names = Object.keys(holdingsMethods) as Name[];
  const asking = names.map((name): [Name, Ask] => [
    name,
    (request, call) => ask(dependencies, name, request, call),
  ]);
  return Object.fromEntries(asking) as unknown as Holdings;
}
