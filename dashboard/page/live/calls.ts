import type {
  Network,
  Node,
  Repository,
  RepositorySpec,
  Service,
  Silence,
  Task,
  Volume,
} from '../../../lib/domain/objects.ts';
import type {
  AddCertificateRequest,
  AddCertificateResponse,
  AddChannelRequest,
  AddSilenceRequest,
  AddUserRequest,
  AuditPage,
  AuditQuery,
  BackUpSwarmRequest,
  BackUpSwarmResponse,
  BackUpVolumeRequest,
  BackupReference,
  BackupState,
  ChannelSummary,
  ContainerStatsMessage,
  ContainerStatsRequest,
  CreateClusterVolumeRequest,
  CreatedToken,
  CreateFileRequest,
  CreateNetworkRequest,
  CreateServiceRequest,
  CreateTokenRequest,
  DeployReport,
  DeployStackRequest,
  EventsMessage,
  EventsRequest,
  FileRequest,
  GrantRequest,
  HeldContainers,
  HeldDisk,
  HeldNetworks,
  HeldVolumes,
  InspectContainerRequest,
  ListBackupsResponse,
  ListCertificatesResponse,
  ListChannelsResponse,
  ListClusterVolumesResponse,
  ListDeploysRequest,
  ListDeploysResponse,
  ListGrantsResponse,
  ListRevisionsResponse,
  ListSharesResponse,
  ListSilencesResponse,
  ListSnapshotsResponse,
  ListStackLimitsRequest,
  ListStackLimitsResponse,
  ListStacksRequest,
  ListStacksResponse,
  ListTokensResponse,
  ListUsersResponse,
  LocalContainer,
  LogsMessage,
  LogsRequest,
  MachineLoad,
  MoveVolumeRequest,
  NetworkUse,
  NodeVolumeRequest,
  ObjectRequest,
  PastAlerts,
  PlanRequest,
  PlanResponse,
  PromoteServiceRequest,
  RecoveryProgress,
  RecoveryState,
  RemoveRequest,
  RestoreBackupRequest,
  RevisionRequest,
  RollBackServiceRequest,
  RollBackStackRequest,
  RotateTokenRequest,
  ServiceConnectionsMessage,
  ServiceHistoryRequest,
  ServiceHistoryResponse,
  ServiceResponse,
  ServiceRevision,
  ShareRequest,
  SnapshotVolumeRequest,
  StackFileRequest,
  StackFileResponse,
  StackPlan,
  StackResponse,
  StackRollback,
  StoredBackupList,
  StoredFile,
  StreamInput,
  StreamOutput,
  SuspendRepositoryRequest,
  SuspendServiceRequest,
  SwarmBackupsRequest,
  TaskExplanation,
  UpdateFileRequest,
  UpdateFileResponse,
  UpdateNodeRequest,
  UpdateServiceRequest,
  UpdateUserRequest,
  UserSummary,
  VolumeProgress,
} from '../../../proto/generated/skep.js';

/** A message in JSON, with bytes in base64. */
export type InJson<Value> = Value extends Uint8Array
  ? string
  : Value extends readonly (infer Item)[]
    ? readonly InJson<Item>[]
    : Value extends object
      ? { readonly [Name in keyof Value]: InJson<Value[Name]> }
      : Value;

type Nothing = Readonly<Record<string, never>>;

/** The unary methods, each as `[request, response]`. */
export interface Calls {
  getService: [ObjectRequest, Service];
  listDeploys: [ListDeploysRequest, ListDeploysResponse];
  listRevisions: [ObjectRequest, ListRevisionsResponse];
  getRevision: [RevisionRequest, ServiceRevision];
  explainTask: [ObjectRequest, TaskExplanation];
  getTask: [ObjectRequest, Task];
  inspect: [InspectContainerRequest, LocalContainer];
  getNode: [ObjectRequest, Node];
  networkUse: [ObjectRequest, NetworkUse];
  nodeContainers: [ObjectRequest, HeldContainers];
  nodeVolumes: [ObjectRequest, HeldVolumes];
  nodeNetworks: [ObjectRequest, HeldNetworks];
  nodeDisk: [ObjectRequest, HeldDisk];
  serviceHistory: [ServiceHistoryRequest, ServiceHistoryResponse];
  nodeLoad: [ObjectRequest, MachineLoad];
  listStacks: [ListStacksRequest, ListStacksResponse];
  syncRepository: [ObjectRequest, Repository];
  suspendRepository: [SuspendRepositoryRequest, Repository];
  getRecovery: [Nothing, RecoveryState];
  listBackups: [Nothing, ListBackupsResponse];
  listCertificates: [Nothing, ListCertificatesResponse];
  planChange: [PlanRequest, PlanResponse];
  planRollBack: [RollBackServiceRequest, PlanResponse];
  createService: [CreateServiceRequest, ServiceResponse];
  updateService: [UpdateServiceRequest, ServiceResponse];
  rollBackService: [RollBackServiceRequest, ServiceResponse];
  removeService: [ObjectRequest, Nothing];
  rebalanceService: [ObjectRequest, Service];
  runService: [ObjectRequest, Service];
  suspendService: [SuspendServiceRequest, Service];
  promoteService: [PromoteServiceRequest, Service];
  abortService: [ObjectRequest, ServiceResponse];
  updateNode: [UpdateNodeRequest, Node];
  removeNode: [RemoveRequest, Nothing];
  createNetwork: [CreateNetworkRequest, Network];
  removeNetwork: [ObjectRequest, Nothing];
  getFile: [FileRequest, InJson<StoredFile>];
  createFile: [InJson<CreateFileRequest>, InJson<StoredFile>];
  updateFile: [InJson<UpdateFileRequest>, InJson<UpdateFileResponse>];
  removeFile: [FileRequest, Nothing];
  createNodeVolume: [NodeVolumeRequest, Nothing];
  removeNodeVolume: [NodeVolumeRequest, Nothing];
  listClusterVolumes: [Nothing, ListClusterVolumesResponse];
  createClusterVolume: [CreateClusterVolumeRequest, Volume];
  moveVolume: [MoveVolumeRequest, Volume];
  listUsers: [Nothing, ListUsersResponse];
  addUser: [AddUserRequest, UserSummary];
  removeUser: [ObjectRequest, Nothing];
  listTokens: [Nothing, ListTokensResponse];
  createToken: [CreateTokenRequest, CreatedToken];
  removeToken: [ObjectRequest, Nothing];
  listGrants: [Nothing, ListGrantsResponse];
  addGrant: [GrantRequest, Nothing];
  removeGrant: [GrantRequest, Nothing];
  getStackFile: [StackFileRequest, StackFileResponse];
  planStack: [DeployStackRequest, StackPlan];
  deployStack: [DeployStackRequest, StackResponse];
  getDeploy: [ObjectRequest, DeployReport];
  planStackRollback: [RollBackStackRequest, StackRollback];
  rollBackStack: [RollBackStackRequest, StackRollback];
  removeStack: [ObjectRequest, StackResponse];
  followRepository: [RepositorySpec, Repository];
  removeRepository: [ObjectRequest, Repository];
  listStackLimits: [ListStackLimitsRequest, ListStackLimitsResponse];
  backUpVolume: [BackUpVolumeRequest, BackupState];
  removeBackup: [BackupReference, BackupState];
  backUpSwarm: [BackUpSwarmRequest, BackUpSwarmResponse];
  addCertificate: [AddCertificateRequest, AddCertificateResponse];
  listShares: [Nothing, ListSharesResponse];
  addShare: [ShareRequest, Nothing];
  removeShare: [ShareRequest, Nothing];
  listChannels: [Nothing, ListChannelsResponse];
  addChannel: [AddChannelRequest, ChannelSummary];
  addLimitedChannel: [AddChannelRequest, ChannelSummary];
  testChannel: [ObjectRequest, Nothing];
  removeChannel: [ObjectRequest, Nothing];
  listSilences: [Nothing, ListSilencesResponse];
  addSilence: [AddSilenceRequest, Silence];
  removeSilence: [ObjectRequest, Nothing];
  listPastAlerts: [Nothing, PastAlerts];
  listSnapshots: [ObjectRequest, ListSnapshotsResponse];
  rotateToken: [RotateTokenRequest, CreatedToken];
  updateUser: [UpdateUserRequest, Nothing];
  readAudit: [AuditQuery, AuditPage];
}

/** The streaming methods, each as `[request, response]`. */
export interface Streams {
  serviceConnections: [ObjectRequest, ServiceConnectionsMessage];
  listStoredBackups: [BackupReference, StoredBackupList];
  restoreBackup: [Partial<RestoreBackupRequest>, VolumeProgress];
  verifySwarmBackup: [SwarmBackupsRequest, RecoveryProgress];
  snapshotVolume: [SnapshotVolumeRequest, VolumeProgress];
  events: [EventsRequest, EventsMessage];
  logs: [LogsRequest, LogsMessage];
  stats: [ContainerStatsRequest, ContainerStatsMessage];
  exec: [Partial<StreamInput>, StreamOutput];
}
