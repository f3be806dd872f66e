// Requests for the domain of a service, compared with HAProxy with a short configuration, Caddy and Traefik.
import { type ChildProcess, execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { IngressState } from '../lib/domain/assignment.ts';
import { type IngressHost, startIngressHost } from '../test/agent/network/ingress/ingress-namespace.ts';
import { withFolder } from '../test/harness/folder.ts';
import { isInstalled } from './peer-programs.ts';
import { median } from './statistics.ts';

const ROUNDS = 7;
const SECONDS = 3;
const CONNECTIONS = 32;
const HOST = 'shop.example';
const TASK = { address: '127.0.0.2', port: 9_000 };
/** The ports of HAProxy without Skep. */
const HAPROXY_PORTS = { http: 8_080, https: 8_443 };
const CADDY_PORTS = { http: 8_081, https: 8_444 };
const TRAEFIK_PORTS = { http: 8_082, https: 8_445 };

const DEFAULTS = `defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
`;

/** The task returns three bytes. */
const TASK_CONFIGURATION = `global
  nbthread 1
${DEFAULTS}frontend task
  bind ${TASK.address}:${TASK.port}
  http-request return status 200 content-type text/plain string ok
`;

/** A typical configuration for one site, with an access log and the same headers as with Skep. */
function haproxyConfiguration(certificate: string): string {
  return `global
  maxconn 4000
${DEFAULTS}frontend web
  bind :${HAPROXY_PORTS.http}
  bind :${HAPROXY_PORTS.https} ssl crt ${certificate} alpn h2,http/1.1
  log stdout format raw local0
  option httplog
  http-request set-header X-Forwarded-For %[src]
  http-request set-header X-Real-IP %[src]
  http-request set-header X-Forwarded-Host %[req.hdr(host)]
  http-request set-header X-Forwarded-Port %[dst_port]
  http-request set-header X-Forwarded-Proto https if { ssl_fc }
  http-request set-header X-Forwarded-Proto http if !{ ssl_fc }
  use_backend shop if { hdr(host) -i ${HOST} }
backend shop
  server task ${TASK.address}:${TASK.port}
`;
}

function caddyConfiguration(certificate: string): string {
  const proxy = `log {
    output discard
  }
  reverse_proxy ${TASK.address}:${TASK.port}`;
  return `{
  admin off
  auto_https off
}
http://:${CADDY_PORTS.http} {
  ${proxy}
}
https://:${CADDY_PORTS.https} {
  tls ${certificate} ${certificate}
  ${proxy}
}
`;
}

/** Returns the command of Traefik with one site and an access log. */
async function traefikCommand(folder: string, certificate: string): Promise<readonly string[]> {
  const router = { rule: `Host(\`${HOST}\`)`, service: 'shop' };
  const routes = {
    http: {
      routers: {
        http: { ...router, entryPoints: ['http'] },
        https: { ...router, entryPoints: ['https'], tls: {} },
      },
      services: { shop: { loadBalancer: { servers: [{ url: `http://${TASK.address}:${TASK.port}` }] } } },
    },
    tls: { stores: { default: { defaultCertificate: { certFile: certificate, keyFile: certificate } } } },
  };
  const path = join(folder, 'traefik-routes.yaml');
  await writeFile(path, JSON.stringify(routes));
  return [
    ...['traefik', `--providers.file.filename=${path}`, '--global.checkNewVersion=false'],
    ...['--accesslog.filepath=/dev/null', '--accesslog.bufferingsize=100'],
    ...Object.entries(TRAEFIK_PORTS).map(([name, port]) => `--entrypoints.${name}.address=:${port}`),
  ];
}

const STATE: IngressState = {
  networkId: 'ingress',
  balancers: [
    {
      ...{ kind: 'balancer', id: 'shop', name: 'shop', mode: 'vip', vips: [], ports: [] },
      routing: { routes: [{ host: HOST, path: '', port: TASK.port }], redirects: [] },
    },
  ],
  backends: [
    {
      ...{
        kind: 'backend',
        id: 'task',
        serviceId: 'shop',
        nodeId: 'node',
        taskName: 'shop.1.task',
        ready: true,
      },
      attachments: [{ networkId: 'ingress', address: TASK.address, aliases: [] }],
    },
  ],
  certificates: [],
  challenges: [],
};

interface Measurement {
  readonly rate: number;
  readonly p99Ms: number;
}

const UNITS_MS: Readonly<Record<string, number>> = { us: 0.001, ms: 1, s: 1_000 };

async function measure(host: IngressHost, url: string): Promise<Measurement> {
  const words = [
    '--threads',
    '1',
    '--connections',
    String(CONNECTIONS),
    '--duration',
    `${SECONDS}s`,
    '--latency',
  ];
  const argv = ['-t', String(host.pid), '-n', 'wrk', ...words, '--header', `Host: ${HOST}`, url];
  const { stdout } = await promisify(execFile)('nsenter', argv);
  const rate = Number(/^Requests\/sec:\s+([\d.]+)/m.exec(stdout)?.[1]);
  const [, p99, unit = ''] = /^\s+99%\s+([\d.]+)(us|ms|s)$/m.exec(stdout) ?? [];
  if (!(rate > 0) || /Non-2xx|Socket errors/.test(stdout)) throw new Error(`${url}: ${stdout}`);
  return { rate, p99Ms: Number(p99) * (UNITS_MS[unit] ?? Number.NaN) };
}

/** A program for comparison, with the goals for the relative rate and latency. */
interface Peer {
  readonly name: string;
  readonly ports: typeof HAPROXY_PORTS;
  readonly goals: string;
}

function medians(measured: readonly Measurement[]): Measurement {
  return {
    rate: median(measured.map(({ rate }) => rate)),
    p99Ms: median(measured.map(({ p99Ms }) => p99Ms)),
  };
}

async function compare(host: IngressHost, scheme: 'http' | 'https', peers: readonly Peer[]): Promise<void> {
  const own: Measurement[] = [];
  const others = peers.map((): Measurement[] => []);
  for (let round = 0; round < ROUNDS; round++) {
    own.push(await measure(host, `${scheme}://127.0.0.1/`));
    for (const [place, { ports }] of peers.entries()) {
      others[place]?.push(await measure(host, `${scheme}://127.0.0.1:${ports[scheme]}/`));
    }
  }
  const skep = medians(own);
  const line = (name: string, { rate, p99Ms }: Measurement): string =>
    `  ${name.padEnd(14)} ${rate.toFixed(0).padStart(7)} per second   p99 ${p99Ms.toFixed(2)} ms`;
  console.log(`web requests over ${scheme}, ${CONNECTIONS} connections, medians of ${ROUNDS} rounds`);
  console.log(line('skep', skep));
  for (const [place, { name, goals }] of peers.entries()) {
    const other = medians(others[place] ?? []);
    const ratios = `rate ${(skep.rate / other.rate).toFixed(2)}, p99 ${(skep.p99Ms / other.p99Ms).toFixed(2)}`;
    console.log(`${line(name, other)}   skep relative to it: ${ratios} (${goals})`);
  }
}

async function startHaproxy(
  host: IngressHost,
  folder: string,
  name: string,
  text: string,
): Promise<ChildProcess> {
  const path = join(folder, `${name}.cfg`);
  await writeFile(path, text);
  // Without the pipe, HAProxy would wait for the disk when it writes its log.
  const child = host.run('sh', '-c', `haproxy -db -f ${path} | cat > ${path}.log`);
  child.stdout?.resume();
  child.stderr?.resume();
  return child;
}

/** Prints rates and latencies of the ingress, HAProxy, Caddy and Traefik in alternating rounds. */
export async function benchIngress(): Promise<void> {
  if (!isInstalled('wrk') || !isInstalled('haproxy')) return console.log('wrk or haproxy is not installed');
  await withFolder(async (folder) => {
    const host = startIngressHost(folder);
    const children: ChildProcess[] = [];
    try {
      await host.apply(STATE);
      children.push(await startHaproxy(host, folder, 'task', TASK_CONFIGURATION));
      const certificate = join(folder, 'web', 'node.pem');
      children.push(await startHaproxy(host, folder, 'own', haproxyConfiguration(certificate)));
      const peers: Peer[] = [{ name: 'haproxy alone', ports: HAPROXY_PORTS, goals: 'goals: 0.95 and 1.1' }];
      if (isInstalled('caddy')) {
        const path = join(folder, 'Caddyfile');
        await writeFile(path, caddyConfiguration(certificate));
        children.push(host.run('env', `HOME=${folder}`, 'caddy', 'run', '--config', path));
        peers.push({ name: 'caddy', ports: CADDY_PORTS, goals: 'goal for the rate: 2' });
      }
      if (isInstalled('traefik')) {
        children.push(host.run('env', ...(await traefikCommand(folder, certificate))));
        peers.push({ name: 'traefik', ports: TRAEFIK_PORTS, goals: 'goal for the rate: 2' });
      }
      await new Promise((resolve) => setTimeout(resolve, 2_000));
      await compare(host, 'http', peers);
      await compare(host, 'https', peers);
    } finally {
      // Ends the shell and all programs that it started.
      for (const { pid } of children) if (pid !== undefined) process.kill(-pid);
      await host.close();
    }
  });
}
