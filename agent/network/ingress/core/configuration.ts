import { MAX_ADDED_HEADER_BYTES } from '../../../../lib/ingress/ingress.ts';
import type { IngressPlan, MapFile, PlannedServer, PlannedServers } from './ingress-plan.ts';
import { section } from './service-sections.ts';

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

function globalSection(facts: WebServerFacts): string {
  return section('global', [
    `maxconn ${maxConnections(facts)}`,
    ...(facts.hasOwnUser ? ['user haproxy', 'group haproxy'] : []),
    `chroot ${EMPTY_FOLDER}`,
    `lua-load ${PASSWORD_SCRIPT_FILE}`,
    `lua-load ${WAITING_SCRIPT_FILE}`,
    // An old worker that still has connections, such as WebSockets, is stopped after this many reloads.
    `mworker-max-reloads ${MAX_RELOADS}`,
    // With SO_REUSEPORT, another program could listen on the same ports and get some of the connections.
    'noreuseport',
    'ssl-default-bind-options ssl-min-ver TLSv1.2',
    `ssl-default-bind-ciphers ${CIPHERS}`,
    'tune.h2.max-concurrent-streams 100',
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

export function errorFile(status: number): string {
  return `${status}.http`;
}

export function mapFileName(file: MapFile): string {
  return `${file}.map`;
}

/**
 * The fields of an access log record. `access-counts.ts` parses the second line. Client-supplied text is escaped, so it
 * cannot imitate a field. Only built-in backends begin with a colon, so they are logged without a service.
 */
const LOG_FORMAT = [
  '{"timeMs":%Ts%ms',
  '"service":"%[be_name,field(1,:)]","task":"%s","status":%ST,"end":"%ts","connectMs":%Tc,"responseMs":%Tr',
  '"durationMs":%Ta,"client":"%[src]","host":"%[var(txn.host),json(utf8s)]"',
  '"method":"%HM","path":"%[var(txn.path),json(utf8s)]","protocol":"%HV"',
  '"receivedBytes":%U,"sentBytes":%B}',
].join(',');

/** For connections that end before a request, such as those without valid TLS. */
const ERROR_LOG_FORMAT = '{"timeMs":%Ts%ms,"client":"%[src]","error":"%[fc_err_str,json(utf8s)]"}';

const LOG_LINES = [
  'log fd@1 len 8192 format raw local0',
  `log-format '${LOG_FORMAT}'`,
  `error-log-format '${ERROR_LOG_FORMAT}'`,
];

function bindLines({ hasIpv6 }: WebServerFacts, port: number, words: string): readonly string[] {
  return [`bind 0.0.0.0:${port}${words}`, ...(hasIpv6 ? [`bind [::]:${port} v6only${words}`] : [])];
}

/** A request may pass several trusted load balancers; each one adds the address from which it got the request. */
const MAX_PROXIES = 3;

/** Returns the rules that take the client address from trusted proxies. They must precede any use of that address. */
function proxyLines({ trustedProxies, usesProxyProtocol }: WebServerFacts): readonly string[] {
  if (trustedProxies.length === 0) return [];
  return [
    ...trustedProxies.map((network) => `acl trusted src ${network}`),
    ...(usesProxyProtocol ? ['tcp-request connection expect-proxy layer4 if trusted'] : []),
    'http-request set-var(txn.proxied) bool(true) if trusted { req.hdr(x-forwarded-proto) -i https }',
    ...Array.from(
      { length: MAX_PROXIES },
      (_, index) => `http-request set-src req.hdr_ip(x-forwarded-for,-${index + 1}) if trusted`,
    ),
  ];
}

function lookup(file: MapFile, kind: 'beg' | 'str'): string {
  return `map_${kind}(${mapFileName(file)})`;
}

/** Removes the first label of a host name, to look up wildcards. */
const PARENT_DOMAIN = 'field(2,.,0)';

/** Selects the route of a request, and replaces headers about the connection that a client could forge. */
const REQUEST_LINES = [
  'http-request set-var(txn.host) req.hdr(host),host_only,lower,rtrim(.)',
  'http-request set-var(txn.path) path',
  // Exact routes end with `#`, which the path of a request cannot contain.
  `http-request set-var(txn.route) 'var(txn.host),concat(,txn.path,/#),${lookup('routes', 'beg')}'`,
  `http-request set-var(txn.route) 'var(txn.host),${PARENT_DOMAIN},concat(,txn.path,/#),${lookup('wildcard-routes', 'beg')}' unless { var(txn.route) -m found }`,
  'http-request del-header x-forwarded- -m beg',
  'http-request del-header forwarded',
  'http-request del-header x-real-ip',
  // Formats the address only once, because this takes longer than adding a header.
  'http-request set-var-fmt(txn.client) %[src]',
  'http-request add-header X-Forwarded-For %[var(txn.client)]',
  'http-request add-header X-Real-IP %[var(txn.client)]',
  'http-request add-header X-Forwarded-Host %[req.hdr(host)]',
];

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
const BACKEND_LINES = [
  'acl grpc req.hdr(content-type) -m beg application/grpc',
  'acl grpc_web req.hdr(content-type) -m beg application/grpc-web',
  // Later versions end a stream whose client is silent. A longer timeout for all would also apply to TLS handshakes.
  '.if version_atleast(2.9)',
  'http-request set-timeout client 1h if HTTP_2.0 grpc !grpc_web',
  '.endif',
  'use_backend %[var(txn.route)]:grpc if HTTP_2.0 grpc !grpc_web',
  'use_backend %[var(txn.route)]',
  'default_backend :unknown-host',
];

function schemeLines(scheme: 'http' | 'https', port: number, condition = ''): readonly string[] {
  return [
    `http-request add-header X-Forwarded-Proto ${scheme}${condition}`,
    `http-request add-header X-Forwarded-Port ${port}${condition}`,
  ];
}

const CHALLENGE = `path,field(4,/),${lookup('challenges', 'str')}`;

/** `txn.plain` is set for unencrypted requests, and `txn.certified` if their host has a certificate. */
function httpFrontend(facts: WebServerFacts, hasSplits: boolean): string {
  const isPlain = '{ var(txn.plain) -m found }';
  return section('frontend :http', [
    ...bindLines(facts, 80, ''),
    ...LOG_LINES,
    ...proxyLines(facts),
    // Answer ACME challenges before the rules of services apply, because a certificate authority cannot log in.
    `http-request return status 200 content-type text/plain lf-string %[${CHALLENGE}] if { path_beg /.well-known/acme-challenge/ } { ${CHALLENGE} -m found }`,
    'http-request set-var(txn.plain) bool(true) unless { var(txn.proxied) -m found }',
    ...REQUEST_LINES,
    `http-request set-var(txn.certified) var(txn.host),${lookup('secure', 'str')} if ${isPlain}`,
    `http-request set-var(txn.certified) var(txn.host),${PARENT_DOMAIN},${lookup('wildcard-secure', 'str')} if ${isPlain} !{ var(txn.certified) -m found }`,
    ...(facts.trustedProxies.length === 0
      ? schemeLines('http', 80)
      : [...schemeLines('http', 80, ` if ${isPlain}`), ...schemeLines('https', 443, ` unless ${isPlain}`)]),
    ...(hasSplits ? splitLines() : []),
    ...BACKEND_LINES,
  ]);
}

function httpsFrontend(facts: WebServerFacts, hasSplits: boolean): string {
  const tls = ` ssl crt ${NODE_CERTIFICATE_FILE} crt-list ${CERTIFICATE_LIST_FILE} alpn h2,http/1.1`;
  return section('frontend :https', [
    ...bindLines(facts, 443, tls),
    ...LOG_LINES,
    ...proxyLines(facts),
    ...REQUEST_LINES,
    ...schemeLines('https', 443),
    ...(hasSplits ? splitLines() : []),
    ...BACKEND_LINES,
  ]);
}

const UNKNOWN_HOST = section('backend :unknown-host', [
  `http-request return status 404 content-type 'text/html; charset=utf-8' file unknown-host.html`,
]);

/** Returns the sections that all services share. */
export function sharedSections(facts: WebServerFacts, hasSplits: boolean): string {
  const frontends = [httpFrontend(facts, hasSplits), httpsFrontend(facts, hasSplits)];
  const tables = hasSplits ? [VERSIONS] : [];
  return [globalSection(facts), DEFAULTS, ...frontends, UNKNOWN_HOST, ...tables].join('\n');
}

/** Returns the parameters of a server, for a configuration and for `add server`. */
export function serverOptions(backend: string, { address, port, weight }: PlannedServer): string {
  const protocol = backend.endsWith(':grpc') ? ' proto h2' : '';
  // Many web servers close idle connections after 5 s, and a request might arrive at that moment.
  return `${address}:${port} weight ${weight} pool-purge-delay 1s${protocol}`;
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
    return `${text}${serverLines(backend, plan.servers.get(backend) ?? new Map())}`;
  });
  return [section('global', [`description ${mark}`]), frame, ...services].join('\n');
}

export const PASSWORD_SCRIPT_FILE = 'passwords.lua';

/**
 * HAProxy checks passwords with crypt(3), which does not know the hashes of Apache. The script adds the test
 * `lua.apache_password(HASH)` for `$apr1$…` and `{SHA}…`.
 */
export const PASSWORD_SCRIPT = String.raw`local ALPHABET = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'

local function apr1(md5, password, salt)
  local inner = md5(password .. salt .. password)
  local parts = { password, '$apr1$', salt, inner:rep(#password // 16 + 1):sub(1, #password) }
  local rest = #password
  while rest > 0 do
    parts[#parts + 1] = rest & 1 == 1 and '\0' or password:sub(1, 1)
    rest = rest >> 1
  end
  local digest = md5(table.concat(parts))
  for round = 0, 999 do
    local isOdd = round & 1 == 1
    digest = md5((isOdd and password or digest) .. (round % 3 == 0 and '' or salt)
      .. (round % 7 == 0 and '' or password) .. (isOdd and digest or password))
  end
  local text = {}
  local function write(value, count)
    for _ = 1, count do
      text[#text + 1] = ALPHABET:sub((value & 63) + 1, (value & 63) + 1)
      value = value >> 6
    end
  end
  local function byte(place) return digest:byte(place + 1) end
  for place = 0, 4 do
    write(byte(place) << 16 | byte(place + 6) << 8 | byte(place == 4 and 5 or place + 12), 4)
  end
  write(byte(11), 2)
  return '$apr1$' .. salt .. '$' .. table.concat(text)
end

core.register_fetches('apache_password', function(txn, hash)
  local password = txn.sf:http_auth_pass()
  if password == nil then return false end
  local salt = hash:match('^%$apr1%$([^$]*)%$')
  if salt == nil then return '{SHA}' .. txn.c:base64(txn.c:digest(password, 'sha1')) == hash end
  return apr1(function(text) return txn.c:digest(text, 'md5') end, password, salt) == hash
end)
`;

export const WAITING_SCRIPT_FILE = 'waiting.lua';
/** The agent's socket, inside the workers' chroot. */
export const WAITING_SOCKET = 'waiting.sock';

/** How long a request waits for a task to start, which may include pulling its image. */
const MAX_WAIT_SECONDS = 30;
/** The maximum number of waiting requests; further requests are refused at once. */
const MAX_WAITING = 1_000;
/** The interval of messages to the agent. They are repeated, because the agent or the leader may restart. */
const MESSAGE_INTERVAL_SECONDS = 1;

/**
 * The action `lua.wait_for_task SERVICE` holds a request while its backend has no server, and tells the agent which
 * service is needed. If there is still no server after the wait, the request gets the 503 page.
 *
 * The script is not notified when a client disconnects, so waiting requests are recounted every second.
 */
export const WAITING_SCRIPT = String.raw`local second, before, waiting = 0, 0, 0
local notifiedAt = {}

local function count()
  local now = core.now().sec
  if now ~= second then
    before = now == second + 1 and waiting or 0
    second, waiting = now, 0
  end
  waiting = waiting + 1
  return now
end

local function notify(service, now)
  if now - (notifiedAt[service] or 0) < ${MESSAGE_INTERVAL_SECONDS} then return end
  notifiedAt[service] = now
  local socket = core.tcp()
  socket:settimeout(1)
  if socket:connect('unix@/${WAITING_SOCKET}') then socket:send(service .. '\n') end
  socket:close()
end

core.register_action('wait_for_task', { 'http-req' }, function(txn, service)
  local backend = txn.f:be_name()
  local now = count()
  if math.max(before, waiting) > ${MAX_WAITING} then return end
  local last = now + ${MAX_WAIT_SECONDS}
  while txn.f:nbsrv(backend) == 0 and now <= last do
    notify(service, now)
    core.msleep(10 + math.max(before, waiting) // 10)
    if core.now().sec ~= now then now = count() end
  end
end, 1)
`;
