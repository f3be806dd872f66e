// Sends the same requests to Traefik 3 and to Skep's ingress, which serve the same labels with the same tasks.
// Usage, as root: node dist/test/traefik/main.js [STACK_FILE...]. A shape is a service with routers.

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { createIngress } from '../../agent/network/ingress/ingress.ts';
import { specOfCreate } from '../../cli/commands/service/core/service-flags.ts';
import type { IngressState } from '../../lib/domain/assignment.ts';
import { listRoutes, type RouteFacts, type RouteList } from '../../lib/ingress/route-list.ts';
import { type RouteTable, routeTable } from '../../lib/ingress/route-table.ts';
import { BLANK_INGRESS_SPEC } from '../../lib/ingress/swarm-settings.ts';
import { projectRoot } from '../../platform/project.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { certificateFor, task } from '../agent/network/ingress/sites.ts';
import { type RouterLog, startTraefik, TRAEFIK_PORTS, traefikProgram } from './real-traefik.ts';
import { type Answer, ask, type Question, questionsFor, startTasks } from './requests.ts';
import {
  entryPointsOf,
  type LabelledService,
  type LabelledStack,
  routersOf,
  sharedStacks,
  stackInFile,
  valuesOf,
} from './stacks.ts';

const program = traefikProgram();
const files = process.argv.slice(2);
const SKEP_PORTS = { http: 80, https: 443 };
/** The figure in docs/run/traefik.md. Skep takes no password over plain HTTP, and always passes the Host on. */
const REQUIRED_SHARE = 22 / 24;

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
function factsOf(stack: LabelledStack): RouteFacts {
  const { plain, secure, others } = entryPointsOf(stack);
  const kinds = [[plain, 'http'], [secure, 'https'], ...others.map((name) => [name, 'none'])];
  const entryPoints = Object.fromEntries(kinds.map(([name = '', kind = '']) => [name.toLowerCase(), kind]));
  const services = stack.services.map(({ name, labels }, createdAtMs) => ({
    id: name,
    createdAtMs,
    spec: { ...specOfCreate('web:1', [], { name }, { environment: {}, files: {} }), labels },
  }));
  const settings = { ...BLANK_INGRESS_SPEC, entryPoints };
  return { services, settings, nodes: [], networks: [], unreachable: new Set() };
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
  const hasRouter = traefik.status !== 404 || traefik.task !== '';
  if (hasRouter && isDeepStrictEqual(traefik, skep)) return 'same';
  if (skep.task === '') return hasRouter ? 'different' : 'not served';
  if (traefik.task !== '') return traefik.task === skep.task ? 'different' : 'more open';
  if (hasRouter || question.scheme === 'http') return 'more open';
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
const counts = {
  shapes: 0,
  served: 0,
  same: 0,
  partly: 0,
  partlySame: 0,
  unreached: 0,
  unexplained: 0,
  moreOpen: 0,
  alsoOverHttps: 0,
  requests: 0,
};

async function compare(stack: LabelledStack): Promise<void> {
  writeFileSync(hostsFile, stack.services.map(({ name, address }) => `${address} ${name}\n`).join(''));
  const facts = factsOf(stack);
  const table = routeTable(facts.services, facts.settings);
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
  const shapes = new Map<LabelledService, readonly Outcome[]>();
  for (const service of stack.services.filter((each) => routersOf(each).length > 0)) {
    const outcomes: Outcome[] = [];
    for (const question of questionsFor(service, stack)) {
      const [traefik, skep] = await Promise.all([ask(TRAEFIK_PORTS, question), ask(SKEP_PORTS, question)]);
      outcomes.push({ question, traefik, skep, verdict: await verdictOf(question, traefik, skep) });
    }
    shapes.set(service, outcomes);
  }
  const [log] = await Promise.all([stopTraefik(), ingress.end()]);
  stopTasks();
  for (const [service, outcomes] of shapes) report(stack, service, outcomes, log, listRoutes(facts));
}

interface Outcome {
  readonly question: Question;
  readonly traefik: Answer;
  readonly skep: Answer;
  readonly verdict: Verdict;
}

/** The warnings that can explain each kind of difference. Others, such as those about health checks, explain none. */
function topicOf({ traefik, skep }: Outcome): RegExp {
  if (skep.status === 308) return /asks for a password/;
  if (traefik.responseHeaders['content-encoding'] !== skep.responseHeaders['content-encoding'])
    return /compress/;
  if (traefik.task !== skep.task) return /error pages/;
  if (traefik.requestHeaders.host !== skep.requestHeaders.host) return /passhostheader/i;
  return /traefik\.http\.middlewares\.|\.sticky\./i;
}

/** Returns what `skep ingress ls` says about a difference. */
function explanationOf(outcome: Outcome, name: string, { routes, warnings }: RouteList): string | undefined {
  const { question, skep } = outcome;
  if (skep.status !== 404 || skep.task !== '')
    return warnings.find((text) => text.startsWith(`service ${name}:`) && topicOf(outcome).test(text));
  return routes.find(
    ({ state, host, service }) =>
      state === 'not-served' && (host === '' ? service === name : host === question.host.toLowerCase()),
  )?.reason;
}

function report(
  stack: LabelledStack,
  service: LabelledService,
  outcomes: readonly Outcome[],
  { reached, rejected }: RouterLog,
  list: RouteList,
): void {
  const has = (wanted: Verdict) => outcomes.some(({ verdict }) => verdict === wanted);
  const faults = outcomes
    .filter(({ verdict }) => verdict === 'different' || verdict === 'more open')
    .map((outcome) => ({ ...outcome, says: explanationOf(outcome, service.name, list) }));
  const routers = routersOf(service);
  const isEnabled = valuesOf(service.labels, /^traefik\.enable$/i).some((value) => /^true$/i.test(value));
  const refused = routers.filter((name) => (!isEnabled || rejected.has(name)) && !reached.has(name));
  const unreached = routers.filter((name) => !refused.includes(name) && !reached.has(name));
  const isServed = routers.some((name) => reached.has(name));
  const [all, same] =
    refused.length === 0 ? (['served', 'same'] as const) : (['partly', 'partlySame'] as const);
  counts.shapes++;
  counts.requests += outcomes.length;
  counts[all] += Number(isServed);
  counts[same] += Number(isServed && faults.length === 0);
  counts.unreached += unreached.length;
  counts.unexplained += Number(faults.some(({ says }) => says === undefined));
  counts.moreOpen += Number(has('more open'));
  counts.alsoOverHttps += Number(has('also over HTTPS'));
  if (faults.length + refused.length + unreached.length > 0) console.log(`${stack.name} ${service.name}`);
  if (refused.length > 0) console.log(`  Traefik rejects: ${refused.join(', ')}`);
  if (unreached.length > 0) console.log(`  no request reached: ${unreached.join(', ')}`);
  const examples = new Map(faults.toReversed().map((fault) => [`${fault.verdict} ${fault.says}`, fault]));
  for (const { question, traefik, skep, verdict, says = 'nothing' } of examples.values()) {
    const { method = 'GET', scheme, host, path } = question;
    const lines = [`${method} ${scheme}://${host}${path}`, ...differences(traefik, skep).slice(0, 6)];
    console.log(`  ${verdict}: ${[...lines, `Skep says: ${says}`].join('\n      ')}`);
  }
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
  `Of ${counts.partly} more it rejects some routers, and ${counts.partlySame} of these are alike. No request reached ${counts.unreached} routers.`,
);
console.log(
  `${counts.unexplained} differ without a warning, ${counts.moreOpen} are more open, and ${counts.alsoOverHttps} for HTTP are served over HTTPS too.`,
);
const isAlike = counts.served > 0 && counts.same >= counts.served * REQUIRED_SHARE;
process.exit(isAlike && counts.unexplained + counts.moreOpen === 0 ? 0 : 1);
