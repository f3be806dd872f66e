import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { BackendItem, CertificateItem, IngressState } from '../../../../lib/domain/assignment.ts';
import type { Ingress } from '../../../../lib/domain/objects.ts';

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
