// A middleware in the labels of one service guards the code of others. So a deploy weakens it last, like a removal.

import type { Change, Deploy, Labels, Service } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { parseClients } from '../../../lib/ingress/access.ts';
import { areClientsAmong } from '../../../lib/ingress/guards.ts';
import { labelsOf, replaceLabels } from '../../../lib/ingress/mixed-routes.ts';
import { listOf, referenceOf, traefikLabelsOf } from '../../../lib/ingress/traefik-labels.ts';
import { commonRanges } from '../../../lib/network/port-access.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { servingSpecOf } from '../../../lib/services/serving-guards.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { withChanges } from '../../../lib/with-changes.ts';
import type { StoreView } from '../../store/store.ts';
import { revisionChanges } from '../versions/service-revisions.ts';

const ALLOW_LISTS = ['ipallowlist.sourcerange', 'ipwhitelist.sourcerange'];
const CHAIN = 'chain.middlewares';
const GUARD_OPTIONS = [...ALLOW_LISTS, CHAIN, 'basicauth.users', 'forwardauth.address'];

function middlewaresIn(labels: Labels) {
  return traefikLabelsOf(labels)?.middlewares;
}

/** Returns the names of the middlewares that the routes of these services pass, also through the chains of `all`. */
function namesUsedBy(users: readonly Service[], all: readonly Service[]): ReadonlySet<string> {
  const specs = users.flatMap((user) => [user.spec, servingSpecOf(user)]);
  const references = specs.flatMap(({ labels, ingress }) => [
    ...[...(traefikLabelsOf(labels)?.routers.values() ?? [])].flatMap((router) =>
      listOf(router, 'middlewares'),
    ),
    ...[ingress, ...(ingress?.routes.map(({ settings }) => settings) ?? [])].flatMap(
      (one) => one?.middlewares?.items ?? [],
    ),
  ]);
  const names = new Set(references.map((reference) => referenceOf(reference).name));
  for (const name of names) {
    for (const options of all.flatMap(({ spec }) => middlewaresIn(spec.labels)?.get(name) ?? []))
      for (const link of listOf(options, CHAIN)) names.add(referenceOf(link).name);
  }
  return names;
}

/** A list with a mistake, or one that is wholly replaced, would keep everybody out. */
function commonClients(old: readonly string[], asked: readonly string[]): readonly string[] {
  const isReadable = tryOr(() => [...old, ...asked].map((item) => parseClients(item)).length > 0, false);
  const common = isReadable && !areClientsAmong(asked, old) ? commonRanges(old, asked) : [];
  return common.length === 0 ? asked : common;
}

/** Returns `asked` with a middleware that keeps out whom it did in `old`. */
function withOldGuard(
  asked: Labels,
  old: Labels,
  name: string,
  isDefined: (name: string) => boolean,
): Labels {
  const [before, after] = [middlewaresIn(old)?.get(name), middlewaresIn(asked)?.get(name)];
  if (before === undefined || after === undefined || !GUARD_OPTIONS.some((option) => before.has(option)))
    return asked;
  if (!GUARD_OPTIONS.some((option) => after.has(option)))
    return replaceLabels(asked, labelsOf(after), labelsOf(before));
  const option = [...ALLOW_LISTS, CHAIN].find((one) => listOf(after, one).length > 0);
  if (option === undefined) return asked;
  const items = listOf(after, option);
  const kept =
    option === CHAIN
      ? [
          ...listOf(before, CHAIN).filter(
            (link) => !items.includes(link) && isDefined(referenceOf(link).name),
          ),
          ...items,
        ]
      : commonClients(
          ALLOW_LISTS.flatMap((one) => listOf(before, one)),
          items,
        );
  // A chain that also gains a link replaces a guard, and visitors could not pass both.
  const isReplaced = option === CHAIN && items.some((link) => !listOf(before, CHAIN).includes(link));
  if (isReplaced || isSameData(kept, items)) return asked;
  const label = after.get(option)?.label ?? `traefik.http.middlewares.${name}.${option}`;
  return replaceLabels(asked, labelsOf(after, option), { [label]: kept.join() });
}

/** Returns those of the deployed services whose middlewares have to guard old code for longer, with those labels. */
export function withOldGuards(
  view: StoreView,
  deployed: readonly Service[],
  hasOldCode: (service: Service) => boolean,
): readonly Service[] {
  const storedOf = (services: readonly Service[]) =>
    services.flatMap(({ id }) => view.services.get(id) ?? []);
  const isDefined = (name: string) => deployed.some(({ spec }) => middlewaresIn(spec.labels)?.has(name));
  return deployed.flatMap((service) => {
    const { id, spec } = service;
    const own = view.services.get(id)?.spec.labels ?? {};
    if (isSameData(own, spec.labels) || !middlewaresIn(spec.labels)?.size) return [];
    const givesUp = (other: Service, name: string) =>
      middlewaresIn(other.spec.labels)?.has(name) &&
      !deployed.some((next) => next.id === other.id && middlewaresIn(next.spec.labels)?.has(name));
    const others = othersOnWeb(view, service);
    const oldOf = (name: string) =>
      middlewaresIn(own)?.has(name) ? own : (others.find((other) => givesUp(other, name))?.spec.labels ?? {});
    const users = storedOf(deployed.filter((other) => other.id !== id && hasOldCode(other)));
    const names = [...namesUsedBy(users, [...storedOf(deployed), ...others])];
    const labels = names.reduce(
      (asked, name) => withOldGuard(asked, oldOf(name), name, isDefined),
      spec.labels,
    );
    return labels === spec.labels ? [] : { ...service, spec: { ...spec, labels } };
  });
}

function othersOnWeb({ servicesBy }: StoreView, service: Service): readonly Service[] {
  const stack = stackOf(service);
  return stack === undefined
    ? []
    : servicesBy.onWeb().filter((other) => other.id !== service.id && stackOf(other) === stack);
}

/** Like {@link withOldGuards} for the update of one service, which that of any other in its stack may follow. */
export function withGuardsForStack(view: StoreView, service: Service): Service | undefined {
  if (!middlewaresIn(service.spec.labels)?.size) return undefined;
  return withOldGuards(view, [service, ...othersOnWeb(view, service)], () => true)[0];
}

/** Returns the services whose routes pass a middleware that the deploy has yet to weaken. */
export function usersOfHeldGuards(view: StoreView, { parts }: Deploy): readonly Service[] {
  return parts.flatMap(({ id, lastLabels }) => {
    const service = view.services.get(id);
    if (service === undefined || lastLabels === undefined) return [];
    const isHeld = (name: string) =>
      !isSameData(
        labelsOf(middlewaresIn(lastLabels.held)?.get(name)),
        labelsOf(middlewaresIn(lastLabels.asked)?.get(name)),
      );
    const others = othersOnWeb(view, service);
    return others.filter((other) => [...namesUsedBy([other], [service, ...others])].some(isHeld));
  });
}

/** Returns the service with the labels that the deploy asked for, unless somebody has changed them since. */
function withLastLabels({ parts }: Deploy, service: Service): Service {
  const last = parts.find(({ id }) => id === service.id)?.lastLabels;
  if (last === undefined) return service;
  const { spec } = service;
  const isUntouched = Object.keys({ ...last.held, ...last.asked }).every(
    (key) => last.held[key] === last.asked[key] || last.held[key] === spec.labels[key],
  );
  return isUntouched
    ? { ...service, spec: { ...spec, labels: withChanges(spec.labels, last.held, last.asked) } }
    : service;
}

/** Returns the changes of a request with the labels that its deploy will store last. */
export function asAsked(changes: readonly Change[]): readonly Change[] {
  const [deploy] = changes.flatMap((one) =>
    one.kind === 'put' && one.object.kind === 'deploy' ? one.object : [],
  );
  return changes.map((change) =>
    deploy && change.kind === 'put' && change.object.kind === 'service'
      ? { kind: 'put', object: withLastLabels(deploy, change.object) }
      : change,
  );
}

/** Returns the changes that give the services their last labels; none if the deploy has no such labels left. */
export function lastLabelChanges(view: StoreView, deploy: Deploy, nowMs: number): readonly Change[] {
  const due = deploy.parts.filter(({ lastLabels }) => lastLabels !== undefined);
  if (due.length === 0) return [];
  const { author, commit } = deploy;
  const parts = deploy.parts.map(({ lastLabels: _stored, ...part }) => part);
  return [
    ...due
      .flatMap(({ id }) => view.services.get(id) ?? [])
      .flatMap((service): Change[] => {
        const object = withLastLabels(deploy, service);
        return [
          { kind: 'put', object },
          ...revisionChanges(view, service, object, { nowMs, author, commit }),
        ];
      }),
    { kind: 'put', object: { ...deploy, parts } },
  ];
}
