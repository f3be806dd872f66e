import { encryptedPortsText } from '../cluster/encryption-texts.ts';
import { formatDuration } from '../text/units.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';
import {
  addressProblem,
  encrypts,
  handshakeProblem,
  hiddenEnds,
  type PathEnd,
  type PathFacts,
  type PathOrigin,
  type PathSettings,
  type Problem,
  packetProblem,
} from './path-check.ts';

/** A TCP port of one node, tested from another. */
export interface TestedPort {
  readonly port: number;
  readonly reached: boolean;
}

/** The results of testing the connections between this node and another one. */
export interface PeerFacts extends PathFacts {
  /** The ports of the other node, tested from this node. */
  readonly there: readonly TestedPort[];
  /** The ports of this node, tested from the other node. */
  readonly back: readonly TestedPort[];
  /** False if the other node did not answer, or does not support the test. */
  readonly wasAsked: boolean;
  /** How far the other clock is ahead; absent when unknown. */
  readonly clockAheadMs?: number;
}

/** If clocks differ by more, nodes reject new certificates and use different keys for encrypted networks. */
const MAX_CLOCK_MS = 5 * 60_000;
const NOTABLE_CLOCK_MS = 5_000;

const SET_CLOCK = 'timedatectl set-ntp true, on the node whose clock is wrong';

function closedPorts(ports: readonly TestedPort[]): readonly number[] {
  return ports.filter(({ reached }) => !reached).map(({ port }) => port);
}

function clockFinding(subject: string, aheadMs: number): readonly Finding[] {
  const skewMs = Math.abs(aheadMs);
  if (skewMs < NOTABLE_CLOCK_MS) return [];
  const text = `its clock is ${formatDuration(skewMs)} ${aheadMs > 0 ? 'ahead of' : 'behind'} this one`;
  return skewMs < MAX_CLOCK_MS
    ? [warningFinding(subject, `${text}: timestamps in logs do not match`, SET_CLOCK)]
    : [
        errorFinding(
          subject,
          `${text}: certificates are refused, and encrypted networks lose packets`,
          SET_CLOCK,
        ),
      ];
}

function portProblems({ address, there, back }: PeerFacts): readonly Problem[] {
  const listed = (ports: readonly number[]) => ports.map((port) => `${port}/tcp`).join(', ');
  const problem = (ports: readonly number[], text: string, owner: string): readonly Problem[] => {
    const remedy = `open ${ports.join(', ')}/tcp of ${owner} in the firewall between the nodes; run skep system check on that node too`;
    return ports.length === 0 ? [] : [{ state: 'fails', text: `${text} on ${listed(ports)}`, remedy }];
  };
  return [
    ...problem(closedPorts(there), `${address} does not answer`, address),
    ...problem(closedPorts(back), 'it cannot reach this node', 'this node'),
  ];
}

/** Returns the node whose address explains why nothing passes: one that no connection reaches, behind a router. */
function unreachableEnd(origin: PathOrigin, peer: PeerFacts): PathEnd | undefined {
  if (encrypts(origin) || peer.smallPacket === true) return undefined;
  return hiddenEnds(origin, peer).find((end) => {
    // The peer connects back to the source of a request, which one-to-one NAT lets through.
    if (end === origin && peer.seenAddress === undefined) return peer.smallPacket === false;
    const ports = end === peer ? peer.there : peer.back;
    return ports.length === 0 ? peer.smallPacket === false : ports.every(({ reached }) => !reached);
  });
}

function problemsOf(
  origin: PathOrigin,
  peer: PeerFacts,
  settings: PathSettings,
  transferPort: number,
): readonly Problem[] {
  const handshake = handshakeProblem(origin, peer, settings.dataPathPort);
  if (handshake?.state === 'fails') {
    // Only the ports of managers are outside WireGuard. All else fails for the same reason.
    const there = peer.there.filter(({ port }) => port !== transferPort);
    return [handshake, ...portProblems({ ...peer, there, back: [] })];
  }
  const hidden = unreachableEnd(origin, peer);
  const problems =
    hidden === undefined
      ? [...portProblems(peer), packetProblem(origin, peer, settings)]
      : [addressProblem(hidden, origin)];
  return [...problems, handshake].filter((problem) => problem !== undefined);
}

export function downFinding({ nodeId, hostname, address }: PathEnd): Finding {
  return errorFinding(
    `node ${hostname || address}`,
    'it is down: the managers do not hear from it',
    `start it, and run skep system check there; if it is gone for good, skep node rm ${nodeId}`,
  );
}

/** Returns a finding for each problem with the connections to another node, or one `fine` finding if there is none. */
export function peerFindings(
  origin: PathOrigin,
  peer: PeerFacts,
  settings: PathSettings & { readonly transferPort: number },
): readonly Finding[] {
  const { hostname, address, there, back, wasAsked, smallPacket, largeBytes } = peer;
  const subject = `node ${hostname || address}`;
  const problems = [
    ...problemsOf(origin, peer, settings, settings.transferPort).map((problem) => ({ subject, ...problem })),
    ...clockFinding(subject, peer.clockAheadMs ?? 0),
  ];
  if (problems.length > 0) return problems;
  const ports = [...new Set([...there, ...back].map(({ port }) => `${port}/tcp`))];
  const udp = encrypts(origin) ? encryptedPortsText(settings.dataPathPort) : `${settings.dataPathPort}/udp`;
  const overlay = smallPacket === undefined ? [] : [`${udp} with ${largeBytes} bytes`];
  const prefix = wasAsked ? 'both nodes reach each other on' : 'answers on';
  const note = smallPacket === undefined ? '; the overlay was not tested (apt-get install iputils-ping)' : '';
  const tasks = peer.taskPacket === true ? '; its tasks answer' : '';
  return [okFinding(subject, `${prefix} ${[...ports, ...overlay].join(', ')}${tasks}${note}`)];
}
