import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { BackendItem, CertificateItem, IngressState } from '../../../../lib/domain/assignment.ts';
import type { Ingress, WebCondition, WebMatch, WebRoute } from '../../../../lib/domain/objects.ts';

export const skip =
  process.getuid?.() === 0 && existsSync('/usr/sbin/haproxy') ? false : 'needs root and HAProxy';
export const PORT = 8080;

export function task(service: string, slot: number, address: string): BackendItem {
  return {
    ...{ kind: 'backend', id: `${service}${slot}`, serviceId: service, nodeId: 'n', ready: true },
    taskName: `${service}.${slot}.${address}`,
    attachments: [{ networkId: 'ingress', address, aliases: [] }],
  };
}

export type Site = Partial<Ingress> & { readonly tasks?: readonly string[] };

/** Returns the state of services by name. A service without routes has its name as host. */
export function stateOf(
  sites: Readonly<Record<string, Site>>,
  certificates: readonly CertificateItem[] = [],
): IngressState {
  return {
    networkId: 'ingress',
    balancers: Object.entries(sites).map(([id, { tasks: _, ...routing }]) => ({
      ...{ kind: 'balancer', id, name: id, mode: 'vip', vips: [], ports: [] },
      routing: { redirects: [], routes: [{ host: `${id}.example`, path: '', port: PORT }], ...routing },
    })),
    backends: Object.entries(sites).flatMap(([id, { tasks = ['127.0.0.2'] }]) =>
      tasks.map((address, slot) => task(id, slot, address)),
    ),
    certificates,
    challenges: [],
  };
}

export function match(host: string, fields: Partial<WebMatch> = {}): WebMatch {
  return { scheme: 'http', host, path: '', pathKind: 'prefix', conditions: [], priority: 1, ...fields };
}

export function condition(
  subject: WebCondition['subject'],
  test: WebCondition['test'],
  value: string,
  name = '',
): WebCondition {
  return { subject, test, value, name, isNegated: false };
}

/**
 * Returns the state of services with routes by name, the oldest first. A route without matches has the name of its
 * service as host. Tasks get the header `X-Route` with the name of the service and the index of the route.
 */
export function routedState(services: Readonly<Record<string, readonly Partial<WebRoute>[]>>): IngressState {
  const routeOf = (id: string, route: Partial<WebRoute>, index: number): WebRoute => ({
    ...{
      name: `r${index}`,
      matches: [match(`${id}.example`)],
      target: { port: PORT, protocol: 'http' },
      ...route,
    },
    steps: [
      ...(route.steps ?? []),
      { requestHeaders: { headers: [{ name: 'X-Route', value: `${id}/${index}` }] } },
    ],
  });
  return {
    ...stateOf({}),
    balancers: Object.entries(services).map(([id, routes], createdAtMs) => ({
      ...{ kind: 'balancer', id, name: id, mode: 'vip', vips: [], ports: [] },
      web: { createdAtMs, routes: routes.map((route, index) => routeOf(id, route, index)) },
    })),
    backends: Object.keys(services).map((id) => task(id, 0, '127.0.0.2')),
  };
}

/** What a task has received. */
export interface Received {
  readonly address: string;
  readonly url: string;
  readonly httpVersion: string;
  readonly headers: Readonly<Record<string, string | undefined>>;
}

export function receivedIn({ body }: { readonly body: string }): Received {
  return JSON.parse(body) as Received;
}

/** Returns the route that served a request, or else the status. */
export function outcomeOf(answer: { readonly status: number; readonly body: string }): string | number {
  return answer.status === 200 ? (receivedIn(answer).headers['x-route'] ?? '') : answer.status;
}

export function certificateFor(id: string, host: string): CertificateItem {
  const words = [
    'req',
    '-x509',
    '-newkey',
    'ec',
    '-pkeyopt',
    'ec_paramgen_curve:prime256v1',
    '-nodes',
    '-keyout',
    '-',
  ];
  const names = ['-subj', `/CN=${id}`, '-addext', `subjectAltName=DNS:${host}`];
  const pem = execFileSync('openssl', [...words, ...names], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  return { kind: 'certificate', id, names: [host], pem };
}
