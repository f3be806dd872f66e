import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Finding } from '../../../lib/host-check/finding.ts';
import { type PathEnd, type PathOrigin, pairFindings } from '../../../lib/host-check/path-check.ts';
import { type PeerFacts, peerFindings } from '../../../lib/host-check/peer-check.ts';

const SETTINGS = { dataPathPort: 4789, transferPort: 7946, link: 'eth0' };
const server = (name: string, last: number) => ({
  nodeId: name,
  hostname: name,
  address: `203.0.113.${last}`,
});
const [A, B, C] = [server('a', 1), server('b', 2), server('c', 3)];
const HOME = { nodeId: 'home', hostname: 'home', address: '192.168.1.5', seenAddress: '198.51.100.7' };
const OFFICE = { nodeId: 'office', hostname: 'office', address: '192.168.2.5', seenAddress: '198.51.100.8' };
const [OPEN, CLOSED] = [[{ port: 7946, reached: true }], [{ port: 7946, reached: false }]];
const DEAD = { there: CLOSED, back: [], wasAsked: false, smallPacket: false, largePacket: false };

function peer(end: PathEnd, changes: Partial<PeerFacts> = {}): PeerFacts {
  const passing = { smallPacket: true, largePacket: true, largeBytes: 1450 };
  return { ...end, ...passing, there: OPEN, back: OPEN, wasAsked: true, ...changes };
}

const lines = (findings: readonly Finding[]) =>
  findings.map(({ subject, state, text, remedy }) => `${subject} ${state}: ${text} → ${remedy}`).join('\n');
const check = (origin: PathOrigin, facts: PeerFacts) => lines(peerFindings(origin, facts, SETTINGS));
const encrypting = (end: PathEnd, encryptionStage = 'required') => ({ ...end, encryptionStage });
const handshake = (reached: boolean, ...silentPorts: number[]) => ({
  handshake: { hasKey: true, reached, silentPorts },
});

describe('the check of another node', () => {
  it('does not advise encryption during the switch to it', () => {
    const found = check(encrypting(A, 'accepted'), peer(HOME, DEAD));
    assert.match(found, /home advertises .*has not finished/);
    assert.doesNotMatch(found, /--encrypt/);
  });

  it('blames a private address and not the firewall, on both nodes', () => {
    const seenFromHome = peer(A, { back: CLOSED, smallPacket: false });
    for (const found of [
      check(A, peer(HOME, DEAD)),
      check(HOME, seenFromHome),
      check(HOME, { ...seenFromHome, back: OPEN }),
    ]) {
      assert.match(found, /^node \w+ fails: home advertises .*--advertise-addr 198.51.100.7.*--encrypt$/);
      assert.doesNotMatch(found, /firewall/);
    }
  });

  it('blames the firewall if the private address answers, or both nodes are behind one router', () => {
    assert.match(check(A, peer(HOME, { smallPacket: false })), /open 4789\/udp/);
    assert.match(check({ ...OFFICE, seenAddress: HOME.seenAddress }, peer(HOME, DEAD)), /open 7946\/tcp/);
  });

  it('accepts a worker behind a router with encryption', () => {
    assert.match(check(encrypting(A), peer(HOME, handshake(true))), /^node home fine: .*4790,4791\/udp with/);
  });

  it('gives one reason for a missing handshake', () => {
    const blocked = { ...DEAD, ...handshake(false, 4790, 4791) };
    assert.match(
      check(encrypting(A), peer(B, blocked)),
      /^node b fails: .*udp of 203.0.113.1 and 203.0.113.2 in.*$/,
    );
    assert.match(check(encrypting(A), peer(HOME, blocked)), /^.*udp of 203.0.113.1 in the firewall.*$/);
    assert.match(check(encrypting(OFFICE), peer(HOME, blocked)), /^.*behind different routers.*forward.*$/);
    const waiting = check(encrypting(A, 'accepted'), peer(B, handshake(false, 4790, 4791)));
    assert.match(waiting, /^node b worse: .*stays unencrypted/);
  });

  it('warns if only one port of WireGuard is open', () => {
    assert.match(
      check(encrypting(A), peer(B, handshake(true, 4791))),
      /worse: .*not renewed → open 4791\/udp/,
    );
  });
});

describe('the check of all pairs', () => {
  const lossy = { largePacket: false, passingMtu: 1400 };

  it('names a pair once, and leaves out those that the node has reported itself', () => {
    const reports = [
      { origin: B, paths: [peer(A, lossy), peer(C, lossy)] },
      { origin: C, paths: [peer(A), peer(B, lossy)] },
    ];
    const own = { origin: A, paths: [peer(B, lossy), peer(C)] };
    assert.match(
      lines(pairFindings(own, { reports, untested: ['d'] }, { ...SETTINGS, commonMtu: 1350 })),
      /^nodes b, c fails: .*→ ip link set dev eth0 mtu 1350, .*\nother nodes worse: not tested from d .*$/,
    );
  });

  it('only blames a private address that the manager cannot reach either', () => {
    const others = { reports: [{ origin: B, paths: [peer(HOME, DEAD)] }], untested: [] };
    const found = (home: PeerFacts) => lines(pairFindings({ origin: A, paths: [home] }, others, SETTINGS));
    assert.match(found(peer(HOME, DEAD)), /home advertises the private address/);
    assert.match(found(peer(HOME)), /open 4789\/udp/);
  });

  it('has a limited length if no pair of 100 nodes works', () => {
    const all = Array.from({ length: 100 }, (_, place) => server(`n${place}`, place));
    const reports = all.map((origin) => ({
      origin,
      paths: all.filter((end) => end !== origin).map((end) => peer(end, DEAD)),
    }));
    const findings = pairFindings({ origin: A, paths: [] }, { reports, untested: [] }, SETTINGS);
    assert.deepEqual([findings.length, findings.at(-1)?.text], [101, '4850 more pairs with problems']);
  });
});
