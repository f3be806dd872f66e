// Sends the same requests to Traefik 3 and to Skep's ingress, which serve the same labels with the same tasks.
// Usage, as root: node dist/test/traefik/main.js TRAEFIK [STACK_FILE...]. A shape is a service with routers.

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { createIngress } from '../../agent/network/ingress/ingress.ts';
import { specOfCreate } from '../../cli/commands/service/core/service-flags.ts';
import type { IngressState } from '../../lib/domain/assignment.ts';
import { routeWarnings } from '../../lib/ingress/protection.ts';
import { type RouteTable, routeTable } from '../../lib/ingress/route-table.ts';
import { BLANK_INGRESS_SPEC } from '../../lib/ingress/swarm-settings.ts';
import { projectRoot } from '../../platform/project.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { certificateFor, task } from '../agent/network/ingress/sites.ts';
import { startTraefik, TRAEFIK_PORTS } from './real-traefik.ts';
import { type Answer, ask, type Question, questionsFor, startTasks } from './requests.ts';
import { entryPointsOf, type LabelledStack, sharedStacks, stackInFile } from './stacks.ts';

const [program = '', ...files] = process.argv.slice(2);
const SKEP_PORTS = { http: 80, https: 443 };
const REQUIRED_SHARE = 0.95;

if (process.env.SKEP_IN_NAMESPACE === undefined) {
  // All addresses are local in the namespace, so that clients can have any.
  const script = 'ip link set lo up && ip route add local 0.0.0.0/0 dev lo && exec "$@"';
  const words = ['-n', '-m', 'sh', '-c', script, 'sh', process.execPath, ...process.argv.slice(1)];
  const env = {
    PATH: process.env.PATH,
    SKEP_TRAEFIK_LOG: process.env.SKEP_TRAEFIK_LOG,
    SKEP_IN_NAMESPACE: '1',
  };
  process.exit(spawnSync('unshare', words, { stdio: 'inherit', env }).status ?? 1);
}

/** The swarm declares the entry points that Traefik gets as options. */
function tableOf(stack: LabelledStack): RouteTable {
  const { plain, secure, others } = entryPointsOf(stack);
  const kinds = [[plain, 'http'], [secure, 'https'], ...others.map((name) => [name, 'none'])];
  const entryPoints = Object.fromEntries(kinds.map(([name = '', kind = '']) => [name.toLowerCase(), kind]));
  const services = stack.services.map(({ name, labels }, createdAtMs) => ({
    id: name,
    createdAtMs,
    spec: { ...specOfCreate('web:1', [], { name }, { environment: {}, files: {} }), labels },
  }));
  return routeTable(services, { ...BLANK_INGRESS_SPEC, entryPoints });
}

function stateOf({ services }: LabelledStack, table: RouteTable, pem: string): IngressState {
  const hosts = [...table.values()].flatMap(({ web }) =>
    web.routes.flatMap(({ matches }) => matches.map(({ host }) => host)),
  );
  return {
    networkId: 'ingress',
    balancers: [...table].map(([id, { web }]) => ({
      kind: 'balancer',
      id,
      name: id,
      mode: 'vip',
      vips: [],
      ports: [],
      web,
    })),
    backends: services.map(({ name, address }) => task(name, 1, address)),
    certificates: [{ kind: 'certificate', id: 'all', names: [...new Set(hosts)].filter(Boolean), pem }],
    challenges: [],
  };
}

type Verdict = 'same' | 'not served' | 'also over HTTPS' | 'different' | 'more open';

/** Where Traefik has no router, Skep may redirect to HTTPS, or serve over HTTPS what Traefik serves over HTTP. */
async function verdictOf(question: Question, traefik: Answer, skep: Answer): Promise<Verdict> {
  if (traefik.status !== 404 && isDeepStrictEqual(traefik, skep)) return 'same';
  if (skep.task === '') return traefik.status === 404 ? 'not served' : 'different';
  if (traefik.task !== '') return traefik.task === skep.task ? 'different' : 'more open';
  if (traefik.status !== 404 || question.scheme === 'http') return 'more open';
  const plain = await ask(TRAEFIK_PORTS, { ...question, scheme: 'http' });
  return plain.task === skep.task ? 'also over HTTPS' : 'more open';
}

function differences(left: object, right: object, prefix = ''): readonly string[] {
  const [one, other] = [left, right] as Record<string, unknown>[];
  return [...new Set([...Object.keys(left), ...Object.keys(right)])].flatMap((key) => {
    const [a, b] = [one?.[key], other?.[key]];
    if (isDeepStrictEqual(a, b)) return [];
    if (typeof a === 'object' && typeof b === 'object') return differences(a ?? {}, b ?? {}, `${key}.`);
    return [`${prefix}${key}: ${JSON.stringify(a)} in Traefik, ${JSON.stringify(b)} in Skep`];
  });
}

const folder = mkdtempSync(join(tmpdir(), 'skep-traefik-'));
const hostsFile = join(folder, 'hosts');
writeFileSync(hostsFile, '');
execFileSync('mount', ['--bind', hostsFile, '/etc/hosts']);
const { pem } = certificateFor('all', 'all.test');
const counts = { shapes: 0, served: 0, same: 0, unexplained: 0, moreOpen: 0, alsoOverHttps: 0, requests: 0 };

async function compare(stack: LabelledStack): Promise<void> {
  writeFileSync(hostsFile, stack.services.map(({ name, address }) => `${address} ${name}\n`).join(''));
  const table = tableOf(stack);
  const ingress = createIngress({
    ...{ version: () => '', createNodeCertificate: async () => pem, clock: systemClock },
    place: {
      folder: join(folder, 'web'),
      accessLogPath: join(folder, 'access.log'),
      keeperBinaryPath: join(projectRoot(), 'build', 'skep-keeper'),
    },
    facts: {
      hasIpv6: false,
      hasOwnUser: true,
      memoryBytes: 2 ** 30,
      maxOpenFiles: 10_000,
      trustedProxies: [],
      usesProxyProtocol: false,
    },
    onNeeded: () => undefined,
    onProblems: (problems) => console.log(stack.name, problems),
    log: () => undefined,
  });
  const stopTasks = await startTasks(stack, pem);
  ingress.apply(stateOf(stack, table, pem));
  const [stopTraefik] = await Promise.all([startTraefik(program, stack), ingress.applied()]);
  for (const service of stack.services) {
    const found = new Map<Verdict, string>();
    let isServed = false;
    for (const question of questionsFor(service, stack)) {
      const [traefik, skep] = await Promise.all([ask(TRAEFIK_PORTS, question), ask(SKEP_PORTS, question)]);
      const verdict = await verdictOf(question, traefik, skep);
      const { method = 'GET', scheme, host, path } = question;
      const lines = [`${method} ${scheme}://${host}${path}`, ...differences(traefik, skep).slice(0, 6)];
      if (!found.has(verdict)) found.set(verdict, lines.join('\n      '));
      isServed ||= traefik.status !== 404;
      counts.requests++;
    }
    if (found.size > 0)
      report(`${stack.name} ${service.name}`, found, isServed, routeWarnings(table.get(service.name)));
  }
  await Promise.all([stopTraefik(), ingress.end()]);
  stopTasks();
}

function report(
  shape: string,
  found: ReadonlyMap<Verdict, string>,
  isServed: boolean,
  warnings: readonly string[],
): void {
  const faults = [...found].filter(([verdict]) => verdict === 'different' || verdict === 'more open');
  counts.shapes++;
  counts.served += Number(isServed);
  counts.same += Number(isServed && faults.length === 0);
  counts.unexplained += Number(faults.length > 0 && warnings.length === 0);
  counts.moreOpen += Number(found.has('more open'));
  counts.alsoOverHttps += Number(found.has('also over HTTPS'));
  if (faults.length > 0 || !isServed) console.log(`${shape}${isServed ? '' : ': Traefik serves nothing'}`);
  for (const [verdict, example] of faults) console.log(`  ${verdict}: ${example}`);
  if (faults.length > 0) for (const warning of warnings) console.log(`  Skep says: ${warning}`);
}

try {
  for (const stack of files.length === 0 ? sharedStacks() : files.flatMap(stackInFile)) await compare(stack);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
console.log(
  `${counts.shapes} shapes, ${counts.requests} requests to each proxy. Traefik serves ${counts.served} shapes, and Skep ${counts.same} of them alike.`,
);
console.log(
  `${counts.unexplained} differ without a warning, ${counts.moreOpen} are more open, and ${counts.alsoOverHttps} for HTTP are served over HTTPS too.`,
);
const isAlike = counts.served > 0 && counts.same >= counts.served * REQUIRED_SHARE;
process.exit(isAlike && counts.unexplained + counts.moreOpen === 0 ? 0 : 1);
