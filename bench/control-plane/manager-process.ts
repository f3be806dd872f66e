// A complete manager without the rest of the daemon: its log on disk, the consensus in a separate thread, control loops, and
// the port for agents.
import { mkdir } from 'node:fs/promises';
import {
  type ManagerRole,
  managerFolder,
  secretsPaths,
  startManager,
} from '../../daemon/cluster/manager-role.ts';
import { channelCredentials } from '../../daemon/identity/channel-credentials.ts';
import { createIdentityHolder, type NodeIdentity } from '../../daemon/identity/node-identity.ts';
import { newNodeSecrets } from '../../daemon/identity/node-secrets.ts';
import { RAFT_PORT_OFFSET } from '../../lib/defaults.ts';
import type { StoreObject } from '../../lib/domain/objects.ts';
import type { LogFields } from '../../lib/seams.ts';
import type { Store } from '../../manager/store/store.ts';
import { systemClock, systemRandom } from '../../platform/system-clock.ts';
import type { JoinManagersResponse } from '../../proto/messages.ts';
import { connect } from '../../proto/rpc.ts';
import { managersMethods } from '../../proto/services.ts';
import { createRegistryClient } from '../../registry/create-registry-client.ts';
import { NO_RECORDER } from '../../test/samples/recorder.ts';
import { serveQuestions } from '../raft/child.ts';
import { type TurnWatch, watchTurns } from './thread-time.ts';

export interface ManagerSettings {
  readonly folder: string;
  readonly identity: NodeIdentity;
  readonly host: string;
  readonly port: number;
  /** The address of a manager to join, `host:port`; empty for the first one, which creates the cluster. */
  readonly joinAt: string;
  /** The initial objects of the cluster. */
  readonly objects: readonly StoreObject[];
}

export type ManagerQuestion =
  { readonly kind: 'put'; readonly objects: readonly StoreObject[] } | { readonly kind: 'figures' };

export interface ManagerFigures {
  readonly isLeader: boolean;
  readonly readyNodes: number;
  readonly runningTasks: number;
  readonly longestTurnMs: number;
  /** Of all threads, since the start. */
  readonly processorMs: number;
  readonly peakMb: number;
}

function log(level: string, message: string, fields: LogFields = {}): void {
  if (level === 'error') console.error(message, fields);
}

async function joinManagers({
  identity,
  host,
  port,
  joinAt,
}: ManagerSettings): Promise<JoinManagersResponse> {
  const connection = connect(managersMethods, joinAt, channelCredentials(createIdentityHolder(identity)));
  try {
    const endpoints = { address: `${host}:${port}`, raftAddress: `${host}:${port + RAFT_PORT_OFFSET}` };
    return await connection.call.join(endpoints);
  } finally {
    connection.close();
  }
}

/** Adds the manager data of member 1 to the node of the first manager. */
function withManager(object: StoreObject, { identity, host, port }: ManagerSettings): StoreObject {
  if (object.kind !== 'node' || object.id !== identity.nodeId) return object;
  const raftAddress = `${host}:${port + RAFT_PORT_OFFSET}`;
  const manager = { address: `${host}:${port}`, raftAddress, raftId: 1, leader: true } as const;
  return { ...object, manager: { ...manager, reachability: 'reachable' } };
}

async function startRole(settings: ManagerSettings): Promise<ManagerRole> {
  const { folder, identity, host, port, joinAt, objects } = settings;
  const isFirst = joinAt === '';
  const { raftId, peers } = isFirst ? { raftId: 1, peers: [] } : await joinManagers(settings);
  await mkdir(managerFolder(folder), { recursive: true });
  const secrets = newNodeSecrets(secretsPaths(folder));
  await secrets.save(identity);
  await secrets.addKeys(null);
  // The registry client is not used, because no service follows a tag.
  const registry = createRegistryClient(
    { insecure: [], mirrors: [], certificateFolders: [] },
    { clock: systemClock, random: systemRandom, log },
  );
  return startManager({
    recorder: NO_RECORDER,
    onOwnChanges: () => undefined,
    dataRoot: folder,
    runRoot: folder,
    nodeId: identity.nodeId,
    raftId,
    storeAddress: '',
    etcd: { ca: '', certificate: '', key: '', user: '', passwordFile: '' },
    peers,
    listen: { host, port },
    address: `${host}:${port}`,
    raftAddress: `${host}:${port + RAFT_PORT_OFFSET}`,
    identities: createIdentityHolder(identity),
    secrets,
    renew: async () => undefined,
    first: isFirst ? objects.map((object) => withManager(object, settings)) : null,
    diskFault: () => undefined,
    onFailure: (error) => log('error', error.message),
    registry,
    send: async () => undefined,
    askAuthority: () => Promise.reject(new Error('there are no domains')),
    clock: systemClock,
    random: systemRandom,
    log,
  });
}

/** Returns the IDs of running tasks, which are updated with each entry. */
function followRunning(store: Store): ReadonlySet<string> {
  const running = new Set<string>();
  store.watch((changes) => {
    for (const change of changes) {
      if (change.kind === 'remove') running.delete(change.id);
      else if (change.object.kind === 'task' && change.object.status.state === 'RUNNING') {
        running.add(change.object.id);
      }
    }
  });
  return running;
}

function figuresOf({ replica }: ManagerRole, running: ReadonlySet<string>, turns: TurnWatch): ManagerFigures {
  const { user, system } = process.cpuUsage();
  return {
    isLeader: replica.leadership().isLeader,
    readyNodes: [...replica.store.view().nodes.values()].filter(({ status }) => status.state === 'ready')
      .length,
    runningTasks: running.size,
    longestTurnMs: turns.takeLongestMs(),
    processorMs: (user + system) / 1_000,
    peakMb: process.resourceUsage().maxRSS / 1_000,
  };
}

serveQuestions<ManagerSettings>(async (settings) => {
  const role = await startRole(settings);
  const running = followRunning(role.replica.store);
  const turns = watchTurns();
  return async (message) => {
    const question = message as ManagerQuestion;
    if (question.kind === 'figures') return figuresOf(role, running, turns);
    return role.replica.store.update(() => question.objects.map((object) => ({ kind: 'put', object })));
  };
});
