import type { AssignmentItem, AssignmentItemKind, AssignmentMessage } from '../lib/domain/assignment.ts';
import type { Change, StoreObject, Task } from '../lib/domain/objects.ts';
import { invalidArgument, SkepError } from '../lib/errors.ts';
import { ownEntry } from '../lib/same-data.ts';
import { mappedCodec, messageCodec } from './codec.ts';
import {
  type BuildStep,
  type NodeInfo,
  skep,
  type AssignmentMessage as WireAssignmentMessage,
  type Change as WireChange,
  type AssignmentItem as WireItem,
  type Transaction as WireTransaction,
} from './generated/skep.js';
import type { TaskEdit } from './task-edit.ts';

export type * from './generated/skep.js';
/** Aliases for messages whose names clash with other types in the code that uses them. */
export type {
  ContainerAttachment as ContainerAttachmentMessage,
  HealthProbe as HealthProbeMessage,
  HeartbeatRequest as SessionReference,
  Image as ImageMessage,
  ImageSource as ImageSourceMessage,
  JoinManagersRequest as ManagerEndpoints,
  ListImagesResponse as ImageList,
  LocalContainer as LocalContainerMessage,
  LocalVolume as VolumeMessage,
  NodeNetwork as NodeNetworkMessage,
  ObjectRequest as NodeReference,
} from './generated/skep.js';

const types = skep.v1;

/** The content of a log entry. */
export interface Transaction {
  readonly changes: readonly Change[];
  readonly proposedAtMs: number;
}

/** Like `Transaction`, but a task may be stored as a diff (`TaskEdit`). Used once all managers support that. */
export interface LoggedTransaction {
  readonly changes: readonly (Change | TaskEdit)[];
  readonly proposedAtMs: number;
}

function changeToWire(change: Change | TaskEdit): WireChange {
  if (change.kind === 'put') return { kind: 'put', [change.object.kind]: change.object };
  if (change.kind === 'remove') return { kind: 'remove', objectKind: change.objectKind, id: change.id };
  const { task, fields, like } = change;
  return { kind: 'edit', task: task as Task, taskFields: fields, ...(like === '' ? {} : { like }) };
}

function changeFromWire(wire: WireChange): Change {
  if (wire.kind === 'remove') {
    return { kind: 'remove', objectKind: wire.objectKind as StoreObject['kind'], id: wire.id ?? '' };
  }
  // The object is the only field that is neither text nor a number.
  const object = Object.values(wire).find((value) => typeof value === 'object');
  if (wire.kind !== 'put' || object === undefined) {
    throw new SkepError('DATA_LOSS', `a transaction contains a change of unknown kind "${wire.kind}"`);
  }
  return { kind: 'put', object };
}

function loggedFromWire(wire: WireChange): Change | TaskEdit {
  if (wire.kind !== 'edit' || wire.task === undefined) return changeFromWire(wire);
  return { kind: 'edit', task: wire.task, fields: wire.taskFields ?? 0, like: wire.like ?? '' };
}

/** The codec for snapshots and backups, which contain only whole objects, so that every version can read them. */
export const transactionCodec = mappedCodec<Transaction, WireTransaction>(
  types.Transaction,
  ({ changes, proposedAtMs }) => ({ changes: changes.map(changeToWire), proposedAtMs }),
  ({ changes, proposedAtMs }) => ({ changes: changes.map(changeFromWire), proposedAtMs }),
);

export const loggedTransactionCodec = mappedCodec<LoggedTransaction, WireTransaction>(
  types.Transaction,
  ({ changes, proposedAtMs }) => ({ changes: changes.map(changeToWire), proposedAtMs }),
  ({ changes, proposedAtMs }) => ({ changes: changes.map(loggedFromWire), proposedAtMs }),
);

export const errorDetailCodec = messageCodec(types.ErrorDetail);
export const emptyCodec = messageCodec(types.Empty);

export const assignmentMessageCodec = mappedCodec<AssignmentMessage, WireAssignmentMessage>(
  types.AssignmentMessage,
  (message) => ({ ...message, updates: message.updates as readonly object[] as readonly WireItem[] }),
  (wire) => ({ ...wire, updates: wire.updates.map(itemFromWire) }),
);

export type BuildStepState = BuildStep['state'];
/** `locked`: a manager that waits for the unlock key. */
export type SwarmState = NodeInfo['swarmState'];

/** Keeps only the fields of the item's kind: decoded messages have empty lists for all others. */
function itemFromWire(wire: WireItem): AssignmentItem {
  const fields = ownEntry<Readonly<Record<string, true>>>(ITEM_FIELDS, wire.kind);
  if (fields === undefined) {
    throw invalidArgument(`the assignments contain an item of unknown kind "${wire.kind}"`);
  }
  const entries = Object.keys(fields)
    .map((field) => [field, wire[field as keyof WireItem]] as const)
    .filter(([field, value]) => value !== undefined && !(OPTIONAL_LISTS.has(field) && isEmptyList(value)));
  return Object.fromEntries(entries) as unknown as AssignmentItem;
}

function isEmptyList(value: unknown): boolean {
  return Array.isArray(value) && value.length === 0;
}

/** Lists that are dropped when empty, because protobuf decodes an absent list as an empty one. */
const OPTIONAL_LISTS: ReadonlySet<string> = new Set([
  'encryptionKeys',
  'moreSubnets',
  'privatePorts',
  'heldPorts',
  'ownPorts',
]);

/** The fields that managers send for an item of this kind. */
type SentFields<Kind extends AssignmentItemKind> = Exclude<
  keyof Extract<AssignmentItem, { readonly kind: Kind }>,
  'local' | 'mtu' | 'separatesMembers' | 'links' | 'macAddress'
>;

const ITEM_FIELDS: { readonly [Kind in AssignmentItemKind]: Readonly<Record<SentFields<Kind>, true>> } = {
  task: { kind: true, id: true, task: true, withdrawn: true },
  peer: {
    kind: true,
    id: true,
    hostname: true,
    dataPathAddress: true,
    routerAddress: true,
    encryptionKeys: true,
    encryptionStage: true,
    seenAddress: true,
    dropsPackets: true,
  },
  network: {
    kind: true,
    id: true,
    name: true,
    subnet: true,
    subnet6: true,
    moreSubnets: true,
    internal: true,
    ingress: true,
    encrypted: true,
  },
  balancer: {
    kind: true,
    id: true,
    name: true,
    stack: true,
    names: true,
    mode: true,
    vips: true,
    ports: true,
    privatePorts: true,
    heldPorts: true,
    routing: true,
    web: true,
    split: true,
    sleeps: true,
    isJudged: true,
  },
  certificate: { kind: true, id: true, names: true, pem: true },
  challenge: { kind: true, id: true, answer: true },
  ingress: { kind: true, id: true, trustedProxies: true, dashboard: true },
  backend: {
    kind: true,
    id: true,
    serviceId: true,
    nodeId: true,
    taskName: true,
    attachments: true,
    hostname: true,
    hostnameSlot: true,
    presence: true,
    ready: true,
    weight: true,
    isNew: true,
    ownTargets: true,
    ownPorts: true,
  },
};
