import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Ability } from '../../../lib/domain/abilities.ts';
import { ABILITIES, formatHas } from '../../../lib/domain/abilities.ts';
import type { Backup, Change, Node, StoreObject, StoreObjectKind } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { FIFTH_FORMAT, FOURTH_FORMAT, SECOND_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';
import type { StoreView } from '../store.ts';
import { findObject } from './indexes.ts';

/*
 * During an upgrade, managers run different versions of Skep. The state must only contain what all of them can read.
 * Each manager reports the newest log format that it can read (proto/log-format.ts).
 */

type Nodes = Pick<StoreView, 'nodes'>;

/** Returns the newest log format that the node can read, as it reported; 0 if it did not. */
export function formatOfNode({ description }: Node): number {
  return description?.logFormat ?? 0;
}

function managersOf({ nodes }: Nodes): readonly Node[] {
  return [...nodes.values()].filter(({ spec, manager }) => spec.role === 'manager' || manager !== undefined);
}

/** Returns the newest log format that every manager can read. */
export function commonFormat(view: Nodes): number {
  const formats = managersOf(view).map(formatOfNode);
  return formats.length === 0 ? 0 : Math.min(...formats);
}

/** Throws FAILED_PRECONDITION when a manager cannot read the format, which `feature` requires. */
export function requireFormat(view: Nodes, feature: string, format = SECOND_FORMAT): void {
  const earlier = managersOf(view).find(
    (node) => node.description !== undefined && formatOfNode(node) < format,
  );
  if (earlier === undefined) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `manager "${nodeName(earlier)}" runs an earlier version of Skep without support for ${feature}`,
    { help: 'upgrade all managers first, or do not use this feature until then' },
  );
}

export function managersHave(view: Nodes, ability: Ability): boolean {
  return formatHas(commonFormat(view), ability);
}

/** Throws FAILED_PRECONDITION when a manager lacks the ability. `feature` is what the user asked for. */
export function requireAbility(view: Nodes, ability: Ability, feature: string): void {
  requireFormat(view, feature, ABILITIES[ability]);
}

/** The paths of fields, by kind of object. A path through a list applies to each item. */
type FieldPaths = Partial<Readonly<Record<StoreObjectKind, readonly (readonly string[])[]>>>;

const THIRD_FIELDS: FieldPaths = {
  cluster: [['spec', 'keptSettings'], ['spec', 'acme'], ['backupKey'], ['acmeAccounts']],
  node: [
    ['spec', 'name'],
    ['description', 'volumes'],
    ['description', 'webServer'],
    ['status', 'downSinceMs'],
  ],
  service: [['writtenForm'], ['updateStatus', 'reason']],
  task: [
    ['status', 'waitsFor'],
    ['status', 'lostWithNode'],
  ],
};

const FOURTH_FIELDS: FieldPaths = {
  cluster: [
    ['spec', 'replaceAfterMs'],
    ['spec', 'ingress'],
    ['spec', 'encrypt'],
    ['dashboardProxyKey'],
    ['encryptionStage'],
  ],
  task: [['standsInFor'], ['mustListen'], ['status', 'hasClosedPorts'], ['restarts', 'failingSinceMs']],
  certificate: [
    ['problem', 'unfinished'],
    ['problem', 'pauses'],
  ],
  node: [
    ['description', 'volumeDetails'],
    ['description', 'webProblems'],
    ['description', 'dashboardAddress'],
    ['description', 'advertiseAddress'],
    ['description', 'encryption'],
    ['description', 'fullDisk'],
    ['description', 'images', 'volumes'],
    ['description', 'images', 'exposedPorts'],
  ],
  repository: [
    ['status', 'attempt'],
    ['status', 'warnings'],
  ],
  service: [
    ['hasSeparateVolumes'],
    ['hasListened'],
    ['spec', 'schedule', 'timeoutMs'],
    ['previousOutcome'],
    ['origin'],
    ['sidecarTracking'],
    ['prunedUntilMs'],
    ['leavesAtMs'],
    ['volumeLabels'],
    ['deployment', 'beforeResult'],
    ['deployment', 'result', 'taskId'],
    ['runs', 'items', 'failingSinceMs'],
    ['runs', 'items', 'replicas'],
    ['release', 'endedSteps'],
    ['release', 'numbers', 'old'],
  ],
  revision: [['commit'], ['build'], ['formerCourse']],
  volume: [['identity'], ['lineage'], ['removedNodeName']],
  backup: [
    ['spec', 'beforeService'],
    ['spec', 'beforeTimeoutMs'],
    ['run', 'allowsEmpty'],
    ['run', 'allowsNewStorage'],
    ['last', 'lineage'],
    ['last', 'failingSinceMs'],
    ['lastGood', 'lineage'],
  ],
};

/** Not the marks that a rescue puts on nodes and volumes: it leaves only this manager, whatever the state still says. */
const FIFTH_FIELDS: FieldPaths = {
  // Not `addresses` and the reports about them, which earlier managers prevent.
  cluster: [
    ['spec', 'ingress', 'traefikLabels'],
    ['ownProxies'],
    ['limitedStacks'],
    ['wentBackAtMs'],
    ['removedNodes'],
    ['alerting', 'channels', 'filter'],
    ['alerting', 'silences', 'stack'],
    ['closedPaths'],
    ['access', 'tokens', 'grantedMs'],
    ['recovery', 'backups', 'run', 'trustsStorage'],
    ['recovery', 'backups', 'last', 'keys'],
    ['recovery', 'backups', 'lastGood', 'keys'],
    ['recovery', 'backups', 'last', 'stamps'],
    ['recovery', 'backups', 'lastGood', 'stamps'],
    ['recovery', 'backups', 'verification'],
    ['recovery', 'taken'],
    ['recovery', 'restore', 'choices', 'keepsAccounts'],
    ['recovery', 'restore', 'choices', 'servesLabels'],
  ],
  node: [
    ['behindSinceMs'],
    ['copies'],
    ['clockOffset'],
    ['description', 'symptoms'],
    ['description', 'rebootRequiredSinceMs'],
    ['description', 'diskFault'],
    ['description', 'listeningPorts'],
    ['description', 'mirrorSupport'],
    ['description', 'sharePaths'],
    ['description', 'keptState'],
    ['description', 'publicAddress'],
    ['description', 'fullDisk', 'largestVolume'],
    ['status', 'isRelayed'],
    ['reconnectedAtMs'],
    ['knownAddresses'],
    ['description', 'unreached'],
    ['description', 'runId'],
    ['description', 'images', 'runsTraefik'],
    ['description', 'images', 'privateRepositories'],
    ['description', 'emulatedPlatforms'],
    ['description', 'volumeDetails', 'absent'],
    ['description', 'volumeDetails', 'ages'],
    ['description', 'volumeDetails', 'onOwnDisk'],
    ['description', 'volumeDetails', 'unusedRestores'],
    ['description', 'volumeDetails', 'usedRestores'],
    ['description', 'images', 'platform'],
    ['description', 'images', 'programPlatform'],
  ],
  service: [
    ['imagePlatforms'],
    ['lookupsFailingSinceMs'],
    ['handedAddresses'],
    ['inheritedSites'],
    ['turn'],
    ['spec', 'updateGroup'],
    ['previousSpec', 'updateGroup'],
    ['hasFailedRequests'],
    ['visitedAtMs'],
    ['workedAtMs'],
    ['history'],
    ['unprovenImages'],
    ['boundNames'],
    ['lendsTo'],
    ['unservedSinceMs'],
  ],
  // Not `admission`, which only exists after `limitedStacks`. Without it, no task of those stacks would start.
  task: [['status', 'container', 'wasNodeFull'], ['unprovenImages']],
  // Not those of replicated volumes, which earlier managers prevent. Without them, a volume would have one copy.
  volume: [['bindsSlots'], ['keptFor'], ['doubtUntilMs']],
  secret: [['restoredId'], ['isHeld']],
  config: [['restoredId'], ['isHeld']],
  alert: [['cover']],
  repository: [['status', 'builtImages']],
  backup: [
    ['template'],
    ['otherStacks'],
    ['run', 'isExtra'],
    ['run', 'sharesKey'],
    ['run', 'trustsStorage'],
    ['last', 'keys'],
    ['lastGood', 'keys'],
    ['last', 'stamps'],
    ['lastGood', 'stamps'],
    ['verification'],
  ],
};

/** The fields that each format added to existing kinds of objects. */
const LATER_FIELDS: ReadonlyMap<number, FieldPaths> = new Map([
  [THIRD_FORMAT, THIRD_FIELDS],
  [FOURTH_FORMAT, FOURTH_FIELDS],
  [FIFTH_FORMAT, FIFTH_FIELDS],
]);

type Fields = Readonly<Record<string, unknown>>;

function hasField(value: unknown, [name, ...path]: readonly string[]): boolean {
  // A list that was never stored is decoded as an empty one.
  if (Array.isArray(value))
    return value.some((item) => name === undefined || hasField(item, [name, ...path]));
  if (name === undefined || typeof value !== 'object' || value === null) return value !== undefined;
  return hasField((value as Fields)[name], path);
}

function withoutField(value: object, [name = '', ...path]: readonly string[]): object {
  if (Array.isArray(value)) return value.map((item: object) => withoutField(item, [name, ...path]));
  const { [name]: inner, ...others } = value as Fields;
  if (path.length === 0 || typeof inner !== 'object' || inner === null) {
    return inner === undefined ? value : others;
  }
  return { ...others, [name]: withoutField(inner, path) };
}

/**
 * In a result without `keys`, the node is one that got the key of the swarm, and may get it again. So a result that
 * loses this field must not name any other node.
 */
function withoutKeylessNodes(stripped: Backup, whole: Backup): Backup {
  const corrected = (name: 'last' | 'lastGood') => {
    const [result, keys] = [stripped[name], whole[name]?.keys];
    return result?.keys === keys || keys === 'swarm' ? {} : { [name]: { ...result, nodeId: '' } };
  };
  return { ...stripped, ...corrected('last'), ...corrected('lastGood') };
}

/**
 * Returns the change without the fields of formats after `format`. While a manager can read only that format, no
 * manager stores these fields, so that all copies of the state are equal. A field that the stored object already has
 * is kept, because all managers supported it when it was stored. The common format can drop after that, while a new
 * manager has not yet reported its format.
 */
export function withoutLaterFields(view: StoreView, change: Change, format: number): Change {
  if (change.kind === 'remove') return change;
  const { kind, id } = change.object;
  const stored = findObject(view, kind, id);
  const fields = [...LATER_FIELDS]
    .flatMap(([since, paths]) => (since > format ? (paths[kind] ?? []) : []))
    .filter((path) => !hasField(stored, path));
  const object = fields.reduce<object>(withoutField, change.object) as StoreObject;
  if (object.kind !== 'backup' || change.object.kind !== 'backup') return { kind: 'put', object };
  return { kind: 'put', object: withoutKeylessNodes(object, change.object) };
}

/** Reports whether any node has HAProxy, which routes web requests to services. */
export function hasWebServer({ nodes }: Nodes): boolean {
  for (const { description } of nodes.values()) if (description?.webServer !== undefined) return true;
  return false;
}
