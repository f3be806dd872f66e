// Asks another service whether a request may pass, or for an error page. A script sends the question to a frontend of the same HAProxy, which
// balances it over the tasks of that service.

import type { ErrorPageStep, LoginStep } from '../../../../lib/domain/objects.ts';
import { isHttpToken } from '../../../../lib/ingress/domain.ts';
import { namedSection, type Section, type StepLines, type StepPlace } from './access-steps.ts';
import { decisionOf } from './patterns.ts';
import { hexOf, isSet, quoted, wholeNumber } from './syntax.ts';
import { waitingLines } from './waiting.ts';

/** In the chroot of the workers. */
export const LOGIN_SOCKET = 'login.sock';
const BACKEND_HEADER = 'x-skep-login';
const DEFAULT_TIMEOUT_MS = 30_000;
/** The time for connection attempts, in addition to that for the answer. */
const CONNECT_SECONDS = 15;
/** A socket of Lua stalls once HAProxy has filled its buffer, so a larger answer loses its body. */
const MAX_ANSWER_BYTES = 23_000;

export const LOGIN_FRONTEND_LINES = [
  `http-request set-var(txn.route) req.fhdr(${BACKEND_HEADER})`,
  `http-request del-header ${BACKEND_HEADER}`,
  // An error page may have the status that it stands for, so it says nothing about its service.
  'http-request set-log-level silent unless { req.hdr(x-forwarded-method) -m found }',
  'use_backend :login:%[var(txn.route)]',
];

type AskedService = Pick<LoginStep, 'serviceId' | 'target' | 'sleeps'>;

function timeoutMsOf({ target }: AskedService): number {
  return wholeNumber(target.responseTimeoutMs ?? DEFAULT_TIMEOUT_MS);
}

function backendKey(step: AskedService): string {
  const { serviceId, target } = step;
  return [serviceId, target.port, target.protocol, timeoutMsOf(step), ...(step.sleeps ? ['sleeps'] : [])]
    .join('-')
    .replaceAll(/[^\w-]/g, '_');
}

export function loginBackend(step: AskedService): string {
  return `:login:${backendKey(step)}`;
}

/** Reports whether the backend has questions for the service. */
export function isLoginBackendOf(backend: string, serviceId: string): boolean {
  return backend.startsWith(`:login:${serviceId}-`);
}

/** No word of HAProxy can be empty, so each argument of the script begins with a sign that it skips. */
function argument(text: string): string {
  return quoted(`=${text}`);
}

function headerList(names: readonly string[]): string {
  return names.map((name) => (isHttpToken(name) ? name.toLowerCase() : '?')).join();
}

function printable(text: string): string {
  return text.replaceAll(/[^!-~]/gu, (character) => hexOf(character, '%'));
}

function secondsOf(step: AskedService): string {
  return String(Math.ceil(timeoutMsOf(step) / 1_000) + CONNECT_SECONDS);
}

function backendSection(step: AskedService): Section {
  return namedSection(`backend ${loginBackend(step)}`, [
    `timeout server ${timeoutMsOf(step)}ms`,
    ...(step.sleeps === true ? waitingLines(step.serviceId, loginBackend(step)) : []),
    // Each question has its own connection to the frontend, and can be repeated.
    'http-reuse always',
    'retry-on conn-failure empty-response',
    ...[502, 504].map((status) => `errorfile ${status} 503.http`),
  ]);
}

export function loginLines(step: LoginStep, { name }: StepPlace): StepLines {
  const { responseHeaderPattern: pattern = '' } = step;
  const { yes, no } = pattern === '' ? { yes: '', no: '' } : decisionOf(pattern, { ignoresCase: true });
  const cookies = step.cookies.filter(isHttpToken);
  const words = [
    ...[`txn.${name}`, backendKey(step), secondsOf(step)],
    ...[printable(step.host), printable(step.path.replace(/^\/?/, '/'))],
    ...[headerList(step.requestHeaders), headerList(step.responseHeaders), yes, no, cookies.join()],
  ];
  return {
    request: [
      // The script compiles the pattern too late for HAProxy's check of the configuration.
      ...(no === '' ? [] : [`acl ${name} path -m reg ${quoted(no)}`]),
      `http-request lua.ask_login ${words.map(argument).join(' ')}`,
      `http-request use-service lua.login_answer if { var(txn.${name}) -m str refused }`,
      `http-request return status 503 errorfile 503.http unless { var(txn.${name}) -m str passed }`,
    ],
    response: cookies.map((_, index) => {
      const variable = `txn.${name}_${index + 1}`;
      return [`add-header Set-Cookie %[var(${variable})]`, isSet(variable)];
    }),
    sections: [backendSection(step)],
  };
}

export function errorPageLines(step: ErrorPageStep, { name }: StepPlace): StepLines {
  const [url, headers] = [`txn.${name}_url`, `txn.${name}_headers`];
  const ruleFor = ({ first, last, replacement }: ErrorPageStep['statuses'][number]) => {
    const path = printable(step.path.replace(/^\/?/, '/'));
    const words = [`txn.${name}`, backendKey(step), secondsOf(step), path, String(replacement ?? '')];
    return `http-response lua.error_page ${words.map(argument).join(' ')} if { status ${first}:${last} } ${isSet(url)}`;
  };
  return {
    request: [
      `http-request set-var-fmt(${url}) %[var(txn.scheme)]://%[req.fhdr(host)]%[pathq]`,
      `http-request set-var(${headers}) req.hdrs`,
    ],
    replacements: step.statuses.map(ruleFor),
    sections: [backendSection(step)],
  };
}

/** If the action fails in any way, its variable stays unset, and the request gets the status 503. */
export const LOGIN_SCRIPT = String.raw`local function setOf(list)
  local set, count = {}, 0
  for name in list:gmatch('[^,]+') do
    count = count + 1
    set[name] = count
  end
  return set
end

-- These describe one connection or one body, so they are never copied.
local OWN = setOf('host,connection,keep-alive,proxy-connection,te,trailer,transfer-encoding,upgrade,content-length,expect')
local ALWAYS = setOf('x-forwarded-for,x-forwarded-host,x-forwarded-port,x-forwarded-proto')
-- Login services judge these instead of the request, and prefer X-Original-URL to the headers of Skep.
local REPLACED = setOf('x-forwarded-method,x-forwarded-uri,x-original-method,x-original-uri,x-original-url,${BACKEND_HEADER}')

local compiled = {}
local function fits(pattern, text)
  if compiled[pattern] == nil then compiled[pattern] = select(2, assert(Regex.new(pattern, true))) end
  return compiled[pattern]:exec(text)
end

local function question(txn, headers, backend, host, path, wanted)
  local lines = {
    'GET ' .. path .. ' HTTP/1.1',
    'host: ' .. (host == '' and txn.sf:req_fhdr('host') or host),
    'connection: close',
    '${BACKEND_HEADER}: ' .. backend,
    'x-forwarded-method: ' .. txn.sf:method(),
    'x-forwarded-uri: ' .. txn.sf:pathq(),
  }
  for name, values in pairs(headers) do
    if not OWN[name] and not REPLACED[name:gsub('_', '-')] and (next(wanted) == nil or wanted[name] or ALWAYS[name]) then
      for index = 0, #values do lines[#lines + 1] = name .. ': ' .. values[index] end
    end
  end
  return table.concat(lines, '\r\n') .. '\r\n\r\n'
end

local function readHead(socket)
  local status = tonumber((socket:receive('*l') or ''):match('^HTTP/%S+ (%d+)') or '')
  local answer = { status = status, headers = {}, room = ${MAX_ANSWER_BYTES} }
  while status do
    local line = socket:receive('*l')
    if line == nil then return nil end
    answer.room = answer.room - #line - 2
    if line == '' then return status < 200 and readHead(socket) or answer end
    local name, value = line:match('^([^:]+):%s*(.*)$')
    name = name:lower()
    if name == 'content-length' then answer.length = tonumber(value) end
    if name == 'transfer-encoding' then answer.isChunked = true end
    if not OWN[name] then table.insert(answer.headers, { name, value }) end
  end
end

-- Returns nil for a body that is too large or incomplete.
local function readBody(socket, answer)
  if answer.length == 0 or answer.status == 204 or answer.status == 304 then return '' end
  if answer.length then return answer.length <= answer.room and socket:receive(answer.length) or nil end
  local pieces, room = {}, answer.room
  while true do
    -- Without chunks, the body ends with the connection, and a longer read would lose its end.
    local size = 1
    if answer.isChunked then
      size, room = tonumber((socket:receive('*l') or ''):match('^%x+') or '', 16), room - 8
    end
    if size == nil or size > room then return nil end
    local piece = size > 0 and socket:receive(size)
    if not piece then return table.concat(pieces) end
    pieces[#pieces + 1], room = piece, room - size
    if answer.isChunked then socket:receive('*l') end
  end
end

local function adopt(txn, variable, headers, answer, listed, yes, no, cookies)
  for name in pairs(headers) do
    -- Many programs read Remote_User as Remote-User.
    local dashed = name:gsub('_', '-')
    local isListed = listed[name] or listed[dashed] or no ~= '' and not (fits(no, name) and fits(no, dashed))
    if isListed and not OWN[name] then txn.http:req_del_header(name) end
  end
  for _, header in ipairs(answer.headers) do
    local name, value = header[1], header[2]
    if listed[name] or yes ~= '' and fits(yes, name) then txn.http:req_add_header(name, value) end
    local cookie = name == 'set-cookie' and cookies[value:match('^[^=]*')]
    if cookie then txn:set_var(variable .. '_' .. cookie, value) end
  end
end

local function argumentsOf(...)
  local words = { ... }
  for index, word in ipairs(words) do words[index] = word:sub(2) end
  return table.unpack(words)
end

local function ask(text, seconds)
  local socket = core.tcp()
  socket:settimeout(math.min(tonumber(seconds), 2000000))
  local answer = socket:connect('unix@/${LOGIN_SOCKET}') and socket:send(text) and readHead(socket)
  if answer then answer.body = readBody(socket, answer) end
  socket:close()
  return answer
end

core.register_action('error_page', { 'http-res' }, function(txn, ...)
  local variable, backend, seconds, path, replacement = argumentsOf(...)
  local url, original = txn:get_var(variable .. '_url'), txn.sf:status()
  txn:unset_var(variable .. '_url')
  local status = replacement == '' and original or replacement
  local escaped = url:gsub('[^%w_.~-]', function(character) return string.format('%%%02X', character:byte()) end)
  local lines = {
    'GET ' .. path:gsub('{(%a+)}', { status = status, originalStatus = original, url = escaped }) .. ' HTTP/1.1',
    'host: ' .. url:match('//([^/]*)'),
    'connection: close',
    '${BACKEND_HEADER}: ' .. backend,
  }
  for line, name in (txn:get_var(variable .. '_headers') or ''):gmatch('(([^:\r\n]+):[^\r\n]*)') do
    -- As with Traefik, the client is only in X-Real-Ip.
    local isDropped = name == '${BACKEND_HEADER}' or name == 'x-forwarded-for' or name == 'x-forwarded-method'
    if not OWN[name] and not isDropped then lines[#lines + 1] = line end
  end
  local page = ask(table.concat(lines, '\r\n') .. '\r\n\r\n', seconds)
  -- The status 503 is what HAProxy answers for a service without tasks.
  if not page or not page.body or page.status == 503 and status ~= '503' then return end
  local reply = txn:reply({ status = tonumber(status), body = page.body })
  for _, header in ipairs(page.headers) do reply:add_header(header[1], header[2]) end
  txn:done(reply)
end, 5)

core.register_action('ask_login', { 'http-req' }, function(txn, ...)
  local variable, backend, seconds, host, path, wanted, listed, yes, no, cookies = argumentsOf(...)
  local headers = txn.http:req_get_headers()
  local answer = ask(question(txn, headers, backend, host, path, setOf(wanted)), seconds)
  if not answer then return end
  if answer.status >= 200 and answer.status < 300 then
    adopt(txn, variable, headers, answer, setOf(listed), yes, no, setOf(cookies))
    txn:set_var(variable, 'passed')
  else
    txn:set_priv(answer)
    txn:set_var(variable, 'refused')
  end
end, 10)

core.register_service('login_answer', 'http', function(applet)
  local answer = applet:get_priv()
  applet:set_status(answer.status)
  for _, header in ipairs(answer.headers) do
    if answer.body or header[1] ~= 'content-encoding' then applet:add_header(header[1], header[2]) end
  end
  applet:add_header('content-length', tostring(#(answer.body or '')))
  applet:start_response()
  applet:send(answer.body or '')
end)
`;
