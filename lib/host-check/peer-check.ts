import { formatDuration } from '../text/units.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';

/** A TCP port of one node, tested from another. */
export interface TestedPort {
  readonly port: number;
  readonly reached: boolean;
}

/** The results of testing the connections between this node and another one. */
export interface PeerFacts {
  readonly hostname: string;
  readonly address: string;
  /** The ports of the other node, tested from this node. */
  readonly there: readonly TestedPort[];
  /** The ports of this node, tested from the other node. */
  readonly back: readonly TestedPort[];
  /** False if the other node did not answer, or does not support the test. */
  readonly wasAsked: boolean;
  /** Whether packets passed the overlay in both directions; absent when this could not be tested. */
  readonly smallPacket?: boolean;
  /** Like `smallPacket`, for the largest packets that tasks send (`largeBytes`). */
  readonly largePacket?: boolean;
  readonly largeBytes: number;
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

/**
 * Returns a finding for each problem with the connections to another node, or one `fine` finding if there is none.
 * `dataPathPort` is the UDP port of the overlay.
 */
export function peerFindings(peer: PeerFacts, dataPathPort: number): readonly Finding[] {
  const { hostname, address, there, back, wasAsked, smallPacket, largePacket, largeBytes } = peer;
  const subject = `node ${hostname || address}`;
  const openPortRemedy = (port: string) =>
    `open ${port} in the firewall between the nodes; run skep system check on that node too`;
  const problems: Finding[] = [];
  const closedThere = closedPorts(there);
  if (closedThere.length > 0) {
    const text = `${address} does not answer on ${closedThere.map((port) => `${port}/tcp`).join(', ')}`;
    problems.push(errorFinding(subject, text, openPortRemedy(`${closedThere.join(', ')}/tcp of ${address}`)));
  }
  const closedHere = closedPorts(back);
  if (closedHere.length > 0) {
    const text = `it cannot reach this node on ${closedHere.map((port) => `${port}/tcp`).join(', ')}`;
    problems.push(errorFinding(subject, text, openPortRemedy(`${closedHere.join(', ')}/tcp of this node`)));
  }
  if (smallPacket === false) {
    const text = `no overlay packet returns from ${address}: tasks on the two nodes cannot reach each other`;
    problems.push(errorFinding(subject, text, openPortRemedy(`${dataPathPort}/udp, in both directions,`)));
  } else if (largePacket === false) {
    const text = `packets of ${largeBytes} bytes are lost: small responses arrive, large ones hang`;
    const remedy = `allow ICMP between the nodes, or lower the MTU of the interface with this node's address`;
    problems.push(errorFinding(subject, text, remedy));
  }
  problems.push(...clockFinding(subject, peer.clockAheadMs ?? 0));
  if (problems.length > 0) return problems;
  const ports = [...new Set([...there, ...back].map(({ port }) => `${port}/tcp`))];
  const overlay = smallPacket === undefined ? [] : [`${dataPathPort}/udp with ${largeBytes} bytes`];
  const prefix = wasAsked ? 'both nodes reach each other on' : 'answers on';
  const note = smallPacket === undefined ? '; the overlay was not tested (apt-get install iputils-ping)' : '';
  return [okFinding(subject, `${prefix} ${[...ports, ...overlay].join(', ')}${note}`)];
}
