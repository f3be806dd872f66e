// The Lua scripts that HAProxy loads.

import { LIMIT_SCRIPT } from './access-steps.ts';
import { CUT_REQUEST_SCRIPT } from './cut-requests.ts';
import { GRPC_STATUS_SCRIPT } from './grpc-status.ts';
import { CASE_SCRIPT } from './letter-case.ts';
import { LOGIN_SCRIPT } from './login-step.ts';
import { PATH_SCRIPT } from './paths.ts';

/**
 * HAProxy checks passwords with crypt(3), which does not know the hashes of Apache. The script adds the test
 * `lua.apache_password(HASH)` for `$apr1$…` and `{SHA}…`.
 */
const PASSWORD_SCRIPT = String.raw`local ALPHABET = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'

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
 * service is needed. If there is still no server after the wait, the request gets the 503 page. A reload ends the wait.
 *
 * The script is not notified when a client disconnects, so waiting requests are recounted every second. The counts
 * are variables of the process, because each thread may have a copy of the script.
 */
const WAITING_SCRIPT = String.raw`local notifiedAt = {}

local function count(txn)
  local now, second = core.now().sec, txn:get_var('proc.waiting_second') or 0
  -- The clock of a thread can lag behind that of another.
  if now > second or now < second - 1 then
    txn:set_var('proc.waiting_second', now)
    txn:set_var('proc.waiting_before', now == second + 1 and txn:get_var('proc.waiting') or 0)
    txn:set_var('proc.waiting', 0)
  end
  txn:set_var('proc.waiting', (txn:get_var('proc.waiting') or 0) + 1)
  return now
end

local function waiting(txn)
  return math.max(txn:get_var('proc.waiting_before') or 0, txn:get_var('proc.waiting'))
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
  local now = count(txn)
  if waiting(txn) > ${MAX_WAITING} then return end
  local last = now + ${MAX_WAIT_SECONDS}
  while txn.f:nbsrv(backend) == 0 and now <= last and txn.sf:stopping() ~= '1' do
    notify(service, now)
    core.msleep(10 + waiting(txn) // 10)
    if core.now().sec ~= now then now = count(txn) end
  end
end, 1)
`;

/** By the name of their file. */
export const SCRIPTS: ReadonlyMap<string, string> = new Map([
  ['passwords.lua', PASSWORD_SCRIPT],
  ['waiting.lua', WAITING_SCRIPT],
  ['paths.lua', PATH_SCRIPT],
  ['letter-case.lua', CASE_SCRIPT],
  ['limits.lua', LIMIT_SCRIPT],
  ['login.lua', LOGIN_SCRIPT],
  ['cut-requests.lua', CUT_REQUEST_SCRIPT],
  ['grpc-status.lua', GRPC_STATUS_SCRIPT],
]);
