// Traefik with its provider for Swarm, which reads the labels from a small stand-in for Docker's API.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { condaProgram } from '../harness/conda.ts';
import { ask } from './requests.ts';
import { entryPointsOf, type LabelledService, type LabelledStack, valuesOf } from './stacks.ts';

export const TRAEFIK_PORTS = { http: 10_080, https: 10_443 };

/** Traefik has read the labels when it redirects this host. */
const MARKER: LabelledService = {
  name: 'marker',
  address: '127.1.0.250',
  labels: {
    'traefik.enable': 'true',
    'traefik.http.routers.marker.rule': 'Host(`marker.invalid`)',
    'traefik.http.routers.marker.priority': '2000000000',
    'traefik.http.routers.marker.service': 'noop@internal',
    'traefik.http.services.marker.loadbalancer.server.port': '1',
  },
};

function dockerAnswer(services: readonly LabelledService[], url: string): unknown {
  const { pathname, searchParams } = new URL(url, 'http://docker');
  if (pathname.endsWith('/networks')) return [{ Id: 'net', Name: 'net', Scope: 'swarm', Driver: 'overlay' }];
  if (pathname.endsWith('/services'))
    return services.map(({ name, labels }) => ({
      ID: name,
      Spec: {
        Name: name,
        Labels: Object.fromEntries(
          Object.entries(labels).filter(([label]) => !/^traefik\.(docker|swarm)\./i.test(label)),
        ),
        EndpointSpec: { Mode: 'vip' },
      },
      Endpoint: { VirtualIPs: [{ NetworkID: 'net', Addr: '127.2.0.1/8' }] },
    }));
  if (!pathname.endsWith('/tasks')) return { ApiVersion: '1.47', Version: '28.0.0' };
  const wanted = JSON.parse(searchParams.get('filters') ?? '{}').service ?? {};
  return services
    .filter(({ name }) => name in wanted)
    .map(({ name, address }) => ({
      ID: name,
      Slot: 1,
      Status: { State: 'running' },
      NetworksAttachments: [{ Network: { ID: 'net' }, Addresses: [`${address}/8`] }],
    }));
}

/** Matches variables, lists of values, and the matchers that Traefik 3 has renamed. */
const SYNTAX_OF_VERSION_2 =
  /\{[a-z]\w*[:}]|(?:Host|Path|PathPrefix|Method)\([^)]*`\s*,|Headers|HostHeader|Query\(`[^`]*=/;

/** The names of routers in Traefik's logs. */
export interface RouterLog {
  readonly reached: ReadonlySet<string>;
  /** Those with an error, such as a middleware of a file. */
  readonly rejected: ReadonlySet<string>;
}

function readLog(output: NodeJS.ReadableStream, secure: string): RouterLog {
  const log = { reached: new Set<string>(), rejected: new Set<string>() };
  createInterface(output).on('line', (line) => {
    const { RouterName, routerName, level } = line.endsWith('}') ? JSON.parse(line) : Object();
    // Traefik copies a router with several entry points for the one with TLS.
    const nameIn = (text: string) => text.replace(new RegExp(`^${secure}-(?=.*@)|@.*`, 'g'), '');
    if (RouterName !== undefined) log.reached.add(nameIn(RouterName));
    else if (process.env.SKEP_TRAEFIK_LOG === '1') console.log(line);
    if (level === 'error' && routerName !== undefined && !line.includes('certificate resolver'))
      log.rejected.add(nameIn(routerName));
  });
  return log;
}

/** Starts Traefik, without a redirect of its own, and returns the function that stops it. */
export async function startTraefik(program: string, stack: LabelledStack): Promise<() => Promise<RouterLog>> {
  const api = createServer(({ url = '' }, response) => {
    response.writeHead(200, { 'content-type': 'application/json', 'api-version': '1.47' });
    response.end(JSON.stringify(dockerAnswer([...stack.services, MARKER], url)));
  });
  await once(api.listen(0, '127.0.0.1'), 'listening');
  const { plain, secure, others } = entryPointsOf(stack);
  const rules = stack.services.flatMap(({ labels }) => valuesOf(labels, /\.rule$/i));
  const words = [
    ...['--global.checknewversion=false', '--global.sendanonymoususage=false'],
    ...['--log.format=json', '--accesslog.format=json', '--accesslog.addinternals=true'],
    `--providers.swarm.endpoint=tcp://127.0.0.1:${(api.address() as AddressInfo).port}`,
    ...['--providers.swarm.exposedbydefault=false', '--serverstransport.insecureskipverify=true'],
    `--entrypoints.${plain}.address=127.0.0.1:${TRAEFIK_PORTS.http}`,
    `--entrypoints.${secure}.address=127.0.0.1:${TRAEFIK_PORTS.https}`,
    `--entrypoints.${secure}.http.tls=true`,
    ...others.map((name, index) => `--entrypoints.${name}.address=127.0.0.1:${10_500 + index}`),
    ...(rules.some((rule) => SYNTAX_OF_VERSION_2.test(rule)) ? ['--core.defaultrulesyntax=v2'] : []),
  ];
  const child = spawn(program, words, { stdio: ['ignore', 'pipe', 'ignore'] });
  const log = readLog(child.stdout, secure);
  const closed = once(child, 'close');
  const stop = async () => {
    child.kill('SIGKILL');
    await closed;
    api.closeAllConnections();
    api.close();
    return log;
  };
  for (let attempt = 0; attempt < 600; attempt++) {
    const { status } = await ask(TRAEFIK_PORTS, { scheme: 'https', host: 'marker.invalid', path: '/' });
    if (status === 418) return stop;
    await sleep(50);
  }
  await stop();
  throw new Error(`Traefik did not read the labels of ${stack.name}`);
}

/** Returns the path of Traefik: `SKEP_TEST_TRAEFIK`, or that of conda-forge. */
export function traefikProgram(): string {
  return process.env.SKEP_TEST_TRAEFIK ?? condaProgram('traefik', 'traefik=3.7.1');
}
