import * as fc from 'fast-check';
import { KEEP_ALL } from '../../../lib/backups/retention.ts';
import { DEFAULT_CLUSTER_SPEC, DEFAULT_UPDATE_POLICY } from '../../../lib/defaults.ts';
import type { Change, Node, Service, StoreObject, Task } from '../../../lib/domain/objects.ts';
import { blankTaskSpec } from '../../../lib/services/blank-service.ts';
import { newStatus } from '../../../manager/rules/stacks/repository-rules.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import type { Transaction } from '../../../proto/messages.ts';
import { clusterSample } from '../../samples/cluster.ts';
import { nodeDescription } from '../../samples/node.ts';

const META = { version: 0, createdAtMs: 0, updatedAtMs: 0 };

const BLANK = blankTaskSpec('web:1');
const TASK_SPEC: Task['spec'] = {
  ...BLANK,
  container: { ...BLANK.container, args: ['serve'], env: ['A=1'], labels: { tier: 'front' } },
  reservations: { memoryBytes: 1024 },
};

/** Returns a task with all required fields. */
export function sampleTask(id: string, serviceId: string, nodeId: string, slot = 1): Task {
  return {
    ...META,
    kind: 'task',
    id,
    serviceId,
    serviceName: `name of ${serviceId}`,
    slot,
    nodeId,
    spec: TASK_SPEC,
    specVersion: 1,
    desiredState: 'RUNNING',
    status: { state: 'NEW', timestampMs: 5, message: 'created' },
    statusAppliedAtMs: 5,
    attachments: [],
    ports: [],
  };
}

const DESCRIPTION = nodeDescription('h1', {
  ...{ hostRoutes: [], encryptionKeys: [], trustedRoots: [], volumes: [] },
});

/** Returns a manager that supports this log format. */
export function sampleManager(id: string, logFormat?: number): Node {
  return {
    ...META,
    kind: 'node',
    id,
    spec: { role: 'manager', availability: 'active', labels: {} },
    description: logFormat === undefined ? DESCRIPTION : { ...DESCRIPTION, logFormat },
    status: { state: 'ready', message: '', address: '' },
    routerAddress: '',
    certificateExpiresAtMs: 0,
  };
}

/** Returns a service with two replicas. */
export function sampleService(id: string, name: string): Service {
  return {
    ...META,
    kind: 'service',
    id,
    spec: {
      name,
      labels: {},
      mode: { kind: 'replicated', replicas: 2 },
      task: TASK_SPEC,
      update: DEFAULT_UPDATE_POLICY,
      rollback: DEFAULT_UPDATE_POLICY,
      endpoint: { mode: 'vip', ports: [] },
    },
    specVersion: 1,
  };
}

/** Returns a minimal object of this kind. */
export function sampleObject(kind: StoreObject['kind'], id: string, note: string): StoreObject {
  switch (kind) {
    case 'task':
      return sampleTask(id, note, note);
    case 'node':
      return {
        ...META,
        kind,
        id,
        spec: { role: 'worker', availability: 'active', labels: { note } },
        status: { state: 'ready', message: note, address: '' },
        routerAddress: '',
        certificateExpiresAtMs: 0,
      };
    case 'network':
      return {
        ...META,
        kind,
        id,
        spec: {
          name: note,
          labels: {},
          driver: 'overlay',
          auxAddresses: {},
          options: {},
          internal: false,
          attachable: false,
          ingress: false,
        },
        subnet: '',
        moreSubnets: [],
      };
    case 'volume':
      return { ...META, kind, id, spec: { name: id, labels: { note }, scope: 'one-node' }, nodeId: '' };
    case 'certificate': {
      const empty = { names: [note], source: 'acme', chainPem: '', keyPem: '' } as const;
      return { ...META, kind, id, ...empty, notBeforeMs: 0, notAfterMs: 0 };
    }
    case 'repository': {
      const spec = { name: id, url: note, branch: '', path: '', intervalMs: 1, secret: '' };
      const flags = { selfHeal: false, prune: false, suspended: false };
      return { ...META, kind, id, spec: { ...spec, ...flags }, status: newStatus(0), syncRequests: 0 };
    }
    case 'deploy':
      return {
        ...META,
        kind,
        id,
        stack: 'shop',
        number: 1,
        scope: 'stack',
        action: 'deploy',
        author: note,
        state: 'running',
        message: '',
        help: '',
        parts: [{ kind: 'service', id: 's1', name: 'shop_web', change: 'created' }],
        rollbackOnFailure: false,
        warnings: [],
        wayBack: 'first',
        packedRecord: '',
        heldFileIds: [],
      };
    case 'owner':
      return { ...META, kind, id, of: 'volume', name: note, stack: 'shop' };
    case 'alert': {
      const about = {
        key: id,
        kind: 'node-lost',
        severity: 'critical',
        object: 'node/h1',
        stack: '',
      } as const;
      const problem = { ...about, summary: note, cause: '', help: '', sinceMs: 0 };
      return { ...META, kind, id, problem, edition: 1, delivered: {} };
    }
    case 'backup': {
      const place = { volume: note, to: '/backups', schedule: '', timeZone: 'UTC', secret: '' };
      const spec = { ...place, keep: KEEP_ALL, before: '', during: 'run' } as const;
      return { ...META, kind, id, spec, environment: {} };
    }
    case 'attachment':
      return {
        ...META,
        kind,
        id,
        networkId: 'n1',
        nodeId: 'm1',
        containerId: `c${id}`,
        containerName: note,
        aliases: [],
        address: '',
      };
    case 'secret':
    case 'config':
      return { ...META, kind, id, spec: { name: note, labels: {} }, data: Buffer.from(note) };
    case 'revision':
      return {
        ...META,
        kind,
        id,
        serviceId: note,
        number: id.charCodeAt(0),
        askedAtMs: 5,
        author: 'm1',
        packedSpec: 'bytes',
      };
    case 'stack':
      return { ...META, kind, id, name: note, removing: false, leavingServices: [], leavingNetworks: ['n1'] };
    case 'cluster':
      return clusterSample({
        id,
        spec: { ...DEFAULT_CLUSTER_SPEC, name: note },
        rootAuthority: { certificatePem: 'c', keyPem: 'k' },
        joinTokens: { worker: 'w', manager: 'm' },
        formerRoots: [],
      });
    case 'service':
      return sampleService(id, note);
  }
}

const anyId = fc.constantFrom('a', 'b', 'c', 'd', 'e');
const anyKind = fc.constantFrom<StoreObject['kind']>(
  ...(['task', 'task', 'task', 'node', 'service', 'network', 'revision', 'stack'] as const),
);

const anyTaskPut = fc
  .record({
    id: anyId,
    serviceId: fc.constantFrom('s1', 's2'),
    nodeId: fc.constantFrom('', 'n1', 'n2'),
    slot: fc.integer({ min: 0, max: 9 }),
  })
  .map(
    ({ id, serviceId, nodeId, slot }): Change => ({
      kind: 'put',
      object: sampleTask(id, serviceId, nodeId, slot),
    }),
  );

/** Changes of few ids, so that they often affect the same objects. */
export const anyChange: fc.Arbitrary<Change> = fc.oneof(
  anyTaskPut,
  fc
    .record({ kind: anyKind, id: anyId, note: fc.constantFrom('x', 'y') })
    .map(({ kind, id, note }): Change => ({ kind: 'put', object: sampleObject(kind, id, note) })),
  // If a manager has no known format, log entries only contain whole objects.
  fc.constantFrom<Change>(
    { kind: 'put', object: sampleManager('a', LOG_FORMAT) },
    { kind: 'put', object: sampleManager('b') },
  ),
  fc.record({ objectKind: anyKind, id: anyId }).map((removal): Change => ({ kind: 'remove', ...removal })),
  fc.constantFrom<Change>(
    { kind: 'put', object: sampleObject('cluster', 'only', 'one') },
    { kind: 'put', object: sampleObject('cluster', 'only', 'two') },
    { kind: 'remove', objectKind: 'cluster', id: 'only' },
    { kind: 'remove', objectKind: 'cluster', id: 'other' },
  ),
);

export const anyTransaction: fc.Arbitrary<Transaction> = fc.record({
  changes: fc.array(anyChange, { maxLength: 6 }),
  proposedAtMs: fc.integer({ min: 1, max: 1_000_000 }),
});

/** Returns all results of a view as plain data. */
export function contentOf(view: StoreView): unknown {
  const keys = ['s1', 's2', 'x', 'y', 'n1', 'n2', ''];
  return {
    index: view.index,
    cluster: view.cluster,
    nodes: [...view.nodes],
    services: [...view.services],
    tasks: [...view.tasks.entries()],
    networks: [...view.networks],
    revisions: [...view.revisions],
    sizes: [view.nodes.size, view.services.size, view.tasks.size, view.networks.size],
    byService: keys.map((key) => view.tasksOfService(key)),
    revisionsByService: keys.map((key) => view.revisionsOfService(key)),
    byNode: keys.map((key) => view.tasksOfNode(key)),
    lookups: ['a', 'b', 'c', 'd', 'e'].map((id) => [view.tasks.has(id), view.tasks.get(id)]),
  };
}
