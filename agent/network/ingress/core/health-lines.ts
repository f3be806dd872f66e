// The health path for load balancers. Its state is in a map, so it changes without a reload and outlasts the daemon.

import { isSet, section } from './syntax.ts';

export const HEALTH_KEY = 'state';
/** The time of the worker's last probe, in seconds since 1970. */
export const PROBE_VARIABLE = 'proc.probed';

/** The daemon renews the only entry of this table. It expires by HAProxy's own clock, which ignores steps of the date. */
export const DAEMON_TABLE = section('backend :daemon', [
  'stick-table type string len 8 size 8 expire 35s store gpt0',
]);
export const RENEW_COMMAND = 'set table :daemon key alive data.gpt0 1';
export const RENEW_PERIOD_MS = 5_000;

const STATE = `str(${HEALTH_KEY}),map_str(health.map)`;
const IS_PROBE = '{ path /.well-known/skep/health } { method GET HEAD OPTIONS }';
const ANSWER = `content-type text/plain lf-string "%[var(txn.health)]\\n" hdr Cache-Control no-store`;

function answerLines(condition: string): readonly string[] {
  return [
    `http-request set-log-level silent if ${condition}`,
    // The table of a new worker is empty.
    `http-request track-sc0 str(alive) table :daemon if ${condition} !${isSet(PROBE_VARIABLE)}`,
    `http-request set-var(${PROBE_VARIABLE}) date if ${condition}`,
    `http-request set-var(txn.health) ${STATE} if ${condition}`,
    `http-request set-var(txn.health) str(stale) if ${condition} !{ str(alive),in_table(:daemon) }`,
    `http-request return status 200 ${ANSWER} if ${condition} { var(txn.health) -m str ok }`,
    `http-request return status 503 ${ANSWER} if ${condition}`,
  ];
}

/** For requests that no site takes. */
export const HEALTH_LINES = answerLines(IS_PROBE);

export const HEALTH_FRONTEND_LINES = [
  ...answerLines(`{ var(txn.host) -m str health.skep.invalid } ${IS_PROBE}`),
  // A balancer that passes TCP on cannot move a connection, so its client has to open another one.
  `http-after-response set-header Connection close if { ${STATE} -m str stopping } !{ status 101 }`,
];
