import { MAX_ADDED_HEADER_BYTES } from '../../../../lib/ingress/ingress.ts';
import { DASHBOARD_SERVER_NAME } from '../../../../lib/ingress/swarm-settings.ts';
import { addressAcls } from './access-steps.ts';
import {
  BODY_WAIT_LINES,
  CUT_REQUEST_LINES,
  CUT_UPLOAD_LINES,
  errorFile,
  IF_UPLOADS_NEED_FILTER,
  IS_UPLOAD,
} from './cut-requests.ts';
import { GRPC_LOG_FIELDS } from './grpc-status.ts';
import { DAEMON_TABLE, HEALTH_FRONTEND_LINES, HEALTH_LINES } from './health-lines.ts';
import type {
  IngressPlan,
  MapFile,
  PlannedFrontends,
  PlannedServer,
  PlannedServers,
} from './ingress-plan.ts';
import { LOGIN_FRONTEND_LINES, LOGIN_SOCKET } from './login-step.ts';
import { NORMAL_PATH_LINES } from './paths.ts';
import { LOOKUP_LINES, PARENT_DOMAIN } from './route-lookup.ts';
import { SCRIPTS } from './scripts.ts';
import { GRPC_SUFFIX, poolOf, UPLOAD_SUFFIX } from './service-sections.ts';
import { NOT_FOUND_LINE } from './step-lines.ts';
import { SWITCHES_TABLE } from './switched-protocols.ts';
import { isSet, section } from './syntax.ts';
import { CURRENT_WORKER, RESUMING_FRONTEND_LINES, RESUMING_SOCKET } from './waiting.ts';

/** The certificate of the node, for host names that have none. */
export const NODE_CERTIFICATE_FILE = 'node.pem';
export const CERTIFICATE_LIST_FILE = 'certificates.txt';
/** The chroot of the workers. */
export const EMPTY_FOLDER = 'empty';

export interface WebServerFacts {
  readonly hasIpv6: boolean;
  /** True if the `haproxy` user and group of Debian's package exist; otherwise the workers run as root. */
  readonly hasOwnUser: boolean;
  readonly memoryBytes: number;
  /** The limit of open files for programs that the daemon starts. */
  readonly maxOpenFiles: number;
  /** The networks of load balancers in front of this node, which are trusted to report client addresses. */
  readonly trustedProxies: readonly string[];
  /** True when these load balancers send the PROXY protocol. */
  readonly usesProxyProtocol: boolean;
}

/** The headers of a request or an answer must fit into one buffer, beside the room for those that Skep adds. */
const BUFFER_BYTES = 32 * 1024;
const ADDED_BYTES = MAX_ADDED_HEADER_BYTES + 2 * 1024;
const MAX_HEADERS = 500;
/** The memory of one connection with TLS and both buffers. Connections may use a quarter of the node's memory. */
const CONNECTION_BYTES = 32 * 1024 + 2 * BUFFER_BYTES;
const MIN_CONNECTIONS = 2_000;
const MAX_CONNECTIONS = 50_000;

/** HAProxy needs two files for each connection, and some for listeners, logs and idle connections. */
const FILES_PER_CONNECTION = 2.2;
const OTHER_FILES = 500;

function maxConnections({ memoryBytes, maxOpenFiles }: WebServerFacts): number {
  const memoryLimit = Math.max(MIN_CONNECTIONS, Math.floor(memoryBytes / 4 / CONNECTION_BYTES));
  const fileLimit = Math.floor((maxOpenFiles - OTHER_FILES) / FILES_PER_CONNECTION);
  return Math.max(1, Math.min(MAX_CONNECTIONS, memoryLimit, fileLimit));
}

/** Mozilla's intermediate list of December 2026. */
const CIPHERS = [
  'ECDHE-ECDSA-AES128-GCM-SHA256',
  'ECDHE-RSA-AES128-GCM-SHA256',
  'ECDHE-ECDSA-AES256-GCM-SHA384',
  'ECDHE-RSA-AES256-GCM-SHA384',
  'ECDHE-ECDSA-CHACHA20-POLY1305',
  'ECDHE-RSA-CHACHA20-POLY1305',
].join(':');

const MAX_RELOADS = 25;

/** How much of an upload over HTTP/2 a client may send in each round trip. With this much, TCP sets the limit. */
const UPLOAD_WINDOW_BYTES = 16 * 1024 * 1024;

/** Earlier versions have only one setting, which also applies to the answers of tasks. */
const WINDOW_LINES = [
  '.if version_atleast(2.8)',
  `tune.h2.fe.initial-window-size ${UPLOAD_WINDOW_BYTES}`,
  '.else',
  `tune.h2.initial-window-size ${UPLOAD_WINDOW_BYTES}`,
  '.endif',
];

/**
 * Earlier versions start and end the filters of shared scripts without a lock, and hang under load. Nor can a request
 * use both shared scripts and those of its thread. The counters of rates must exist only once.
 */
function scriptLines({ hasRates }: PlannedFrontends): readonly string[] {
  const files = [...SCRIPTS.keys()];
  return [
    '.if version_atleast(3.0)',
    ...files.map((file) => `lua-load ${file}`),
    '.else',
    ...(hasRates ? ['nbthread 1'] : []),
    ...files.map((file) => `lua-load-per-thread ${file}`),
    '.endif',
  ];
}

function globalSection(facts: WebServerFacts, plan: PlannedFrontends): string {
  return section('global', [
    `maxconn ${maxConnections(facts)}`,
    ...(facts.hasOwnUser ? ['user haproxy', 'group haproxy'] : []),
    `chroot ${EMPTY_FOLDER}`,
    ...scriptLines(plan),
    // An old worker that still has connections, such as WebSockets, is stopped after this many reloads.
    `mworker-max-reloads ${MAX_RELOADS}`,
    // With SO_REUSEPORT, another program could listen on the same ports and get some of the connections.
    'noreuseport',
    'ssl-default-bind-options ssl-min-ver TLSv1.2',
    `ssl-default-bind-ciphers ${CIPHERS}`,
    'tune.h2.max-concurrent-streams 100',
    ...WINDOW_LINES,
    `tune.bufsize ${BUFFER_BYTES}`,
    `tune.maxrewrite ${ADDED_BYTES}`,
    `tune.http.maxhdr ${MAX_HEADERS}`,
    // A small cache is enough, as clients resume with tickets. The default size costs a third of the reload time.
    'tune.ssl.cachesize 1000',
    // HAProxy sends no requests of its own, and would read all certificate authorities at each reload.
    'httpclient.ssl.verify none',
  ]);
}

const DEFAULTS = section('defaults', [
  'mode http',
  'balance roundrobin',
  'option idle-close-on-response',
  'option dontlognull',
  // A task that refuses the connection has not seen the request, so it is safe to retry with another task.
  'retries 3',
  'option redispatch 1',
  'timeout connect 2s',
  'timeout queue 5s',
  'timeout http-request 10s',
  'timeout http-keep-alive 60s',
  'timeout client 60s',
  'timeout client-fin 30s',
  'timeout server 60s',
  'timeout tunnel 1h',
  // A silent connection to a lost node or client ends after a minute.
  ...['clitcpka', 'srvtcpka'].flatMap((side) => [
    `option ${side}`,
    `${side}-idle 30s`,
    `${side}-intvl 10s`,
    `${side}-cnt 3`,
  ]),
  ...[502, 503, 504].map((status) => `errorfile ${status} ${errorFile(status)}`),
]);

export function mapFileName(file: MapFile): string {
  return `${file}.map`;
}

const ANSWER_LOG_FIELDS = '"task":"%s","status":%ST,"end":"%ts","connectMs":%Tc,"responseMs":%Tr';

/**
 * The fields of an access log record. `access-counts.ts` parses the second and third line. Client-supplied text is
 * escaped, so it cannot imitate a field. Only built-in backends begin with a colon,
 * so they are logged without a service.
 */
const LOG_FORMAT = [
  '{"timeMs":%Ts%ms',
  `"service":"%[be_name,field(1,:)]",${ANSWER_LOG_FIELDS}`,
  GRPC_LOG_FIELDS,
  '"durationMs":%Ta,"client":"%[src]","host":"%[var(txn.host),json(utf8s)]"',
  '"method":"%HM","path":"%[var(txn.path),json(utf8s)]","protocol":"%HV"',
  '"receivedBytes":%U,"sentBytes":%B}',
].join(',');

/** For connections that end before a request, such as those without valid TLS. */
const ERROR_LOG_FORMAT = '{"timeMs":%Ts%ms,"client":"%[src]","error":"%[fc_err_str,json(utf8s)]"}';

/** For the questions to a login service. */
const QUESTION_LOG_FORMAT = `{"timeMs":%Ts%ms,"login":"%[srv_name,field(1,.)]",${ANSWER_LOG_FIELDS}}`;

const LOG_TARGET_LINE = 'log fd@1 len 8192 format raw local0';

const LOG_LINES = [LOG_TARGET_LINE, `log-format '${LOG_FORMAT}'`, `error-log-format '${ERROR_LOG_FORMAT}'`];

function bindLines({ hasIpv6 }: WebServerFacts, port: number, words: string): readonly string[] {
  return [`bind 0.0.0.0:${port}${words}`, ...(hasIpv6 ? [`bind [::]:${port} v6only${words}`] : [])];
}

/** A request may pass several trusted load balancers; each one adds the address from which it got the request. */
const MAX_PROXIES = 3;

function proxyProtocolLines(facts: WebServerFacts, trusted: readonly string[]): readonly string[] {
  if (!facts.usesProxyProtocol) return [];
  // The proxies of the swarm, such as Cloudflare, may be in front of the node's own, and not speak its protocol.
  const senders = facts.trustedProxies.length > 0 ? facts.trustedProxies : trusted;
  return [...addressAcls('sender', senders), 'tcp-request connection expect-proxy layer4 if sender'];
}

/**
 * Takes an entry of X-Forwarded-For, counted from the right. One that is no address becomes 0.0.0.0, because the next
 * one may come from the client, and the proxy's own address may be in an allow list.
 */
function hopLines(place: number): readonly string[] {
  return [
    'http-request unset-var(txn.hop)',
    `http-request set-var(txn.hop) req.hdr(x-forwarded-for,-${place}) if trusted`,
    `http-request set-src ipv4(0.0.0.0) if ${isSet('txn.hop')}`,
    `http-request set-src req.hdr_ip(x-forwarded-for,-${place}) if ${isSet('txn.hop')}`,
    "http-request set-src 'var(txn.hop),field(2,[),field(1,])' if { var(txn.hop) -m beg [ }",
  ];
}

/** Returns the rules that take the client address from trusted proxies. They must precede any use of that address. */
function proxyLines(trusted: readonly string[]): readonly string[] {
  if (trusted.length === 0) return [];
  return [
    ...addressAcls('trusted', trusted),
    'http-request set-var(txn.proxied) bool(true) if trusted',
    'http-request set-var(txn.scheme) str(https) if trusted { req.hdr(x-forwarded-proto) -i -m str https wss }',
    ...Array.from({ length: MAX_PROXIES }, (_, index) => hopLines(index + 1)).flat(),
  ];
}

function lookup(file: MapFile): string {
  return `map_str(${mapFileName(file)})`;
}

/** Finds the host and path of a request. A slash in the host would pass for the beginning of the path. */
const REQUEST_LINES = [
  'http-request set-var(txn.host) req.fhdr(host),host_only,lower,rtrim(.)',
  'http-request set-var(txn.path) path',
  `http-request set-var(txn.host) str() unless ${isSet('txn.host')}`,
  'http-request deny deny_status 400 if { var(txn.host) -m sub / } || !{ url -m beg / https:// http:// }',
  ...NORMAL_PATH_LINES,
  'http-request set-var(txn.normal) path',
];

/** Many programs read `_` in the name of a header as `-`. */
const FORGEABLE = '^(x[-_]forwarded[-_]|x[-_]real[-_]ip$|forwarded$)';
/** Trusted proxies may send the others, such as `X-Forwarded-User`. */
const REPLACED =
  '^(x.forwarded.(for|host|port|proto|scheme|ssl|server|prefix|uri|method|tls.*)|x.real.ip|forwarded)$';

/** Replaces the headers about the connection, which a client could forge. */
function forwardedLines(scheme: 'http' | 'https', hasProxies: boolean): readonly string[] {
  const remove = (pattern: string) => `http-request del-header '${pattern}' -m reg`;
  const isProxied = isSet('txn.proxied');
  return [
    ...(hasProxies
      ? [`${remove(FORGEABLE)} unless ${isProxied}`, `${remove(REPLACED)} if ${isProxied}`]
      : [remove(FORGEABLE)]),
    // Formats the address only once, because this takes longer than adding a header.
    'http-request set-var-fmt(txn.client) %[src]',
    'http-request add-header X-Forwarded-For %[var(txn.client)]',
    'http-request add-header X-Real-IP %[var(txn.client)]',
    'http-request add-header X-Forwarded-Host %[req.fhdr(host)]',
    'http-request add-header X-Forwarded-Proto %[var(txn.scheme)]',
    `http-request add-header X-Forwarded-Port ${scheme === 'http' ? 80 : 443}`,
    ...(hasProxies && scheme === 'http'
      ? ['http-request set-header X-Forwarded-Port 443 if { var(txn.scheme) -m str https }']
      : []),
    'http-request set-header X-Forwarded-Port %[req.fhdr(host),port_only] if { req.fhdr(host),port_only gt 0 }',
  ];
}

/** The cookie that pins a visitor to one version of a service. */
const VERSION_COOKIE = 'skep-version';

/**
 * Splits requests between two versions of a service. The route's value is `backend~release~percent~path`. The cookie
 * pins a visitor to the new version until the release ends, or to the old version until the percentage changes. A
 * visitor without a valid cookie gets the new version if that version is below its share of the requests.
 */
function splitLines(): readonly string[] {
  const isSplit = '{ var(txn.release) -m found }';
  const isUndecided = `${isSplit} !{ var(txn.seen) -m str new } !{ var(txn.seen) -m str old }`;
  const cookie = `req.cook(${VERSION_COOKIE})`;
  return [
    "http-request set-var(txn.release) var(txn.route),field(2,~) if { var(txn.route) -m sub '~' }",
    `http-request set-var(txn.share) var(txn.route),field(3,~),add(0) if ${isSplit}`,
    `http-request set-var(txn.stay) var(txn.release),concat(-,txn.share) if ${isSplit}`,
    `http-request set-var(txn.scope) var(txn.route),field(4,~,0) if ${isSplit}`,
    `http-request set-var(txn.route) var(txn.route),field(1,~) if ${isSplit}`,
    `http-request track-sc2 var(txn.stay) table :versions if ${isSplit}`,
    `http-request sc-inc-gpc0(2) if ${isSplit}`,
    `http-request set-var(txn.seen) str(new) if ${isSplit} { ${cookie},strcmp(txn.release) eq 0 }`,
    `http-request set-var(txn.seen) str(old) if ${isSplit} { ${cookie},strcmp(txn.stay) eq 0 }`,
    `http-request set-var(txn.due) sc2_get_gpc0(:versions),mul(txn.share) if ${isUndecided}`,
    `http-request set-var(txn.version) var(txn.stay) if ${isUndecided}`,
    `http-request set-var(txn.version) var(txn.release) if ${isUndecided} { sc2_get_gpc1(:versions),add(1),mul(100),sub(txn.due) le 0 }`,
    `http-request set-var(txn.seen) str(new) if ${isSplit} { var(txn.version),strcmp(txn.release) eq 0 }`,
    `http-request sc-inc-gpc1(2) if ${isSplit} { var(txn.seen) -m str new }`,
    `http-request set-var(txn.route) var(txn.route),concat(:new) if ${isSplit} { var(txn.seen) -m str new }`,
    `http-after-response add-header Set-Cookie '${VERSION_COOKIE}=%[var(txn.version)]; Path=%[var(txn.scope)]; HttpOnly; SameSite=Lax' if { var(txn.version) -m found }`,
  ];
}

/** For each step of a release, counts all requests (gpc0) and the requests to the new version (gpc1). */
const VERSIONS = section('backend :versions', [
  'stick-table type string len 64 size 1k expire 1h store gpc0,gpc1',
]);

/** gRPC requests need HTTP/2 all the way to the task; gRPC-Web requests do not. */
const GRPC_LINES = [
  'acl grpc req.hdr(content-type) -m beg application/grpc',
  'acl grpc_web req.hdr(content-type) -m beg application/grpc-web',
  'http-request set-var(txn.is_grpc) str(true) if HTTP_2.0 grpc !grpc_web',
  // Later versions end a stream whose client is silent. A longer timeout for all would also apply to TLS handshakes.
  '.if version_atleast(2.9)',
  'http-request set-timeout client 1h if HTTP_2.0 grpc !grpc_web',
  '.endif',
];

const BACKEND_LINES = [
  'use_backend %[var(txn.route)]:grpc if HTTP_2.0 grpc !grpc_web',
  IF_UPLOADS_NEED_FILTER,
  `use_backend %[var(txn.route)]${UPLOAD_SUFFIX} if ${IS_UPLOAD}`,
  '.endif',
  'use_backend %[var(txn.route)]',
  'default_backend :unknown-host',
];

const CHALLENGE = `path,field(4,/),${lookup('challenges')}`;

/** Answers ACME challenges before the rules of services apply, because a certificate authority cannot log in. */
const CHALLENGE_LINE = `http-request return status 200 content-type text/plain lf-string %[${CHALLENGE}] if { path_beg /.well-known/acme-challenge/ } { ${CHALLENGE} -m found }`;

const IS_PLAIN = '{ var(txn.scheme) -m str http }';

/** Sets `txn.certified` for unencrypted requests whose host has a certificate. */
const CERTIFIED_LINES = [
  `http-request set-var(txn.certified) var(txn.host),${lookup('secure')} if ${IS_PLAIN}`,
  `http-request set-var(txn.certified) var(txn.host),${PARENT_DOMAIN},${lookup('wildcard-secure')} if ${IS_PLAIN} !${isSet('txn.certified')}`,
];

/**
 * HAProxy refuses to change the tasks of a worker from before a reload, and its routes are outdated. So it passes the
 * requests of its idle connections to the current worker. Clients with HTTP/2 are told to connect again.
 */
function handOverLines(scheme: 'http' | 'https', { hasOwnUser }: WebServerFacts): readonly string[] {
  return [
    `${socketLine(`${scheme}.sock`, hasOwnUser)} accept-proxy`,
    'http-request set-var(txn.outdated) bool(true) if { stopping } !HTTP_2.0',
    `http-request allow if ${isSet('txn.outdated')}`,
  ];
}

/** The current worker logs the request, and applies the timeout of its route. */
function handOverBackend(scheme: 'http' | 'https'): string {
  return section(`backend :current-${scheme}`, [
    'http-request set-log-level silent',
    'timeout server 24d',
    ...BODY_WAIT_LINES,
    ...CUT_REQUEST_LINES,
    ...CUT_UPLOAD_LINES,
    `server ${CURRENT_WORKER} unix@/${scheme}.sock send-proxy-v2`,
  ]);
}

function socketLine(file: string, hasOwnUser: boolean): string {
  return `bind unix@${EMPTY_FOLDER}/${file} mode 600${hasOwnUser ? ' user haproxy' : ''}`;
}

function listenLines(
  scheme: 'http' | 'https',
  facts: WebServerFacts,
  plan: PlannedFrontends,
): readonly string[] {
  const tls = ` ssl crt ${NODE_CERTIFICATE_FILE} crt-list ${CERTIFICATE_LIST_FILE} alpn h2,http/1.1`;
  if (scheme === 'http') return plan.isOnlyForHealth ? [] : bindLines(facts, 80, '');
  // HAProxy accepts certificates only for a list that a listener uses.
  return plan.isOnlyForHealth ? [`${socketLine('unused.sock', false)}${tls}`] : bindLines(facts, 443, tls);
}

function healthFrontend(facts: WebServerFacts, port: number): string {
  return section('frontend :health', [...bindLines(facts, port, ''), 'default_backend :unknown-host']);
}

function frontend(scheme: 'http' | 'https', facts: WebServerFacts, plan: PlannedFrontends): string {
  const trusted = [...facts.trustedProxies, ...plan.trustedProxies];
  return section(`frontend :${scheme}`, [
    ...listenLines(scheme, facts, plan),
    ...LOG_LINES,
    ...proxyProtocolLines(facts, trusted),
    ...handOverLines(scheme, facts),
    `http-request set-var(txn.scheme) str(${scheme})`,
    ...proxyLines(trusted),
    ...(scheme === 'http' ? [CHALLENGE_LINE] : []),
    ...REQUEST_LINES,
    ...HEALTH_FRONTEND_LINES,
    ...(scheme === 'http' ? CERTIFIED_LINES : []),
    ...forwardedLines(scheme, trusted.length > 0),
    ...LOOKUP_LINES,
    ...plan.rules,
    ...(plan.hasSplits ? splitLines() : []),
    ...GRPC_LINES,
    `use_backend :current-${scheme} if ${isSet('txn.outdated')}`,
    ...BACKEND_LINES,
  ]);
}

function loginFrontend({ hasOwnUser }: WebServerFacts): string {
  return section('frontend :login', [
    socketLine(LOGIN_SOCKET, hasOwnUser),
    LOG_TARGET_LINE,
    `log-format '${QUESTION_LOG_FORMAT}'`,
    ...LOGIN_FRONTEND_LINES,
  ]);
}

/** Returns the sections that all services share. */
export function sharedSections(facts: WebServerFacts, plan: PlannedFrontends): string {
  return [
    ...[globalSection(facts, plan), DEFAULTS, frontend('http', facts, plan), frontend('https', facts, plan)],
    ...[handOverBackend('http'), handOverBackend('https')],
    section('frontend :resuming', [
      socketLine(RESUMING_SOCKET, facts.hasOwnUser),
      ...RESUMING_FRONTEND_LINES,
    ]),
    section('backend :unknown-host', [...HEALTH_LINES, NOT_FOUND_LINE]),
    DAEMON_TABLE,
    SWITCHES_TABLE,
    ...(plan.healthPort === undefined ? [] : [healthFrontend(facts, plan.healthPort)]),
    ...(plan.hasLogins ? [loginFrontend(facts)] : []),
    ...(plan.hasSplits ? [VERSIONS] : []),
  ].join('\n');
}

function protocolWords(backend: string, { protocol, rootFile }: PlannedServer): string {
  const isGrpc = backend.endsWith(GRPC_SUFFIX);
  const verify =
    rootFile === undefined ? 'none' : `required ca-file ${rootFile} sni str(${DASHBOARD_SERVER_NAME})`;
  if (protocol === 'https') return ` ssl verify ${verify}${isGrpc ? ' alpn h2 proto h2' : ''}`;
  if (isGrpc) return ' proto h2';
  return protocol === 'h2c' ? ' proto h2 ws h1' : '';
}

/** Returns the parameters of a server, for a configuration and for `add server`. */
export function serverOptions(backend: string, server: PlannedServer): string {
  const { address, port, weight } = server;
  // Many web servers close idle connections after 5 s, and a request might arrive at that moment.
  return `${address}:${port} weight ${weight} pool-purge-delay 1s${protocolWords(backend, server)}`;
}

function serverLines(backend: string, servers: PlannedServers): string {
  return [...servers]
    .map(([name, server]) => `  server ${name} ${serverOptions(backend, server)}\n`)
    .join('');
}

/**
 * Returns the whole configuration. `frame` is the result of `sharedSections`. `mark` identifies this configuration:
 * HAProxy reports it back once it has loaded it.
 */
export function configurationText(frame: string, plan: IngressPlan, mark: string): string {
  const services = [...plan.sections].map(([head, text]) => {
    const backend = head.replace(/^backend /, '');
    const whole = `${text}${serverLines(backend, plan.servers.get(poolOf(backend)) ?? new Map())}`;
    return backend.endsWith(UPLOAD_SUFFIX) ? `${IF_UPLOADS_NEED_FILTER}\n${whole}.endif\n` : whole;
  });
  return [section('global', [`description ${mark}`]), frame, ...services].join('\n');
}
