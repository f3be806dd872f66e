// The health path for load balancers. Its state is in a map, so it changes without a reload and outlasts the daemon.

export const HEALTH_KEY = 'state';
/** The time of the worker's last probe, in seconds since 1970. */
export const PROBE_VARIABLE = 'proc.probed';

const STATE = `str(${HEALTH_KEY}),map_str(health.map)`;
const IS_PROBE = '{ path /.well-known/skep/health } { method GET HEAD OPTIONS }';
const ANSWER = `content-type text/plain lf-string "%[${STATE}]\\n" hdr Cache-Control no-store`;

function answerLines(condition: string): readonly string[] {
  return [
    `http-request set-log-level silent if ${condition}`,
    `http-request set-var(${PROBE_VARIABLE}) date if ${condition}`,
    `http-request return status 200 ${ANSWER} if ${condition} { ${STATE} -m str ok }`,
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
