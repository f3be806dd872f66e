import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { orphanConnections, UDP_FLOWS } from '../../agent/network/connections/core/stale-connections.ts';
import { type NodeFacts, planNode } from '../../agent/network/core/node-plan.ts';
import { reconcile } from '../../agent/network/core/reconcile.ts';
import { chooseNameServerPort } from '../../agent/network/dns/node-dns.ts';
import { readConnections, readKernelState, type SendNetlink } from '../../agent/network/kernel-port.ts';
import { planMesh } from '../../agent/network/mesh/core/mesh-plan.ts';
import { compareMesh } from '../../agent/network/mesh/mesh-pump.ts';
import { DEFAULT_DATA_PATH_PORT } from '../../lib/defaults.ts';
import type { AssignmentItem, NetworkState } from '../../lib/domain/assignment.ts';
import { networkItems } from '../../manager/dispatcher/core/assignment-set.ts';
import { stateFromObjects, viewOfState } from '../../manager/store/core/memory-state.ts';
import { hostPaths } from '../../playground/core/names.ts';
import { execInHost, status } from '../../playground/playground.ts';
import { sendFrames } from '../agent/network/netlink-sender.ts';
import { compileSender, readAnswers } from '../agent/network/overlay-hosts.ts';
import { ask, type TestCluster } from './test-cluster.ts';

const REPAIRED = 'Repaired parts of the network that another program had removed';

/** Returns the expected network state, calculated from the objects of a manager. */
export async function networkStateOfStore(cluster: TestCluster, manager: string): Promise<NetworkState> {
  const everything = { serviceReferences: [], nodeReferences: [], desiredRunning: false };
  const lists = await ask(
    cluster,
    async (call) => ({
      ...(await call.listNodes({})),
      ...(await call.listServices({})),
      ...(await call.listNetworks({})),
      ...(await call.listTasks(everything)),
    }),
    manager,
  );
  const objects = [...lists.nodes, ...lists.services, ...lists.networks, ...lists.tasks];
  const view = viewOfState(stateFromObjects(objects, 0));
  const items = [...networkItems(view).values()];
  const itemsOf = <Kind extends AssignmentItem['kind']>(kind: Kind) =>
    items.filter((item): item is Extract<AssignmentItem, { kind: Kind }> => item.kind === kind);
  return {
    peers: itemsOf('peer'),
    networks: itemsOf('network'),
    balancers: itemsOf('balancer'),
    backends: itemsOf('backend'),
  };
}

function senderOf(program: string, pid: number): SendNetlink {
  return (messages) =>
    new Promise((resolve, reject) => {
      const child = execFile(
        'nsenter',
        ['--target', String(pid), '--net', program, '-'],
        { encoding: 'buffer', maxBuffer: 64 * 1024 * 1024 },
        (error, stdout) => (error === null ? resolve(readAnswers(stdout, messages.length)) : reject(error)),
      );
      child.stdin?.end(sendFrames(messages));
    });
}

/**
 * Returns the differences between the kernel of each node and the store, and connections to addresses without a task.
 */
export async function disagreements(cluster: TestCluster, manager: string): Promise<readonly string[]> {
  const program = compileSender(cluster.folder);
  const networkState = await networkStateOfStore(cluster, manager);
  const { hosts } = await status(cluster.name);
  const nameServerPort = await chooseNameServerPort();
  const found = cluster.hosts.map(async (host): Promise<readonly string[]> => {
    const peer = networkState.peers.find(({ hostname }) => hostname === host);
    const pid = hosts.find((candidate) => candidate.host === host)?.pid;
    if (peer === undefined || pid === undefined) return [`${host} is not in the network state, or off`];
    const { id: nodeId, dataPathAddress } = peer;
    const facts: NodeFacts = {
      nodeId,
      dataPathAddress,
      dataPathPort: DEFAULT_DATA_PATH_PORT,
      nameServerPort,
    };
    const send = senderOf(program, pid);
    const { additions, removals } = reconcile(planNode(networkState, facts), await readKernelState(send));
    const orphans = orphanConnections(await readConnections(send, UDP_FLOWS), networkState);
    return [
      ...[...additions, ...removals].map(({ description }) => `${host}: ${description}`),
      ...(await meshDifference(cluster, host, networkState, facts, send)),
      ...orphans.map((orphan) => `${host}: a connection to ${orphan.replyAddress}, which no task has`),
    ];
  });
  return (await Promise.all(found)).flat();
}

async function meshDifference(
  cluster: TestCluster,
  host: string,
  networkState: NetworkState,
  facts: NodeFacts,
  send: SendNetlink,
): Promise<readonly string[]> {
  const runNft = async (argv: readonly string[]): Promise<string> => {
    const { stdout, exitCode, stderr } = await execInHost(cluster.name, host, ['nft', ...argv]);
    if (exitCode !== 0) throw new Error(`${host}: the ruleset cannot be listed: ${stderr}`);
    return stdout;
  };
  const change = await compareMesh(
    { send, runNft, hasIpv6: () => Promise.resolve(true) },
    planMesh(networkState, facts),
  );
  if (change.kind === 'none') return [];
  if (change.kind === 'script') return [`${host}: the rules are not the planned ones`];
  return Object.entries(change.differences).flatMap(([family, { gone, added }]) => [
    ...gone.map((element) => `${host}: ${family} too much: ${JSON.stringify(element)}`),
    ...added.map((element) => `${host}: ${family} too little: ${JSON.stringify(element)}`),
  ]);
}

/** Returns log lines about repaired parts of the network. Any such repair is an error. */
export async function repairs(cluster: TestCluster): Promise<readonly string[]> {
  const found = cluster.hosts.map(async (host) => {
    const text = await readFile(hostPaths(cluster.name, host).log, 'utf8').catch(() => '');
    return text
      .split('\n')
      .filter((line) => line.includes(REPAIRED))
      .map((line) => `${host}: ${line}`);
  });
  return (await Promise.all(found)).flat();
}
