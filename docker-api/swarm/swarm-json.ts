import type { ClusterSpec } from '../../lib/domain/objects.ts';
import type { ClusterResponse, NodeInfo } from '../../proto/messages.ts';
import { nanoseconds } from '../json/json-text.ts';
import { type Json, metaJson } from './object-json.ts';
import { storedDockerSettings } from './written-form.ts';

function specJson(spec: ClusterSpec): Json {
  const { labels, raft, authority } = storedDockerSettings(spec);
  return {
    Name: spec.name,
    Labels: labels,
    Orchestration: { TaskHistoryRetentionLimit: spec.taskHistoryLimit },
    Raft: raft,
    Dispatcher: { HeartbeatPeriod: nanoseconds(spec.heartbeatPeriodMs) },
    CAConfig: { NodeCertExpiry: nanoseconds(spec.certificateExpiryMs), ...authority },
    TaskDefaults: {},
    EncryptionConfig: { AutoLockManagers: spec.autolockManagers },
  };
}

/** Returns the cluster for `info`, without join tokens. */
export function clusterJson(cluster: ClusterResponse, isRotating: boolean): Json {
  const { spec, rootCertificatePem } = cluster;
  return {
    ...metaJson(cluster),
    Spec: specJson(spec),
    TLSInfo: { TrustRoot: rootCertificatePem },
    RootRotationInProgress: isRotating,
    DefaultAddrPool: spec.defaultAddressPools,
    SubnetSize: spec.defaultAddressPoolMaskLength,
    DataPathPort: spec.dataPathPort,
  };
}

/** Docker's client prints any token in a command, also an empty one. */
const HIDDEN_TOKEN = 'hidden-without-the-role-admin';

export function swarmJson(cluster: ClusterResponse, isRotating: boolean): Json {
  const { worker, manager } = cluster.joinTokens;
  return {
    ...clusterJson(cluster, isRotating),
    JoinTokens: { Worker: worker || HIDDEN_TOKEN, Manager: manager || HIDDEN_TOKEN },
  };
}

/** Data that only managers have. */
export interface ManagerState {
  readonly cluster: Json;
  readonly nodes: number;
  readonly managers: number;
}

/** Returns the part `Swarm` of a node's info; `managerState` is undefined on a worker. */
export function swarmInfoJson(info: NodeInfo, managerState: ManagerState | undefined): Json {
  const { nodeId, advertiseAddress, swarmState, error, managers } = info;
  const shown = {
    NodeID: nodeId,
    NodeAddr: advertiseAddress.replace(/:\d+$/, ''),
    LocalNodeState: swarmState,
    ControlAvailable: managerState !== undefined,
    Error: error,
    RemoteManagers:
      managers.length === 0
        ? null
        : managers.map(({ nodeId: id, address }) => ({ NodeID: id, Addr: address })),
  };
  if (managerState === undefined) return shown;
  return {
    ...shown,
    Nodes: managerState.nodes,
    Managers: managerState.managers,
    Cluster: managerState.cluster,
  };
}
