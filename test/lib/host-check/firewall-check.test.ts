import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { chainThatCutsOff, firewallFindings } from '../../../lib/host-check/firewall-check.ts';
import type { FirewallUse } from '../../../lib/host-check/firewall-needs.ts';
import { firewallOf } from '../../../lib/host-check/machine-texts.ts';
import { parseNftTable } from '../../../lib/host-check/nft-verdict.ts';
import { DEFAULT_PORTS } from '../../../lib/network/ports.ts';
import { skipReason } from '../../agent/network/overlay-hosts.ts';

const USE: FirewallUse = {
  ...{ ports: DEFAULT_PORTS, isWorker: false, link: 'eth0', hasDomains: true, dashboardPort: 8443 },
  nodes: [['192.0.2.2'], ['192.0.2.3']],
};
const PROGRAMS = { nftVersion: '1.0.6', hasIptables: true };

function ruleset(input = '', forward = '', table = 'filter'): string {
  const chain = (hook: string, rules: string) =>
    `chain ${hook} { type filter hook ${hook} priority 0; policy drop; ct state established,related accept; iif lo accept\n${rules}\n}`;
  return `table inet ${table} {\n${chain('input', input)}\n${chain('forward', forward)}\n}\n`;
}

/** Loads rules in a new network namespace, runs commands there, and returns its chains. */
function chainsOf(rules: string, commands: readonly string[] = []) {
  const script = ['set -e', 'nft -f -', ...commands, 'nft -j list ruleset'].join('\n');
  const listing = execFileSync('unshare', ['-n', 'sh', '-c', `cat | (${script})`], {
    input: rules,
    encoding: 'utf8',
  });
  return firewallOf(listing).chains.map((chain) => ({ ...chain, content: parseNftTable(listing) }));
}

function problems(rules: string, use = USE, commands: readonly string[] = []) {
  const chains = chainsOf(rules, commands);
  return firewallFindings({ ...PROGRAMS, hasUfw: false, chains }, use).filter(
    ({ state }) => state !== 'fine',
  );
}

const advice = (rules: string, use = USE) => problems(rules, use).map(({ remedy }) => remedy);

describe("the check of a user's nftables rules", { skip: skipReason() }, () => {
  it('finds nothing after its own advice', () => {
    for (const stage of ['off', 'accepted', 'required'] as const) {
      for (const rules of [ruleset(), ruleset('reject', 'counter drop')]) {
        const commands = advice(rules, { ...USE, stage });
        assert.equal(commands.length, 2);
        assert.deepEqual(problems(rules, { ...USE, stage }, commands), []);
      }
    }
  });

  it('opens the ports of the swarm only to nodes, and with encryption the plain ones only inside WireGuard', () => {
    const rulesAt = (stage: 'off' | 'required') =>
      [...(advice(ruleset(), { ...USE, stage })[0] ?? '').matchAll(/input (.*?) accept/g)].map(
        ([, rule]) => rule,
      );
    const nodes = 'ip saddr { 192.0.2.2, 192.0.2.3 }';
    const inner = 'iifname "skep-wg*" ip saddr 247.83.0.0/16';
    const others = [
      'iifname "skep0" icmp type echo-request',
      'iifname "skt*" meta l4proto { tcp, udp } th dport 53',
      'tcp dport { 80, 443 }',
    ];
    const [managers, wireguard] = [`${nodes} tcp dport { 2377, 2378 }`, `${nodes} udp dport { 4790, 4791 }`];
    assert.deepEqual(rulesAt('off'), [
      managers,
      `${nodes} udp dport 4789`,
      `${nodes} tcp dport 7946`,
      wireguard,
      ...others,
    ]);
    assert.deepEqual(rulesAt('required'), [
      ...[
        managers,
        wireguard,
        `${inner} udp dport 4789`,
        `${inner} tcp dport 7946`,
        `${inner} tcp dport 8443`,
      ],
      ...others,
    ]);
  });

  it('asks only for what is missing', () => {
    const input = [
      'ip saddr 192.0.2.0/24 tcp dport { 2377, 2378, 7946 } accept',
      // The overlay's packets are untracked.
      'ip saddr 192.0.2.0/24 udp dport 4789-4791 ct state new accept',
      'iifname vmap { "skep0": accept }',
      'iifname "skt*" accept',
      'ip saddr 198.51.100.7 tcp dport { 80, 443 } limit rate 9/second accept',
    ];
    assert.match(
      advice(ruleset(input.join('\n'), 'accept')).join(),
      /^nft 'add rule inet filter input ip saddr \{[^;]*\} udp dport 4789 accept' /,
    );
    assert.match(advice(ruleset('iifname "skt*" accept')).join(), /dport \{ 80, 443 \}/);
  });

  it('names no port without a source, also for firewalld and before a second node joins', () => {
    const [command = ''] = advice(ruleset('', '', 'firewalld'));
    assert.match(command, /source address=192.0.2.3 port port=7946 .*--add-interface=skep-wg\+/);
    assert.deepEqual(command.match(/--add-port=\S+/g), ['--add-port=80/tcp', '--add-port=443/tcp']);
    const [first] = problems(ruleset(), { ...USE, nodes: [] });
    assert.match(`${first?.state} ${first?.remedy}`, /^worse .* ip saddr ADDRESS_OF_NEW_NODE tcp/);
  });
});

describe('the check of ufw', () => {
  it('asks for the ports of new nodes and of domains until they are open', () => {
    const remedies = (...openPorts: (readonly [number, number])[]) =>
      firewallFindings({ ...PROGRAMS, hasUfw: true, chains: [], openPorts }, USE).map(({ remedy }) => remedy);
    assert.deepEqual(remedies(), [
      'ufw allow proto tcp from ADDRESS_OF_NEW_NODE to any port 2377',
      'ufw allow 80,443/tcp',
    ]);
    assert.deepEqual(remedies([80, 443], [2377, 2378]), ['']);
  });
});

describe('a forward chain that drops by default', { skip: skipReason() }, () => {
  const forwardChains = (rule: string) =>
    chainsOf(ruleset('', rule)).filter(({ hook }) => hook === 'forward');

  it('leaves the verdict to a program that reads a queue', () => {
    // Not every kernel can load this rule.
    const content = { rules: { forward: [[{ queue: { num: 0 } }]] }, sets: {} };
    assert.equal(chainThatCutsOff(forwardChains('').map((chain) => ({ ...chain, content }))), undefined);
  });

  it('cuts its node off', () => {
    assert.equal(chainThatCutsOff(forwardChains('')), 'inet filter forward');
  });

  for (const rule of [
    'ip saddr 10.0.0.0/8 accept',
    'iifname { "skt*", "skep0" } accept',
    'iifname != "eth0" accept',
    'iifname . ip daddr { "skep0" . 10.0.0.2 } accept',
    'meta mark 1 accept',
  ]) {
    it(`does not with ${rule}`, () => {
      assert.equal(chainThatCutsOff(forwardChains(rule)), undefined);
    });
  }
});
