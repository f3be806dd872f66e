import type { IngressRoute, ServiceSpec } from '../domain/objects.ts';
import { addressOf, parseHost } from '../ingress/domain.ts';
import { GIVEN_UP } from '../ingress/domain-moves.ts';
import { hasOwnDomains, ingressOf } from '../ingress/ingress.ts';
import { type ListField, listField } from '../specification/field.ts';
import { boolean, type Kind } from './kinds.ts';
import { formatRoute, readAddress, readRoute, withProtectionOf } from './route-text.ts';
import { list, repeated, type Setting, shown } from './setting.ts';
import {
  block,
  ingress,
  inIngress,
  ofIngress,
  sameAs,
  WEB_REQUEST_FIELDS,
  WEB_REQUESTS,
} from './web-requests.ts';

const host: Kind<string> = { read: (text) => parseHost(text), format: String, yaml: 'strings' };

const plainRoutes = listField(
  inIngress(ofIngress('routes')),
  (text, _refuse, inputs) => [readRoute(text, inputs)],
  {
    keyOf: addressOf,
    named: (text) => {
      const wanted = readAddress(text);
      return (route) => addressOf(route) === wanted;
    },
  },
);

/** A domain that replaces another one keeps its protection. */
const routes: ListField<ServiceSpec, IngressRoute> = {
  ...plainRoutes,
  add: (spec, added, inputs) => {
    const known = new Map(spec.ingress?.routes.map((route) => [addressOf(route), route]));
    const items = added.map((requested) => {
      const address = addressOf(requested);
      const { route, kept } = withProtectionOf(known.get(address), requested);
      known.set(address, route);
      if (kept.length > 0)
        inputs.warn?.(
          `domain ${address} keeps its ${kept.join(' and ')}; for a new start, add --domain-rm ${address}`,
        );
      return route;
    });
    return plainRoutes.add(spec, items, inputs);
  },
};

const takenRoutes: ListField<ServiceSpec, IngressRoute> = {
  ...routes,
  read: (text, _refuse, inputs) => [{ ...readRoute(text, inputs), move: { fromServiceId: '', untilMs: 0 } }],
};

/** An explicit false is stored, so that the managers can tell it from an unset value, which keeps the current mode. */
const maintenance = inIngress(ofIngress('maintenance'));

export const withMaintenance = maintenance.put;

/** Domains win over labels. If an update adds the first one, the sites of the labels stay. */
export function withKeptLabels(before: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const isFirst = !hasOwnDomains(before) && hasOwnDomains(spec);
  const hasSites = [before, spec].every(({ labels }) => ingressOf({ labels }) !== undefined);
  const isKept = hasOwnDomains(spec) && (isFirst ? hasSites : spec.ingress?.keepsLabels === true);
  return spec.ingress === undefined
    ? spec
    : inIngress(ofIngress('keepsLabels')).put(spec, isKept || undefined);
}

function routeInDiffs(route: IngressRoute): string {
  const { move } = route;
  if (move === undefined) return formatRoute(route);
  const state =
    move.isLeaving === true ? 'moved away' : move.untilMs === GIVEN_UP ? 'move given up' : 'moving here';
  return `${formatRoute(route)} (${state})`;
}

export const DOMAINS: readonly Setting[] = [
  shown('ingress', { title: 'Domains', since: 7, feature: 'domains' }),
  list('ingress.routes', routes, {
    title: 'Domains',
    flag: '--domain <host[/path][:port]>',
    help: 'domain for web requests: shop.example.com/api:8080, optionally with settings: ,strip-path,auth=ann:PASSWORD',
    key: 'x-ingress.domains',
    note: 'Domains for web requests: `shop.example.com/api:8080`, or a mapping with `host`, `path`, `port`, `strip_path`, `rewrite`, `priority`, and the other keys of `x-ingress` except `redirect` and `maintenance`',
    yaml: 'domains',
    form: { example: 'shop.example.com:8080' },
    holds: 'host path port stripPath exactPath',
    format: formatRoute,
    describe: routeInDiffs,
    nameOf: addressOf,
  }),
  repeated('ingress.routes.move', takenRoutes, {
    title: 'Moving domains',
    flag: '--domain-take <host[/path][:port]>',
    help: 'Take a domain from another service, which serves it until this one is ready',
    holds: 'fromServiceId untilMs isLeaving',
    since: 8,
  }),
  shown('ingress.routes.priority', {
    title: 'Priorities of domains',
    since: 8,
    feature: 'priorities of domains',
  }),
  shown('ingress.routes.portSource', { title: 'Default ports of domains', since: 8, feature: null }),
  shown('ingress.routes.rewrite', { title: 'Rewritten paths', since: 8, feature: 'rewritten paths' }),
  shown('ingress.routes.settings', {
    title: 'Settings of single domains',
    holds: WEB_REQUEST_FIELDS.join(' '),
    since: 8,
    feature: 'settings of single domains',
  }),
  shown('ingress.keepsLabels', {
    title: 'Traefik labels besides domains',
    since: 8,
    feature: 'domains besides Traefik labels',
  }),
  ingress.list('redirects', {
    kind: host,
    title: 'Redirected domains',
    flag: '--domain-redirect <host>',
    help: 'domain that only redirects to the first one',
    key: 'x-ingress.redirect',
    form: { example: 'www.example.com' },
    pretty: { block, label: 'Redirected' },
    named: sameAs(parseHost),
  }),
  ...WEB_REQUESTS,
  ingress.value('maintenance', {
    kind: boolean,
    title: 'Maintenance',
    key: 'x-ingress.maintenance',
    note: 'Answer with a maintenance page, like `skep service maintenance`. Without the key, the current mode stays',
    pretty: {
      block,
      label: 'Maintenance',
      rank: -2,
      text: (spec) => (spec.ingress?.maintenance ? 'on' : undefined),
    },
  }),
];
