// Requests that wait for the first task of a service. A worker from before a reload gets no new tasks, so it passes
// these requests, whose steps are done, to a backend without steps in the current worker.

import { quoted } from './syntax.ts';

/** The name of the servers that lead to the current worker. */
export const CURRENT_WORKER = ':current';
/** In the chroot of the workers. */
export const RESUMING_SOCKET = 'resuming.sock';
const BACKEND_HEADER = 'x-skep-backend';

export const RESUMING_FRONTEND_LINES = [
  `http-request set-var(txn.route) req.fhdr(${BACKEND_HEADER})`,
  `http-request del-header ${BACKEND_HEADER}`,
  'use_backend %[var(txn.route)]',
];

/** Returns the last lines of a backend. With the weight 0, their server does not count as a task. */
export function waitingLines(serviceId: string, resumingBackend: string, isHttp2 = false): readonly string[] {
  const isLeft = '{ stopping } { nbsrv eq 0 }';
  return [
    `http-request lua.wait_for_task ${quoted(serviceId)} if { nbsrv eq 0 }`,
    `http-request del-header ${BACKEND_HEADER}`,
    `http-request set-header ${BACKEND_HEADER} ${resumingBackend} if ${isLeft}`,
    `use-server ${CURRENT_WORKER} if ${isLeft}`,
    `server ${CURRENT_WORKER} unix@/${RESUMING_SOCKET} weight 0${isHttp2 ? ' proto h2' : ''}`,
  ];
}
