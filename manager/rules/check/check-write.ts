// The one check of every write (docs/decisions/0053-one-check.md).

import type { Change, Deploy, Service, StoreObject } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { findObject } from '../../store/core/indexes.ts';
import type { Overlay } from '../../store/core/overlay.ts';
import { createOverlay } from '../../store/core/overlay.ts';
import type { StoreView, WriteGuard } from '../../store/store.ts';
import { limitedStackOf } from '../limits/limited-stacks.ts';
import { limitRefusal } from '../limits/needs.ts';
import type { Steps } from '../rule.ts';
import { withBoundNames } from '../web/bound-names.ts';
import { withClosures } from '../web/closed-path-rules.ts';
import { siteWarnings } from '../web/route-warnings.ts';
import { errorOf, type ObjectCode, objectViolation } from './object-table.ts';
import { proxyRefusal, removalRefusal } from './removals.ts';
import type { Requirement, ServiceWrite, Warn, Writer } from './service-table.ts';
import { ADVICE, HARMS, REQUIREMENTS } from './service-table.ts';

export type WriteFinding = {
  readonly message: string;
} & (
  | {
      readonly class: 'invalid';
      readonly code: keyof typeof REQUIREMENTS | ObjectCode | 'in-use' | 'forgotten-proxy' | 'stack-limit';
      /** The object whose change is refused. */
      readonly object: StoreObject;
      readonly error: SkepError;
    }
  | { readonly class: 'harmful'; readonly code: keyof typeof HARMS | 'changed-site' }
  | { readonly class: 'advice'; readonly code: keyof typeof ADVICE }
);

export interface WriteOptions {
  readonly writer: Writer;
  /** Asks for warnings: about sites, and about these services, whether they change or not. */
  readonly sent?: readonly Service[];
  /** True if findings have to say which of several services they are about. */
  readonly namesServices?: boolean;
  readonly isRollback?: ServiceWrite['isRollback'];
  readonly hintFor?: ServiceWrite['hintFor'];
  /** The services of a backup. They have run side by side, so they do not count as rivals. */
  readonly restoredIds?: ReadonlySet<string>;
}

function rowsOf<Code extends string, Row>(table: Record<Code, Row>): readonly (readonly [Code, Row])[] {
  return Object.entries(table) as [Code, Row][];
}

const REQUIREMENT_ROWS = rowsOf<keyof typeof REQUIREMENTS, Requirement>(REQUIREMENTS);
const HARM_ROWS = rowsOf<keyof typeof HARMS, Warn>(HARMS);
const ADVICE_ROWS = rowsOf<keyof typeof ADVICE, Warn>(ADVICE);

/** The lists of changes that have passed, so that the store does not check them again. */
const passed = new WeakSet<readonly Change[]>();

/** Returns the first violation that the stored service did not have. */
function newViolation(
  stored: StoreView,
  write: ServiceWrite,
  options: WriteOptions,
): WriteFinding | undefined {
  const { before, service } = write;
  for (const [code, requirement] of REQUIREMENT_ROWS) {
    const found = requirement.writers.includes(options.writer)
      ? errorOf(requirement.require, write)
      : undefined;
    if (found === undefined) continue;
    const { message, help, subject = service.spec.name } = found;
    if (before !== undefined && requirement.isStrict !== true) {
      const unchanged = { ...write, view: stored, after: () => stored, service: before, spec: before.spec };
      if (errorOf(requirement.require, unchanged)?.message === message) continue;
    }
    const error = options.namesServices ? new SkepError(found.code, message, { help, subject }) : found;
    return { class: 'invalid', code, message, object: service, error };
  }
  return undefined;
}

/** Returns the services that the changes write, undefined for a removed one, and the other objects that they remove. */
function subjectsOf(view: StoreView, changes: readonly Change[]) {
  const services = new Map<string, Service | undefined>();
  const removed: StoreObject[] = [];
  for (const change of changes) {
    if (change.kind === 'put') {
      if (change.object.kind === 'service') services.set(change.object.id, change.object);
    } else if (change.objectKind === 'service') services.set(change.id, undefined);
    else if (!['task', 'revision', 'deploy'].includes(change.objectKind)) {
      const object = findObject(view, change.objectKind, change.id);
      if (object !== undefined) removed.push(object);
    }
  }
  return { services, removed };
}

/** The job of a deploy's command has a copy of what its service was checked for. */
function hasNewSpec(view: StoreView, service: Service | undefined): service is Service {
  if (service === undefined || isCommandJob(service)) return false;
  return !isSameData(view.services.get(service.id)?.spec, service.spec);
}

function forgottenProxies(view: StoreView, changes: readonly Change[]): readonly WriteFinding[] {
  return changes.flatMap((change) => {
    const object = change.kind === 'remove' ? view.services.get(change.id) : undefined;
    const error = object && proxyRefusal(view, changes, object);
    return object && error
      ? { class: 'invalid', code: 'forgotten-proxy', message: error.message, object, error }
      : [];
  });
}

function exceededLimits(
  view: StoreView,
  after: () => StoreView,
  sent: readonly Service[],
): readonly WriteFinding[] {
  return [...Map.groupBy(sent, (service) => limitedStackOf(view, service))].flatMap(([stack, [object]]) => {
    const error = stack && limitRefusal(view, after(), stack);
    return object && error
      ? { class: 'invalid', code: 'stack-limit', message: error.message, object, error }
      : [];
  });
}

function refusedObjects(
  view: StoreView,
  changes: readonly Change[],
  writer: Writer,
): readonly WriteFinding[] {
  const refusals: WriteFinding[] = [];
  for (const change of changes) {
    if (change.kind !== 'put') continue;
    const found = objectViolation(view, change.object, writer);
    if (found)
      refusals.push({ class: 'invalid', ...found, message: found.error.message, object: change.object });
  }
  return refusals;
}

/** Like {@link checkWrite}, with one step for each service. */
export function* checkInSteps(
  view: StoreView,
  changes: readonly Change[],
  options: WriteOptions,
): Steps<readonly WriteFinding[]> {
  const { sent, hintFor, restoredIds, isRollback = false } = options;
  const ofObjects = refusedObjects(view, changes, options.writer);
  if (ofObjects.length > 0) return ofObjects;
  const { services, removed } = subjectsOf(view, changes);
  const changed = [...services.values()].filter((service) => hasNewSpec(view, service));
  if (changed.length + removed.length === 0 && sent === undefined) {
    if (options.writer !== 'leader') passed.add(changes);
    return [];
  }
  const overlayWith = (isShown: (id: string) => boolean): Overlay => {
    const overlay = createOverlay(view, changes);
    for (const [id, service] of services) if (isShown(id)) overlay.setService(id, service);
    for (const id of restoredIds ?? []) overlay.setService(id, undefined);
    return overlay;
  };
  // Of two new services that collide, the second is at fault.
  const around = overlayWith((id) => view.services.has(id));
  let whole: StoreView | undefined;
  const after = (): StoreView => {
    whole ??= overlayWith(() => true).view;
    return whole;
  };
  const about = ({ spec }: Service, text: string) => (options.namesServices ? `${spec.name}: ${text}` : text);
  const sentIds = new Set(sent?.map(({ id }) => id));
  const refusals: WriteFinding[] = [];
  const warnings: WriteFinding[] = [];
  for (const [id, service] of new Map([...changed, ...(sent ?? [])].map((one) => [one.id, one]))) {
    const before = view.services.get(id);
    around.setService(id, before);
    const write = { view: around.view, after, service, spec: service.spec, before, hintFor, isRollback };
    const violation = services.has(id) ? newViolation(view, write, options) : undefined;
    if (violation !== undefined) refusals.push(violation);
    else if (sentIds.has(id)) {
      for (const [code, warn] of HARM_ROWS)
        for (const text of warn(write))
          warnings.push({ class: 'harmful', code, message: about(service, text) });
      for (const [code, warn] of ADVICE_ROWS)
        for (const text of warn(write))
          warnings.push({ class: 'advice', code, message: about(service, text) });
    }
    if (services.has(id) && !restoredIds?.has(id)) around.setService(id, service);
    yield;
  }
  for (const object of removed) {
    const error = removalRefusal(after(), object);
    if (error !== undefined)
      refusals.push({ class: 'invalid', code: 'in-use', message: error.message, object, error });
  }
  if (options.writer === 'user') refusals.push(...forgottenProxies(view, changes));
  if (options.writer === 'user' && !isRollback) refusals.push(...exceededLimits(view, after, sent ?? []));
  if (refusals.length > 0) return refusals;
  passed.add(changes);
  const ofSites = sent === undefined ? [] : siteWarnings(view, changes, sent, about);
  return [
    ...ofSites.map((message) => ({ class: 'harmful', code: 'changed-site', message }) as const),
    ...warnings,
  ];
}

/**
 * Compares the finished changes of one transaction with the state. Only new specifications and removals are examined,
 * and only what they make worse counts. An invalid write has no other findings.
 */
export function checkWrite(
  view: StoreView,
  changes: readonly Change[],
  options: WriteOptions,
): readonly WriteFinding[] {
  const steps = checkInSteps(view, changes, options);
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}

function requireValid(findings: readonly WriteFinding[]): void {
  for (const finding of findings) if (finding.class === 'invalid') throw finding.error;
}

/** Returns the warnings for a response: harm, then the `notes` of the rule, then advice. Throws the first refusal. */
export function warningsOf(
  findings: readonly WriteFinding[],
  notes: readonly string[] = [],
): readonly string[] {
  requireValid(findings);
  const textsOf = (wanted: WriteFinding['class']) =>
    findings.flatMap((finding) => (finding.class === wanted ? finding.message : []));
  return [...textsOf('harmful'), ...notes, ...textsOf('advice')];
}

/** Returns the changes, or throws the first refusal. */
export function checkedChanges(
  view: StoreView,
  changes: readonly Change[],
  options: WriteOptions = { writer: 'user' },
): readonly Change[] {
  requireValid(checkWrite(view, changes, options));
  return changes;
}

/** Adds a deploy, which has nothing to check, so that changes that have passed are not checked again. */
export function withStoredDeploy(changes: readonly Change[], deploy: Deploy): readonly Change[] {
  const all: readonly Change[] = [...changes, { kind: 'put', object: deploy }];
  if (passed.has(changes)) passed.add(all);
  return all;
}

/** The guard of a manager's store. Whatever has not passed the check yet counts as the leader's own write. */
export const guardWrite: WriteGuard = (view, changes) => {
  if (!passed.delete(changes)) requireValid(checkWrite(view, changes, { writer: 'leader' }));
  return withBoundNames(view, withClosures(view, changes));
};
