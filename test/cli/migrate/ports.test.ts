import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { endFlowsScript } from '../../../cli/migrate/ports.ts';
import { requireCommand } from '../../../playground/command.ts';

/** The machine is 192.0.2.1. There are more flows than fit into one answer of the kernel. */
const SEND = `ip link set lo up
ip link add near type veth peer name far
ip address add 192.0.2.1/24 dev near
ip link set near up
ip link set far up
nft 'table ip t { chain c { type filter hook output priority 0; ct state new accept; }; }'
for count in $(seq 500); do echo >/dev/udp/192.0.2.1/53; done
for target in 192.0.2.1/54 192.0.2.1/55 192.0.2.2/53; do echo >/dev/udp/$target; done`;

describe('the handover of UDP ports', { skip: process.getuid?.() !== 0 && 'needs root' }, () => {
  it('ends the flows to these ports, but not those to other ports or machines', async () => {
    const script = [SEND, endFlowsScript([53, 54]), 'cat /proc/net/nf_conntrack'].join('\n');
    const table = await requireCommand(['unshare', '--net', 'bash', '-ec', script]);
    const left = [...table.matchAll(/udp .*?dst=(\S+) \S+ dport=(\d+)/g)].map(
      ([, host, port]) => `${host}:${port}`,
    );
    assert.deepEqual(left.sort(), ['192.0.2.1:55', '192.0.2.2:53']);
  });
});
