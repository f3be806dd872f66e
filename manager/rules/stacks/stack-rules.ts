import { emptyBudget, isBudgetSpent, putWithin } from '../../../lib/cluster/change-budget.ts';
import { newObject } from '../../../lib/domain/new-object.ts';
import type {
  Change,
  Config,
  DeployPart,
  Network,
  NetworkSpec,
  Secret,
  Service,
  Stack,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound, SkepError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { declaringStackOf, STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import { requireName } from '../../../lib/text/names.ts';
import { findOneNamed, isSameName } from '../../../lib/text/same-name.ts';
import type { DeployStackRequest, StackPart, StackResponse } from '../../../proto/messages.ts';
import { createDraft, type Draft } from '../../store/core/draft.ts';
import { managersHave, requireAbility } from '../../store/core/manager-formats.ts';
import { createOverlay } from '../../store/core/overlay.ts';
import type { StoreView } from '../../store/store.ts';
import { checkInSteps, checkWrite, warningsOf } from '../check/check-write.ts';
import { describeUsers, usersOfObject } from '../check/users.ts';
import { requireEditable } from '../deploys/pasted-files.ts';
import { asDeploy } from '../deploys/stack-deploy.ts';
import { withRepeatedRenames } from '../deploys/successors.ts';
import { deployReplicas } from '../mirrors/mirror-rules.ts';
import { createNetworkRule } from '../networks/network-rules.ts';
import { decideAbout, type Outcome, type RuleContext, type SteppedOutcome, type Steps } from '../rule.ts';
import { serviceRemoval } from '../services/service-rules.ts';
import { requireNoSecondWriter } from '../volumes/second-writers.ts';
import { type StackBackups, stackBackupsRule } from '../volumes/stack-backups.ts';
import { followMovedNames } from '../web/bound-names.ts';
import { outlastingPrune, requireFreeAfterPrune, stackMoveWarnings } from './stack-domains.ts';
import {
  deployFiles,
  deployServices,
  filesOfStack,
  leftoverFiles,
  type StackAnswers,
  servicesOfStack,
} from './stack-services.ts';

function partsOf<Part extends Service | Network>(
  parts: ReadonlyMap<string, Part>,
  name: string,
): readonly Part[] {
  return [...parts.values()].filter((part) => stackOf(part) === name);
}

function declaredNetworks({ networks }: StoreView, name: string) {
  return [...networks.values()].filter((network) => declaringStackOf(network) === name);
}

function partOf(
  { kind, id, spec }: Service | Network | Secret | Config,
  outcome: StackPart['outcome'],
): StackPart {
  return { kind, id, name: spec.name, outcome };
}

function findStack(view: StoreView, name: string): Stack | undefined {
  return findOneNamed(view.stacks.values(), (stack) => stack.name, name);
}

function requireExternalNetworks(view: StoreView, { name, externalNetworks }: DeployStackRequest): void {
  for (const wanted of externalNetworks) {
    const found = findOneNamed(view.networks.values(), ({ spec }) => spec.name, wanted);
    if (found !== undefined) continue;
    throw notFound(`stack "${name}": the external network "${wanted}" does not exist`, {
      help: `create it with skep network create --driver overlay ${wanted}, or remove "external" from the file`,
      subject: wanted,
    });
  }
}

/** The immutable settings of a network, by their names in stack files. */
const IMMUTABLE_SETTINGS: readonly (readonly [keyof NetworkSpec, string])[] = [
  ['driver', 'driver'],
  ['internal', 'internal'],
  ['attachable', 'attachable'],
  ['encrypted', 'encrypted'],
  ['ipv6', 'enable_ipv6'],
  ['subnet', 'subnet'],
  ['subnet6', 'IPv6 subnet'],
  ['gateway', 'gateway'],
  ['ipRange', 'ip_range'],
  ['auxAddresses', 'aux_addresses'],
  ['options', 'driver_opts'],
];

/** Returns for example `subnet 10.1.0.0/24 instead of none`. */
function describeChange(setting: string, before: unknown, requested: unknown): string {
  const isFlag = typeof before === 'boolean' || typeof requested === 'boolean';
  const textOf = (value: unknown): string => {
    if (value === undefined) return isFlag ? 'false' : 'none';
    return typeof value === 'string' ? value : JSON.stringify(value);
  };
  return `${setting} ${textOf(requested)} instead of ${textOf(before)}`;
}

/** Throws FAILED_PRECONDITION with the differences between the file and the existing network. */
function requireSameSettings(stack: string, before: NetworkSpec, requested: NetworkSpec): void {
  const changes = IMMUTABLE_SETTINGS.filter(([field]) => !isSameData(before[field], requested[field])).map(
    ([field, setting]) => describeChange(setting, before[field], requested[field]),
  );
  if (changes.length === 0) return;
  // A replacement network cannot reuse the subnet, because the old network keeps it until its last task has left.
  const needed =
    requested.subnet !== undefined && requested.subnet === before.subnet ? 'name and subnet' : 'name';
  throw failedPrecondition(
    `stack "${stack}": the existing network "${before.name}" cannot be changed: the file has ${changes.join(', ')}`,
    {
      help: `change its ${needed} in the file, such as name: ${before.name}_2; the services move to the new network`,
    },
  );
}

/** Creates or updates a network of a stack. Only the labels of an existing network can change. */
function deployNetwork(draft: Draft, context: RuleContext, stack: string, requested: NetworkSpec): StackPart {
  const spec = { ...requested, labels: { ...requested.labels, [STACK_LABEL]: stack } };
  const before = partsOf(draft.view.networks, stack).find((network) =>
    isSameName(network.spec.name, spec.name),
  );
  if (before === undefined) {
    const { changes, result } = createNetworkRule(draft.view, context, spec);
    draft.add(changes);
    return partOf(result, 'created');
  }
  if (isSameData(before.spec, spec)) return partOf(before, 'unchanged');
  requireSameSettings(stack, before.spec, spec);
  draft.add([{ kind: 'put', object: { ...before, spec } }]);
  return partOf(before, 'updated');
}

/**
 * Returns the services and networks of the stack that the request no longer contains. With `prune`, such services are
 * removed now or when their domains have moved, and such networks once they are unused.
 */
function leftoverParts(
  draft: Draft,
  { nowMs }: RuleContext,
  { name, services, networks, prune }: DeployStackRequest,
): StackPart[] {
  const outcome = prune ? 'removed' : 'left';
  const requestedServices = new Set(services.map(({ spec }) => spec.name.toLowerCase()));
  const requestedNetworks = new Set(networks.map((spec) => spec.name.toLowerCase()));
  const { view } = draft;
  const remaining = [
    ...partsOf(view.services, name).filter(({ spec }) => !requestedServices.has(spec.name.toLowerCase())),
    ...declaredNetworks(view, name).filter(({ spec }) => !requestedNetworks.has(spec.name.toLowerCase())),
  ];
  const specs = services.map(({ spec }) => spec);
  for (const service of partsOf(view.services, name)) {
    const { prunedUntilMs, leavesAtMs: _leaves, handedAddresses: _handed, ...kept } = service;
    if (requestedServices.has(service.spec.name.toLowerCase())) {
      if (prunedUntilMs !== undefined) draft.add([{ kind: 'put', object: kept }]);
    } else if (prune) {
      const object = outlastingPrune(view, service, specs, nowMs);
      draft.add([object === undefined ? serviceRemoval(service) : { kind: 'put', object }]);
    }
  }
  return remaining.map((part) => partOf(part, outcome));
}

function leftoverHint(leftovers: readonly StackPart[], { id, spec }: Service): string | undefined {
  if (!leftovers.some((part) => part.id === id)) return undefined;
  return `${spec.name} is no longer in the files: --prune or skep service rm removes it`;
}

type StackState = Pick<Stack, 'name' | 'removing' | 'leavingServices' | 'leavingNetworks'>;

/** Returns the change that stores the state of a stack; none if it is stored already. */
function stackChanges(before: Stack | undefined, context: RuleContext, next: StackState): Change[] {
  const stack: Stack = { kind: 'stack', ...newObject(context), ...before, ...next };
  return before !== undefined && isSameData(before, stack) ? [] : [{ kind: 'put', object: stack }];
}

function requireUniqueNames({ name, services, networks, files }: DeployStackRequest): void {
  requireName('stack', name);
  const seen = new Set<string>();
  for (const part of [
    ...services.map(({ spec }) => ['service', spec.name]),
    ...networks.map((spec) => ['network', spec.name]),
    ...files.map(({ kind, spec }) => [kind, spec.name]),
  ]) {
    const key = part.join(' ').toLowerCase();
    if (seen.has(key)) throw invalidArgument(`stack "${name}": duplicate ${part.join(' ')}`);
    seen.add(key);
  }
}

/** If the changes exceed one log entry, omits each service's newest revision, which can be derived later. */
export function fitInOneEntry(changes: readonly Change[]): readonly Change[] {
  const budget = emptyBudget();
  const newest = new Map<string, string>();
  for (const change of changes) {
    if (change.kind === 'put') putWithin(budget, change.object);
    else budget.changes.push(change);
    // Revisions are sorted by number.
    if (change.kind === 'put' && change.object.kind === 'revision')
      newest.set(change.object.serviceId, change.object.id);
  }
  if (!isBudgetSpent(budget)) return changes;
  const omitted = new Set(newest.values());
  return changes.filter((change) => change.kind === 'remove' || !omitted.has(change.object.id));
}

function deployedState(name: string, before: Stack | undefined, parts: readonly StackPart[]): StackState {
  const leaving = new Set(before?.leavingNetworks);
  for (const { id, outcome } of parts.filter(({ kind }) => kind === 'network')) {
    if (outcome === 'removed') leaving.add(id);
    else if (outcome !== 'left') leaving.delete(id);
  }
  return { name, removing: false, leavingServices: [], leavingNetworks: [...leaving] };
}

/** All versions of a deploy that was taken back count as failed, so the next commit must not leave them out. */
function withRetries(request: DeployStackRequest): DeployStackRequest {
  const { repository, rollbackOnFailure } = request;
  if (rollbackOnFailure === undefined || repository?.failedVersions !== 'skip') return request;
  return { ...request, repository: { ...repository, failedVersions: 'retry' } };
}

function deployParts(parts: readonly StackPart[], refusals: ReadonlyMap<string, string>): DeployPart[] {
  return parts.flatMap(({ outcome, ...part }) => {
    if (outcome === 'left' || (outcome === 'unchanged' && part.kind !== 'service')) return [];
    const refusal = refusals.get(part.id);
    return { ...part, change: outcome, ...(refusal !== undefined && { refusal }) };
  });
}

function backupParts({ backups }: StoreView, changes: readonly Change[]): DeployPart[] {
  return changes.flatMap((change): DeployPart[] => {
    const backup = change.kind === 'put' ? change.object : backups.get(change.id);
    if (backup?.kind !== 'backup') return [];
    const written = backups.has(backup.id) ? 'updated' : 'created';
    return [
      {
        kind: 'backup',
        id: backup.id,
        name: backup.spec.volume,
        change: change.kind === 'put' ? written : 'removed',
      },
    ];
  });
}

function backupFields({ changedVolumes, endedVolumes }: StackBackups) {
  return {
    ...(changedVolumes.length > 0 && { changedBackups: changedVolumes }),
    ...(endedVolumes.length > 0 && { endedBackups: endedVolumes }),
  };
}

const NEW_KEY_WARNING =
  'backups are encrypted with a key of the cluster: keep a copy of it elsewhere (skep volume backup key)';

/** Deploys all parts of a stack, or none. `answers` are the registries' responses for the images. */
export function* deployStackSteps(
  view: StoreView,
  context: RuleContext,
  request: DeployStackRequest,
  answers: StackAnswers,
): Steps<SteppedOutcome<StackResponse>> {
  requireAbility(view, 'stacks', 'stacks');
  requireUniqueNames(request);
  requireEditable(view, request);
  requireExternalNetworks(view, request);
  const before = findStack(view, request.name);
  const name = before?.name ?? request.name;
  if (name !== request.name) {
    throw new SkepError(
      'ALREADY_EXISTS',
      `a stack named "${name}" already exists; names are not case-sensitive`,
    );
  }
  const draft = createDraft(view);
  // Prune first, so that new services can use the names and ports of the removed ones.
  const remaining = leftoverParts(draft, context, request);
  const networks = request.networks.map((spec) =>
    decideAbout(spec.name, () => deployNetwork(draft, context, name, spec)),
  );
  const files = deployFiles(draft, context, request);
  const { parts, warnings, refusals } = yield* deployServices(draft, context, withRetries(request), {
    answers,
    files,
  });
  const remainingFiles = leftoverFiles(view, draft, request);
  const backups = stackBackupsRule(draft.view, context, name, request.backups?.items ?? []);
  draft.add(backups.changes);
  const replicas = deployReplicas(draft, context, request.replicas ?? []);
  const keyWarnings = backups.result.isKeyNew ? [NEW_KEY_WARNING] : [];
  draft.add(stackChanges(before, context, deployedState(name, before, [...networks, ...remaining])));
  const moved = context.isLimited === true ? [] : followMovedNames(view, draft, name);
  const deployed = parts.flatMap(({ id }) => draft.view.services.get(id) ?? []);
  const changes = fitInOneEntry(draft.changes);
  const members = servicesOfStack(view, name);
  const hintFor = (holder: Service) => leftoverHint(remaining, holder);
  requireFreeAfterPrune(members, draft.view, hintFor);
  const findings = yield* checkInSteps(view, changes, {
    writer: 'user',
    sent: deployed,
    namesServices: true,
    hintFor,
  });
  const checked = warningsOf(findings, [...moved, ...warnings]);
  requireNoSecondWriter(view, deployed, remaining);
  const all = [...networks, ...files, ...parts, ...remaining, ...remainingFiles];
  const stored = managersHave(view, 'deploys')
    ? asDeploy(view, context, {
        stack: name,
        scope: 'stack',
        action: 'deploy',
        parts: [
          ...withRepeatedRenames(view, deployParts(all, refusals)),
          ...backupParts(view, backups.changes),
        ],
        rollbackOnFailure: request.rollbackOnFailure,
        ...(request.pastedFile && { pastedFile: request.pastedFile }),
        ...(request.replicas?.length && { replicatedVolumes: request.replicas.map((one) => one.name) }),
        draft,
        changes,
      })
    : undefined;
  return {
    changes: stored?.changes ?? changes,
    result: {
      parts: all,
      ...(stored && { deployId: stored.deploy.id }),
      warnings: [
        ...checked,
        ...stackMoveWarnings(view, members, draft.view),
        ...backups.result.warnings,
        ...keyWarnings,
        ...replicas.warnings,
      ],
      ...replicas.fields,
      ...backupFields(backups.result),
    },
    isCurrent: (current) => draft.isCurrent(current),
  };
}

/** Removes the services of a stack; orchestrator/stacks.ts removes the rest after their tasks have ended. */
export function removeStackRule(view: StoreView, context: RuleContext, name: string): Outcome<StackResponse> {
  const before = findStack(view, name);
  const stackName = before?.name ?? name;
  const services = partsOf(view.services, stackName);
  const others = [...declaredNetworks(view, stackName), ...filesOfStack(view, stackName)];
  if (before === undefined && services.length + others.length === 0) {
    throw notFound(`Nothing found in stack: ${name}`, { help: 'skep stack ls lists the stacks' });
  }
  requireAbility(view, 'stacks', 'stacks');
  const next = {
    name: stackName,
    removing: true,
    leavingServices: [...(before?.leavingServices ?? []), ...services.map(({ id }) => id)],
    leavingNetworks: others.flatMap(({ kind, id }) => (kind === 'network' ? id : [])),
  };
  const backups = stackBackupsRule(view, context, stackName, []);
  const changes = [
    ...services.map(serviceRemoval),
    ...backups.changes,
    ...stackChanges(before, context, next),
  ];
  const after = createOverlay(view, changes).view;
  const kept = others.flatMap((part) => {
    const users =
      part.kind === 'secret' ? usersOfObject(after, part).filter((user) => !('service' in user)) : [];
    return users.length === 0 ? [] : { part, users };
  });
  const parts = [...services, ...others]
    .filter((part) => kept.every((one) => one.part !== part))
    .map((part) => partOf(part, 'removed'));
  const warnings = [
    ...warningsOf(checkWrite(view, changes, { writer: 'user', sent: [] })),
    ...backups.result.warnings,
    ...kept.map(
      ({ part, users }) =>
        `secret ${part.spec.name} stays: it has the credentials for ${describeUsers(users)}`,
    ),
    ...repositoryWarnings(view, stackName),
  ];
  return { changes, result: { parts, warnings, ...backupFields(backups.result) } };
}

function repositoryWarnings({ repositories }: StoreView, stackName: string): readonly string[] {
  const repository = [...repositories.values()].find(({ spec }) => isSameName(spec.name, stackName));
  if (repository === undefined) return [];
  const { name, selfHeal, suspended } = repository.spec;
  const when = selfHeal ? 'at its next check' : 'with the next commit that changes it';
  return [
    `the repository of stack ${name} deploys it again ${suspended ? 'after it is resumed' : when}; end this with skep gitops rm ${name}`,
  ];
}
