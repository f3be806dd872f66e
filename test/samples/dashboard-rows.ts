import type { NodeRow, ServiceRow, Tables, TaskRow } from '../../dashboard/protocol.ts';

/** Returns a node in the format of the dashboard. */
export function nodeRow(name: string, fields: Partial<NodeRow> = {}): NodeRow {
  return {
    ...{ id: `node-${name}`, name, role: 'worker', isLeader: false, isReachable: false },
    ...{ availability: 'active', state: 'ready', message: '', address: '192.0.2.1', version: '0.1.0' },
    ...{ platform: 'linux/amd64', nanoCpus: 4e9, memoryBytes: 8 * 1024 ** 3, labels: {} },
    ...fields,
  };
}

/** Returns a service in the format of the dashboard. */
export function serviceRow(name: string, fields: Partial<ServiceRow> = {}): ServiceRow {
  return {
    ...{ id: `service-${name}`, version: 1, name, stack: '', mode: 'replicated', image: `${name}:1` },
    ...{ running: 1, desired: 1, ports: [], domains: [], networks: [], files: [], volumes: [] },
    ...fields,
  };
}

/** Returns a running task in the format of the dashboard. */
export function taskRow(service: string, slot: number, node: string, fields: Partial<TaskRow> = {}): TaskRow {
  return {
    ...{ id: `${service}-${slot}`, serviceId: `service-${service}`, slot },
    ...{ nodeId: node === '' ? '' : `node-${node}`, state: 'RUNNING', desiredState: 'RUNNING' },
    ...{ sinceMs: 1_700_000_000_000, message: '', version: 1, image: 'web:1' },
    ...fields,
  };
}

/** Returns nodes with this number of tasks each, which belong to services with ten tasks. */
export function manyRows(nodes: number, tasksEach: number): Tables {
  const services = Math.ceil((nodes * tasksEach) / 10);
  return {
    nodes: Array.from({ length: nodes }, (_, at) => nodeRow(`n${at + 1}`)),
    services: Array.from({ length: services }, (_, at) =>
      serviceRow(`s${at + 1}`, { running: 10, desired: 10 }),
    ),
    tasks: Array.from({ length: nodes * tasksEach }, (_, at) =>
      taskRow(`s${(at % services) + 1}`, Math.floor(at / services) + 1, `n${(at % nodes) + 1}`),
    ),
    networks: [],
    files: [],
  };
}
