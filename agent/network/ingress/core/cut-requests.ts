// When a task closes a connection without an answer, HAProxy may do the same to its client, or refuse the stream of
// HTTP/2. Clients take both for "not processed" and send the request again. No setting changes that, but the rules
// for TCP see the end of the connection first, and can answer in its place.

import { isSet } from './syntax.ts';

/** RFC 9110, section 9.2.2. */
const IS_REPEATABLE = '{ method GET HEAD OPTIONS TRACE PUT DELETE }';

export function errorFile(status: number): string {
  return `${status}.http`;
}

/** Such a body fits into one buffer with the usual headers. */
const SHORT_BODY_BYTES = 16 * 1024;

/**
 * The first lines of each backend that leads to tasks. After a step whose script has slept, HAProxy would take the end
 * of that sleep for the end of these waits.
 */
export const BODY_WAIT_LINES = [
  // Browsers repeat a request after the status 408, so this file has another one.
  `errorfile 408 ${errorFile(408)}`,
  `http-request set-var(txn.holds_interim) bool(true) if !${IS_REPEATABLE} HTTP_2.0`,
  // The task's 100 Continue would be held back. This makes HAProxy send its own.
  `http-request wait-for-body time 60s at-least 1 if ${isSet('txn.holds_interim')} { req.hdr(expect) -m found }`,
  // HAProxy 2.6 skips the rules for TCP if a task fails before HAProxy has the whole request.
  `http-request wait-for-body time 60s if { req.hdr_val(content-length) 1:${SHORT_BODY_BYTES} }`,
];

/**
 * A client with HTTP/2 can end a body before its declared length, as curl does after an early answer. HAProxy then uses
 * the connection again, and the task reads the next request as the rest of that body. So a connection is closed unless
 * the body is known to be whole. The task is not told, because its own close could overtake an early answer.
 */
const UNFINISHED_BODY_LINES = [
  'option http-pretend-keepalive',
  'http-request set-var(txn.declared_bytes) req.hdr_val(content-length) if HTTP_2.0',
  `http-request add-header Connection close if ${isSet('txn.declared_bytes')} !{ req.body_len,sub(txn.declared_bytes) eq 0 }`,
];

/** The lines of each backend that leads to tasks, after its steps. */
export const CUT_REQUEST_LINES = [
  ...UNFINISHED_BODY_LINES,
  'tcp-response inspect-delay 24d',
  `tcp-response content accept if ${IS_REPEATABLE}`,
  'tcp-response content set-var(txn.sent_at_ms,ifnotset) date(0,ms)',
  `tcp-response content lua.await_answer if ${isSet('txn.needs_answer')}`,
  'tcp-response content accept if { status 101 200: }',
  // A stream of HTTP/2 would be refused even after an interim answer, so that waits for the final one.
  `tcp-response content accept if { status 100:199 } !${isSet('txn.holds_interim')}`,
  'tcp-response content accept if { status 100:199 } { lua.has_final_answer -m bool }',
  'tcp-response content lua.answer_cut_request if WAIT_END',
];

/** Holds for requests that must not be repeated, and whose body is not collected first. */
export const IS_UPLOAD = `!${IS_REPEATABLE} !{ req.hdr_val(content-length) 0:${SHORT_BODY_BYTES} }`;

/** Begins lines for the versions that skip the rules for TCP during an upload. */
export const IF_UPLOADS_NEED_FILTER = '.if version_before(3.0)';

/** For the backends that get uploads. A filter costs time for each request of its backend, so the others have none. */
export const CUT_UPLOAD_LINES = [
  IF_UPLOADS_NEED_FILTER,
  `http-request set-var(txn.needs_answer) bool(true) if !${IS_REPEATABLE}`,
  'http-after-response unset-var(txn.needs_answer)',
  'filter lua.cut_upload',
  '.endif',
];

/** The timer of a task may start this much before the rules note the time. */
const TIMER_MARGIN_MS = 50;

/** Scripts do not learn why a connection has ended, so the status follows from the client's side and the time. */
export const CUT_REQUEST_SCRIPT = String.raw`local function page(file)
  local input = assert(io.open(file))
  local text = input:read('a')
  input:close()
  return text:match('\r\n\r\n(.*)')
end

local PAGES = { [400] = page('${errorFile(408)}'), [502] = page('${errorFile(502)}'), [504] = page('${errorFile(504)}') }

local function has_final_answer(txn)
  for place = 0, txn.f:internal_htx_nbblks() - 1 do
    if txn.sf:internal_htx_blk_start_line(tostring(place)):find('^%S+ [2-9]') then return true end
  end
  return false
end

core.register_fetches('has_final_answer', has_final_answer)

-- While a condition waits, HAProxy 2.6 can pass the task's close on to a client that is sending. An action prevents that.
core.register_action('await_answer', { 'tcp-res' }, function(txn)
  if not txn.res:may_recv() then return act.CONTINUE end
  local isMissing = txn.res:input() == 0 or txn:get_var('txn.holds_interim') and not has_final_answer(txn)
  return isMissing and act.YIELD or act.CONTINUE
end)

local function status_of_task(txn)
  -- core.now is another clock, which can lag behind on a busy machine.
  local nowMs = txn.f:date(0, 'ms')
  local waitedMs = nowMs - (txn:get_var('txn.sent_at_ms') or nowMs)
  return waitedMs + ${TIMER_MARGIN_MS} >= txn.f:be_server_timeout() and 504 or 502
end

local function answer(status)
  local headers = { ['content-type'] = { 'text/html; charset=utf-8' }, ['cache-control'] = { 'no-store' } }
  return { status = status, headers = headers, body = PAGES[status] }
end

core.register_action('answer_cut_request', { 'tcp-res' }, function(txn)
  local hasLeft = not txn.req:may_recv() and txn.req:input() + txn.req:output() == 0
  local status = hasLeft and 400 or status_of_task(txn)
  -- Only the call without an answer ends the request, which a filter would otherwise keep for ever.
  pcall(txn.done, txn)
  txn:done(answer(status))
end)

local CutUpload = { id = 'cut upload', flags = filter.FLT_CFG_FL_HTX }
CutUpload.__index = CutUpload

function CutUpload:new()
  return setmetatable({}, CutUpload)
end

local CONNECTION_HEADERS = { connection = true, ['keep-alive'] = true, ['transfer-encoding'] = true }

-- Returns a copy of what the task has answered before it closed, if that is whole. HAProxy would drop it.
local function early_answer(txn)
  if txn.sf:internal_htx_has_eom() ~= '1' then return end
  local copy
  for place = 0, txn.f:internal_htx_nbblks() - 1 do
    local block = tostring(place)
    local kind = txn.sf:internal_htx_blk_type(block)
    if kind == 'HTX_BLK_RES_SL' then
      copy = { status = tonumber(txn.sf:internal_htx_blk_start_line(block):match(' (%d+)')), headers = {}, body = '' }
    elseif copy == nil or kind == 'HTX_BLK_TLR' then
      return
    elseif kind == 'HTX_BLK_DATA' then
      copy.body = copy.body .. txn.f:internal_htx_blk_data(block)
    elseif kind == 'HTX_BLK_HDR' then
      local name = txn.sf:internal_htx_blk_hdrname(block)
      copy.headers[name] = copy.headers[name] or {}
      if not CONNECTION_HEADERS[name] then table.insert(copy.headers[name], txn.sf:internal_htx_blk_hdrval(block)) end
    end
  end
  return copy
end

local function has_task_failed(txn)
  if not txn.res:may_recv() then return true end
  -- A connection that fails as it begins still looks open. It has its timeout, but the rules for TCP have not run.
  return txn.f:cur_server_timeout() > 0 and txn:get_var('txn.sent_at_ms') == nil
end

function CutUpload:end_analyze(txn, channel)
  if channel:is_resp() and txn:get_var('txn.needs_answer') then
    -- Without pcall, the filter would count as failed.
    pcall(txn.done, txn, early_answer(txn) or answer(has_task_failed(txn) and status_of_task(txn) or 400))
  end
  return filter.CONTINUE
end

core.register_filter('cut_upload', CutUpload, function(copy) return copy end)
`;
