import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import type { SwarmFacts } from '../../../lib/host-check/check-host.ts';
import type { ExposureFacts } from '../../../lib/host-check/exposure-check.ts';
import type { MachineAddresses } from '../../../lib/host-check/host-facts.ts';
import type { OtherPaths } from '../../../lib/host-check/path-check.ts';
import { hostOfPeer } from '../../../lib/network/ip-address.ts';
import { readAllPortHolders } from '../../../platform/host-facts/port-holders.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';

/** Other nodes are tested concurrently, and each may take a few seconds to time out. */
export const PEERS_TIMEOUT_MS = 120_000;
/** Each of them tests its paths to all nodes, so the work grows with the square. */
const MAX_ASKED_NODES = 100;

/** Lets the other ready nodes test their paths, all at the same time. */
export async function askOtherNodes(
  context: Context,
  ownId: string,
  nodes: readonly Node[],
): Promise<OtherPaths> {
  const ready = nodes.filter(({ status }) => status.state === 'ready');
  const readyIds = new Set(ready.map(({ id }) => id));
  const others = ready.filter(({ id }) => id !== ownId);
  const ask = ({ id }: Node) =>
    context
      .holdings()
      .nodePaths({ reference: id }, { timeoutMs: PEERS_TIMEOUT_MS })
      .catch(() => undefined);
  const answers = await Promise.all(others.slice(0, MAX_ASKED_NODES).map(ask));
  return {
    reports: answers.flatMap((answer) =>
      answer?.origin === undefined
        ? []
        : [{ origin: answer.origin, paths: answer.peers.filter(({ nodeId = '' }) => readyIds.has(nodeId)) }],
    ),
    untested: others.filter((_, place) => answers[place] === undefined).map(nodeName),
  };
}

export async function readExposure(
  context: Context,
  info: NodeInfo | null,
  { own, peers, ports, services = [] }: SwarmFacts,
  machine: MachineAddresses,
): Promise<ExposureFacts> {
  const [sockets, listed] = await Promise.all([
    readAllPortHolders(),
    info === null ? undefined : context.containers().list({ all: false, size: false }),
  ]);
  return {
    ...machine,
    ...(own === undefined ? {} : { own }),
    advertised: [hostOfPeer(info?.advertiseAddress ?? ''), info?.dataPathAddress ?? ''],
    hasPeers: peers.length > 0,
    ports,
    sockets,
    listeners: info?.listeners?.items ?? [],
    services,
    containers: listed?.containers.filter(({ taskId }) => taskId === '') ?? [],
  };
}
