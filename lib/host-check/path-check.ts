// Why the packets of tasks do not pass between two nodes: their addresses, the encryption, or the size of packets.
import { ENCRYPT_COMMAND, encryptedPortsText } from '../cluster/encryption-texts.ts';
import { shortList } from '../lists.ts';
import { encryptionStageOf, sendsEncrypted } from '../network/node-encryption.ts';
import { isPublicAddress } from '../network/public-address.ts';
import { counted } from '../text/units.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';

export interface PathEnd {
  readonly nodeId?: string;
  readonly hostname: string;
  /** The data path address. */
  readonly address: string;
  /** The address from which the node reaches the leader, if that is another one. */
  readonly seenAddress?: string;
}

/** What a node has found out about its path to another one. */
export interface PathFacts extends PathEnd {
  /** Whether packets passed the overlay in both directions; absent when this could not be tested. */
  readonly smallPacket?: boolean;
  /** Like `smallPacket`, for the largest packets that tasks send (`largeBytes`). */
  readonly largePacket?: boolean;
  readonly largeBytes: number;
  /** Whether a task on the other node answered; absent when it has none that could. */
  readonly taskPacket?: boolean;
  /** After a lost large packet: the largest of the usual MTUs with which packets pass; absent = none. */
  readonly passingMtu?: number;
  /** Absent = the stage is `off`. */
  readonly handshake?: {
    readonly hasKey: boolean;
    readonly reached: boolean;
    readonly silentPorts: readonly number[];
  };
}

/** The node that has made the tests. */
export interface PathOrigin extends PathEnd {
  /** Absent = `off`. */
  readonly encryptionStage?: string;
}

export interface PathReport {
  readonly origin: PathOrigin;
  readonly paths: readonly PathFacts[];
}

export interface PathSettings {
  readonly dataPathPort: number;
  /** This machine's interface to the other nodes. */
  readonly link: string;
  /** The MTU that repairs all paths; absent = each path has its own. */
  readonly commonMtu?: number;
}

export type Problem = Omit<Finding, 'subject'>;

export function encrypts({ encryptionStage }: PathOrigin): boolean {
  return sendsEncrypted(encryptionStageOf(encryptionStage));
}

/** Returns the ends that advertise an address from behind a router. Two nodes behind the same one need no other. */
export function hiddenEnds(origin: PathEnd, peer: PathEnd): readonly PathEnd[] {
  if (origin.seenAddress === peer.seenAddress) return [];
  return [peer, origin].filter(({ address, seenAddress }) => seenAddress && !isPublicAddress(address));
}

export function addressProblem({ hostname, address, seenAddress }: PathEnd, origin: PathOrigin): Problem {
  const isSwitching = encryptionStageOf(origin.encryptionStage) !== 'off';
  return {
    state: 'fails',
    text: `${hostname} advertises the private address ${address}, but connects from ${seenAddress}: other networks cannot reach it`,
    remedy: isSwitching
      ? 'the switch to encrypted traffic repairs this, but has not finished; skep info shows what it waits for'
      : `if all ports of ${seenAddress} lead to ${hostname}, join it again with --advertise-addr ${seenAddress}; otherwise ${ENCRYPT_COMMAND}`,
  };
}

function missingHandshake(origin: PathEnd, peer: PathFacts, dataPathPort: number): Omit<Problem, 'state'> {
  if (peer.handshake?.hasKey === false)
    return { text: `${peer.hostname} has no WireGuard`, remedy: `modprobe wireguard, on ${peer.hostname}` };
  const ports = encryptedPortsText(dataPathPort);
  if (peer.handshake?.silentPorts.length === 0) {
    return {
      text: `a firewall of ${origin.hostname} drops the packets that come out of WireGuard`,
      remedy: `accept the interfaces skep* there; skep system check on ${origin.hostname} shows the command`,
    };
  }
  const hidden = hiddenEnds(origin, peer);
  if (hidden.length === 2) {
    return {
      text: `the nodes are behind different routers (${origin.seenAddress} and ${peer.seenAddress})`,
      remedy: `forward ${ports} on one of the routers to its node`,
    };
  }
  const open = [origin, peer].filter((end) => !hidden.includes(end));
  return {
    text: `no WireGuard handshake on ${ports}`,
    remedy: `open ${ports} of ${open.map(({ address }) => address).join(' and ')} in the firewall between the nodes`,
  };
}

export function handshakeProblem(
  origin: PathOrigin,
  peer: PathFacts,
  dataPathPort: number,
): Problem | undefined {
  const { handshake } = peer;
  if (handshake === undefined) return undefined;
  if (handshake.reached) {
    if (handshake.silentPorts.length === 0) return undefined;
    const ports = `${handshake.silentPorts.join(',')}/udp`;
    const text = `no WireGuard handshake on ${ports}: the other port carries the traffic, and keys are not renewed`;
    return { state: 'worse', text, remedy: `open ${ports} in the firewall between the nodes` };
  }
  const { text, remedy } = missingHandshake(origin, peer, dataPathPort);
  return encrypts(origin)
    ? { state: 'fails', text: `${text}: tasks on the two nodes cannot reach each other`, remedy }
    : { state: 'worse', text: `${text}: the traffic of the swarm stays unencrypted`, remedy };
}

export function packetProblem(
  origin: PathOrigin,
  peer: PathFacts,
  settings: PathSettings,
): Problem | undefined {
  const { dataPathPort, link, commonMtu: mtu = peer.passingMtu } = settings;
  if (peer.smallPacket === false) {
    const ports = encrypts(origin) ? encryptedPortsText(dataPathPort) : `${dataPathPort}/udp`;
    return {
      state: 'fails',
      text: `no overlay packet returns from ${peer.address}: tasks on the two nodes cannot reach each other, unless its firewall only drops this test`,
      remedy: `open ${ports}, in both directions, in the firewall between the nodes; skep system check on that node prints the rules for its own`,
    };
  }
  if (peer.taskPacket === false) {
    return {
      state: 'fails',
      text: `the overlay reaches ${peer.hostname}, but its tasks do not answer ${origin.hostname}: their services only work on that node, unless the tasks themselves ignore ping`,
      remedy: `on ${peer.hostname}, run skep system check for its firewall, and ip rule for the rules of a VPN; beside Tailscale, it needs Skep 0.5.0 or later`,
    };
  }
  if (peer.largePacket !== false) return undefined;
  const text = `packets of ${peer.largeBytes} bytes are lost: small responses arrive, large ones hang`;
  // On one node alone, a smaller MTU would make it drop the full packets of its neighbours.
  const remedy =
    peer.passingMtu === undefined
      ? 'allow ICMP and fragments between the nodes'
      : `ip link set dev ${link} mtu ${mtu}, on every node with its own interface; it works within a minute. Then set it in the network configuration too`;
  return { state: 'fails', text, remedy };
}

/**
 * Returns a function that replaces a failed test with the one from the other node, if that has passed. Each test uses
 * both directions, so the overlay works, and only a firewall drops the echo request.
 */
export function confirmedByReverse(reports: readonly PathReport[]) {
  const passed = new Map(
    reports.flatMap(({ origin, paths }) =>
      paths.filter(({ smallPacket }) => smallPacket).map((path) => [`${origin.nodeId} ${path.nodeId}`, path]),
    ),
  );
  return <Path extends PathFacts>(origin: PathEnd, path: Path): Path => {
    const reverse = path.smallPacket === false ? passed.get(`${path.nodeId} ${origin.nodeId}`) : undefined;
    if (reverse === undefined) return path;
    const { largePacket, largeBytes, passingMtu } = reverse;
    return { ...path, smallPacket: true, largePacket, largeBytes, passingMtu };
  };
}

/** Returns the largest MTU with which the packets of all paths pass; undefined if no path needs a smaller one. */
export function commonMtuOf(paths: readonly PathFacts[]): number | undefined {
  const mtus = new Set(paths.flatMap(({ passingMtu }) => passingMtu ?? []));
  return mtus.size === 0 ? undefined : Math.min(...mtus);
}

/**
 * Returns the most important problem of a path whose TCP ports were not tested. `working` are the IDs of nodes whose
 * addresses work on another path.
 */
function pathProblem(
  origin: PathOrigin,
  peer: PathFacts,
  settings: PathSettings,
  working: ReadonlySet<string | undefined>,
): Problem | undefined {
  const handshake = handshakeProblem(origin, peer, settings.dataPathPort);
  if (handshake?.state === 'fails') return handshake;
  const suspects = peer.smallPacket === false && !encrypts(origin) ? hiddenEnds(origin, peer) : [];
  const hidden = suspects.find(({ nodeId }) => !working.has(nodeId));
  return hidden === undefined
    ? (packetProblem(origin, peer, settings) ?? handshake)
    : addressProblem(hidden, origin);
}

/** The reports of the other nodes, which a manager has asked for. */
export interface OtherPaths {
  readonly reports: readonly PathReport[];
  /** The names of the ready nodes without a report. */
  readonly untested: readonly string[];
}

/** A fault of one node concerns all of its pairs, so a swarm of 100 nodes still gets a line for each. */
const MAX_PAIR_FINDINGS = 100;

/** Returns a finding for each pair of nodes with a problem, except for the problems that `own` already shows. */
export function pairFindings(
  own: PathReport,
  { reports, untested }: OtherPaths,
  settings: PathSettings,
): readonly Finding[] {
  const working = new Set(own.paths.filter(({ smallPacket }) => smallPacket).map(({ nodeId }) => nodeId));
  const problemsOf = ({ origin, paths }: PathReport) =>
    paths.flatMap((peer) => {
      const problem = pathProblem(origin, peer, settings, working);
      if (problem === undefined) return [];
      const subject = `nodes ${[origin.hostname, peer.hostname].sort().join(', ')}`;
      const key = [origin.nodeId, peer.nodeId, problem.state].sort().join();
      return [[key, { subject, ...problem }] as const];
    });
  const byPair = new Map(reports.flatMap(problemsOf));
  for (const [key] of problemsOf(own)) byPair.delete(key);
  const rank = ({ state }: Finding) => (state === 'fails' ? 0 : 1);
  const all = [...byPair.values()].sort((left, right) => rank(left) - rank(right));
  const subject = 'other nodes';
  const more = all.length - MAX_PAIR_FINDINGS;
  const withoutPing = reports.filter(({ paths }) =>
    paths.some(({ smallPacket }) => smallPacket === undefined),
  );
  const missing = [...untested, ...withoutPing.map(({ origin }) => origin.hostname)];
  const findings = [
    ...all.slice(0, MAX_PAIR_FINDINGS),
    ...(more > 0
      ? [
          errorFinding(
            subject,
            `${counted(more, 'more pair')} with problems`,
            'repair these, and check again',
          ),
        ]
      : []),
    ...(missing.length > 0
      ? [warningFinding(subject, `not tested from ${shortList(missing)}`, 'run skep system check there')]
      : []),
  ];
  if (findings.length > 0 || reports.length < 2) return findings;
  return [
    okFinding(subject, `${counted(reports.length, 'node')} exchange full-size packets with each other`),
  ];
}
