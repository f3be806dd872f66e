// All that is asked about the specifications of networks, nodes, secrets, configs and the swarm.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import type {
  Cluster,
  ClusterSpec,
  Config,
  Network,
  Node,
  Secret,
  StoreObject,
} from '../../../lib/domain/objects.ts';
import { invalidArgument, SkepError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { fileIdOf, versionId, versionOf } from '../../../lib/services/file-versions.ts';
import { isSameName, spellingHint } from '../../../lib/text/same-name.ts';
import { validateClusterSpec } from '../../../lib/validation/cluster-spec.ts';
import { validateNetworkSpec } from '../../../lib/validation/network-spec.ts';
import { validateStoredFile } from '../../../lib/validation/stored-file.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { requireSupportedNodeSettings } from '../earlier-releases/supported-settings.ts';
import {
  requireEncryptionSupport,
  requireSubnets,
  requireUniqueNetwork,
} from '../networks/network-checks.ts';
import { requirePossibleEncryption } from '../swarm/encryption-rules.ts';
import { checkRoleChange, validateNodeSpec } from '../swarm/node-checks.ts';
import { requirePossibleIngress } from '../web/swarm-ingress-rules.ts';
import type { Writer } from './service-table.ts';

export type ObjectCode =
  'malformed' | 'name-taken' | 'subnet-taken' | 'fixed-setting' | 'unsupported-setting' | 'lost-quorum';

interface ObjectWrite<Value> {
  /** The state before the write. */
  readonly view: StoreView;
  readonly object: Value;
  readonly before: Value | undefined;
  readonly writer: Writer;
}

/** Each function throws its refusal. Users hear of them in this order. */
type Rows<Value> = readonly (readonly [ObjectCode, (write: ObjectWrite<Value>) => unknown])[];

/** Settings that can only be set when the cluster is created, with their option. */
const FIXED_FIELDS = [
  ['defaultAddressPools', '--default-addr-pool'],
  ['defaultAddressPool6', '--default-addr-pool'],
  ['defaultAddressPoolMaskLength', '--default-addr-pool-mask-length'],
  ['dataPathPort', '--data-path-port'],
] as const satisfies readonly (readonly [keyof ClusterSpec, string])[];

function requireFixedFields(before: ClusterSpec, spec: ClusterSpec): void {
  for (const [field, option] of FIXED_FIELDS) {
    if (isSameData(spec[field], before[field])) continue;
    throw invalidArgument(`cluster: ${option} cannot be changed`, {
      help: 'it can only be set by skep swarm init',
    });
  }
}

function requireSupportedSwarm(view: StoreView, spec: ClusterSpec): void {
  const before = view.cluster?.spec;
  if (!isSameData(spec.acme, before?.acme)) requireAbility(view, 'certificates', 'certificates of web sites');
  if (spec.replaceAfterMs !== before?.replaceAfterMs) requireAbility(view, 'standIns', '--replace-after');
  requirePossibleIngress(view, spec.ingress);
  requirePossibleEncryption(view, spec);
}

function requireFreeFileName(view: StoreView, { kind, spec }: Secret | Config): void {
  for (const { id, spec: existing } of view[`${kind}s`].values()) {
    if (!isSameName(existing.name, spec.name)) continue;
    const hint = spellingHint(existing.name, spec.name);
    throw new SkepError(
      'ALREADY_EXISTS',
      `a ${kind} named "${existing.name}" already exists (${fileIdOf(id)})${hint}`,
      { help: `to replace its content, run skep ${kind} update ${existing.name} FILE` },
    );
  }
}

const NETWORKS: Rows<Network> = [
  ['malformed', ({ object }) => validateNetworkSpec(object.spec)],
  [
    'unsupported-setting',
    ({ view, object, before }) => before ?? requireEncryptionSupport(view, object.spec),
  ],
  ['name-taken', ({ view, object, before }) => before ?? requireUniqueNetwork(view, object.spec)],
  ['subnet-taken', ({ view, object, before }) => before ?? requireSubnets(view, object.spec)],
];

const NODES: Rows<Node> = [
  [
    'malformed',
    ({ object, before }) => validateNodeSpec(object.spec, `node "${nodeName(before ?? object)}"`),
  ],
  // The leader demotes managers that have left, or that a forced new cluster has lost.
  [
    'lost-quorum',
    ({ view, object, before, writer }) =>
      writer === 'user' && before && checkRoleChange(view, before, object.spec.role),
  ],
  ['unsupported-setting', ({ view, object }) => requireSupportedNodeSettings(view, object.spec)],
];

const FILES: Rows<Secret | Config> = [
  ['malformed', ({ object }) => validateStoredFile(object.kind, object.spec, object.data)],
  [
    'unsupported-setting',
    ({ view, object, before }) => before ?? requireAbility(view, 'secretsAndConfigs', `${object.kind}s`),
  ],
  ['name-taken', ({ view, object, before }) => before ?? requireFreeFileName(view, object)],
];

const SWARM: Rows<Cluster> = [
  ['malformed', ({ object }) => validateClusterSpec(object.spec)],
  ['fixed-setting', ({ object, before }) => before && requireFixedFields(before.spec, object.spec)],
  ['unsupported-setting', ({ view, object }) => requireSupportedSwarm(view, object.spec)],
];

export function errorOf<Write>(require: (write: Write) => unknown, write: Write): SkepError | undefined {
  try {
    require(write);
    return undefined;
  } catch (thrown) {
    if (thrown instanceof SkepError) return thrown;
    throw thrown;
  }
}

interface Violation {
  readonly code: ObjectCode;
  readonly error: SkepError;
}

function violationOf<Value extends { readonly id: string; readonly spec: unknown }>(
  rows: Rows<Value>,
  write: ObjectWrite<Value>,
): Violation | undefined {
  const { object, before, writer } = write;
  if (before?.id === object.id && isSameData(before.spec, object.spec)) return undefined;
  for (const [code, require] of rows) {
    const error = errorOf(require, write);
    if (error === undefined) continue;
    const stored = writer === 'leader' && before ? errorOf(require, { ...write, object: before }) : undefined;
    if (stored?.message !== error.message) return { code, error };
  }
  return undefined;
}

/** Returns why a new specification is refused. The objects of a backup, and the first ones of a swarm, are taken as they are. */
export function objectViolation(view: StoreView, object: StoreObject, writer: Writer): Violation | undefined {
  if (writer === 'backup' || (writer === 'leader' && view.cluster === undefined)) return undefined;
  switch (object.kind) {
    case 'network':
      return violationOf(NETWORKS, { view, object, writer, before: view.networks.get(object.id) });
    case 'node':
      return violationOf(NODES, { view, object, writer, before: view.nodes.get(object.id) });
    case 'cluster':
      return violationOf(SWARM, { view, object, writer, before: view.cluster });
    case 'secret':
    case 'config': {
      const files = view[`${object.kind}s`];
      const before = files.get(object.id) ?? files.get(versionId(fileIdOf(object.id), versionOf(object) - 1));
      return violationOf(FILES, { view, object, writer, before });
    }
    default:
      return undefined;
  }
}
