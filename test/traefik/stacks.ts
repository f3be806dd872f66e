// The labels of published stacks, prepared so that both proxies can serve them on one machine.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parse } from 'yaml';
import type { Labels } from '../../lib/domain/objects.ts';
import { repositoryRoot } from '../tidy/repository.ts';

export interface LabelledService {
  readonly name: string;
  readonly labels: Labels;
  /** The address of its only task. */
  readonly address: string;
}

export interface LabelledStack {
  readonly name: string;
  readonly services: readonly LabelledService[];
}

export const CREDENTIALS = `Basic ${Buffer.from('ann:password').toString('base64')}`;
const USER = 'ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=';

/** The proxies have the ports 80 and 443 of all addresses. */
export function movedPort(port: string): string {
  return port === '80' || port === '443' ? `18${port}` : port;
}

/** Replaces the unknown passwords, and the rates that would depend on the speed of the machine. */
function prepared(label: string, value: string): string {
  if (/basicauth\.users$/i.test(label)) return USER;
  if (/ratelimit\.(?:average|burst)$/i.test(label)) return '100000';
  // Traefik 2 called the provider for Swarm `docker`.
  if (/\.(?:middlewares|service)$/i.test(label)) return value.replaceAll('@docker', '@swarm');
  if (/server\.port$/i.test(label)) return movedPort(value);
  if (!/forwardauth\.address$/i.test(label)) return value;
  return value.replace(/^http:\/\/([^:/]+)(?::80)?(?=\/|$)/, `http://$1:${movedPort('80')}`);
}

function stackOf(name: string, services: readonly (readonly [string, Labels])[]): readonly LabelledStack[] {
  const all = services.map(([service, labels], index) => ({
    name: service,
    address: `127.1.0.${index + 1}`,
    labels: Object.fromEntries(
      Object.entries(labels).map(([label, value]) => [label, prepared(label, value)]),
    ),
  }));
  return all.some(({ labels }) => valuesOf(labels, /routers\.[^.]+\.rule$/i).length > 0)
    ? [{ name, services: all }]
    : [];
}

export function valuesOf(labels: Labels, pattern: RegExp): readonly string[] {
  return Object.entries(labels).flatMap(([label, value]) => (pattern.test(label) ? [value] : []));
}

export function routersOf({ labels }: LabelledService): readonly string[] {
  const names = Object.keys(labels).flatMap(
    (label) => /^traefik\.http\.routers\.([^.]+)/i.exec(label)?.[1] ?? [],
  );
  return [...new Set(names)];
}

/** Returns the stacks in the folder next to the repository, with the labels that Docker's client sent for them. */
export function sharedStacks(): readonly LabelledStack[] {
  const folder = resolve(repositoryRoot(), '..', 'shared', 'stacks', 'api');
  const files = existsSync(folder) ? readdirSync(folder).filter((file) => file.endsWith('.json')) : [];
  return files.flatMap((file) => {
    const requests: { path: string; body: { Name: string; Labels: Labels } }[] = JSON.parse(
      readFileSync(join(folder, file), 'utf8'),
    );
    const created = requests.filter(({ path }) => path === '/services/create');
    return stackOf(
      basename(file, '.json'),
      created.map(({ body }) => [body.Name.replace(/^s_/, ''), body.Labels]),
    );
  });
}

type WrittenLabels = readonly string[] | Readonly<Record<string, unknown>>;

/** Reads the labels of a stack file without variables. */
export function stackInFile(path: string): readonly LabelledStack[] {
  const {
    services,
  }: { services: Record<string, { labels?: WrittenLabels; deploy?: { labels?: WrittenLabels } }> } = parse(
    readFileSync(path, 'utf8'),
  );
  const read = (written: WrittenLabels = []): Labels => {
    const pairs = Array.isArray(written)
      ? written.map((line) => line.split(/=(.*)/s, 2))
      : Object.entries(written);
    return Object.fromEntries(
      pairs.map(([label, value]) => [label, String(value ?? '').replaceAll('$$', '$')]),
    );
  };
  return stackOf(
    basename(path),
    Object.entries(services).map(([name, { labels, deploy }]) => [name, read(deploy?.labels ?? labels)]),
  );
}

/** The names of the entry points for ports 80 and 443, and of the others. */
export interface EntryPoints {
  readonly plain: string;
  readonly secure: string;
  readonly others: readonly string[];
}

export function entryPointsOf({ services }: LabelledStack): EntryPoints {
  const lists = services.flatMap(({ labels }) => valuesOf(labels, /http\.routers\.[^.]+\.entrypoints$/i));
  const names = [...new Set(lists.flatMap((list) => list.split(',').map((name) => name.trim())))].filter(
    Boolean,
  );
  // An entry point with another name is that for HTTPS if all its routers ask for TLS.
  const hasOnlyTls = (name: string) =>
    services.every(({ labels }) =>
      Object.entries(labels).every(
        ([label, list]) =>
          !/\.entrypoints$/i.test(label) ||
          !list.includes(name) ||
          valuesOf(labels, new RegExp(`^${label.replace(/entrypoints$/i, 'tls')}`, 'i')).length > 0,
      ),
    );
  const secure =
    names.find((name) => /https|(?<!in|un)secure|ssl|tls|443/i.test(name)) ??
    names.find(hasOnlyTls) ??
    'websecure';
  const plain =
    names.find((name) => name !== secure && /http|web|insecure|80/i.test(name)) ??
    (secure === 'web' ? 'http' : 'web');
  return { plain, secure, others: names.filter((name) => name !== plain && name !== secure) };
}
