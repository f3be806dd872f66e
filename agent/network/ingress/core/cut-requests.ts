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
  'tcp-response content accept if { status 101 200: }',
  // A stream of HTTP/2 would be refused even after an interim answer, so that waits for the final one.
  `tcp-response content accept if { status 100:199 } !${isSet('txn.holds_interim')}`,
  'tcp-response content accept if { status 100:199 } { lua.has_final_answer -m bool }',
  'tcp-response content lua.answer_cut_request if WAIT_END',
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

core.register_fetches('has_final_answer', function(txn)
  for place = 0, txn.f:internal_htx_nbblks() - 1 do
    if txn.sf:internal_htx_blk_start_line(tostring(place)):find('^%S+ [2-9]') then return true end
  end
  return false
end)

local function status_of(txn)
  if not txn.req:may_recv() and txn.req:input() + txn.req:output() == 0 then return 400 end
  -- core.now is another clock, which can lag behind on a busy machine.
  local waitedMs = txn.f:date(0, 'ms') - txn:get_var('txn.sent_at_ms')
  return waitedMs + ${TIMER_MARGIN_MS} >= txn.f:be_server_timeout() and 504 or 502
end

core.register_action('answer_cut_request', { 'tcp-res' }, function(txn)
  local status = status_of(txn)
  local headers = { ['content-type'] = { 'text/html; charset=utf-8' }, ['cache-control'] = { 'no-store' } }
  -- Only the call without an answer ends the request, which a filter would otherwise keep for ever.
  pcall(txn.done, txn)
  txn:done({ status = status, headers = headers, body = PAGES[status] })
end)
`;
