// The additional cost of a new connection because it is counted for its service.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { planMesh } from '../agent/network/mesh/core/mesh-plan.ts';
import { MESH_TABLE, meshChains, renderTable } from '../agent/network/mesh/core/mesh-ruleset.ts';
import type { NetworkState } from '../lib/domain/assignment.ts';
import { projectRoot } from '../platform/project.ts';
import { inOwnNetwork, networksOfOneNode } from './own-network.ts';
import { median } from './statistics.ts';

const ROUNDS = 10;
/** Fewer than the limit of tracked connections in the kernel. */
const FLOWS = 100_000;
const ADDRESS = '198.18.0.1';
const FIRST_PORT = 9_000;
const UDP = 17;
const GOAL = 0.05;

/** Creates services with one port and one task each. Packets to the tasks are dropped by a device without a link. */
function servicesOf(count: number): NetworkState {
  const ids = Array.from({ length: count }, (_, place) => `service${place}`);
  const ingress = { id: 'ingress', name: 'ingress', subnet: '10.77.0.0/16', internal: false, ingress: true };
  return {
    ...networksOfOneNode([{ kind: 'network', ...ingress }]),
    balancers: ids.map((id, place) => ({
      ...{ kind: 'balancer', id, name: id, mode: 'dnsrr', vips: [] },
      ports: [{ protocol: 'udp', targetPort: 80, publishedPort: FIRST_PORT + place, publishMode: 'ingress' }],
    })),
    backends: ids.map((serviceId, place) => ({
      ...{ kind: 'backend', id: `task${place}`, serviceId, nodeId: 'self', taskName: '', ready: true },
      attachments: [{ networkId: 'ingress', address: `10.77.${place >> 8}.${place & 255}`, aliases: [] }],
    })),
  };
}

/** Returns the rules of a node, which do not count connections of the second service. */
function rulesWithout(networkState: NetworkState): string {
  const { ip } = planMesh(networkState, { nodeId: 'self', dataPathPort: 4789 });
  const rules = meshChains(ip).get('port_1')?.rules ?? [];
  const uncounted = rules.filter((rule) => !rule.startsWith('counter'));
  const key = `${UDP} . ${FIRST_PORT + 1}`;
  return [
    renderTable(ip),
    `add chain ip ${MESH_TABLE} uncounted`,
    ...uncounted.map((rule) => `add rule ip ${MESH_TABLE} uncounted ${rule}`),
    `delete element ip ${MESH_TABLE} ports { ${key} }`,
    `add element ip ${MESH_TABLE} ports { ${key} : goto uncounted }`,
    '',
  ].join('\n');
}

/** Returns nanoseconds per flow, in pairs: with and without counting. */
function measure(program: string, services: number): readonly (readonly [number, number])[] {
  const input = rulesWithout(servicesOf(services));
  const ports = [FIRST_PORT, FIRST_PORT + 1].map(String);
  // Each round uses a new namespace without tracked connections.
  const script = `ip link set lo up; ip link add d0 type bridge; ip addr add ${ADDRESS}/16 dev d0; ip link set d0 up
    ip route add 10.77.0.0/16 dev d0; for last in 0 1; do ip neigh add 10.77.0.$last lladdr 02:00:00:00:00:01 dev d0; done
    nft -f -; exec "$@"`;
  const argv = ['--net', 'sh', '-ec', script, 'sh', program, ADDRESS, ...ports, String(FLOWS)];
  const lines = execFileSync('unshare', argv, { input, encoding: 'utf8' }).trim().split('\n');
  const figures = [0, 1].map((which) =>
    lines.flatMap((line) => (line.startsWith(`${which} `) ? [Number(line.slice(2))] : [])),
  );
  const [counted = [], plain = []] = figures;
  return counted.map((ns, place) => [ns, plain[place] ?? Number.NaN] as const);
}

/** Prints the additional cost of counting, with few and with many services. */
export async function benchCountedConnections(): Promise<void> {
  await inOwnNetwork('counted-connections', async (folder) => {
    const program = join(folder, 'new-flows');
    const source = join(projectRoot(), 'bench', 'mesh', 'new-flows.c');
    execFileSync('gcc', ['-O2', '-Wall', '-Wextra', '-Werror', '-o', program, source]);
    console.log('processor time of a new flow through a published port, ns');
    for (const services of [2, 5_000]) {
      const pairs = Array.from({ length: ROUNDS }, () => measure(program, services)).flat();
      const plain = median(pairs.map(([, ns]) => ns));
      const more = median(pairs.map(([counted, ns]) => counted - ns));
      const share = `${((more / plain) * 100).toFixed(1)} %`;
      console.log(
        `  ${String(services).padStart(5)} services   ${plain.toFixed(0)}, counting adds ${more.toFixed(0)} (${share})   goal: ${GOAL * 100} %`,
      );
    }
  });
}
