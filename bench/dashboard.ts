// The cost of open dashboard pages for a manager.
import { setTimeout as pause } from 'node:timers/promises';
import { WebSocket } from 'ws';

import type { ServerFigures, ServerQuestion, ServerSettings } from './dashboard/server-process.ts';
import { type Child, startChild } from './raft/child.ts';

const PAGES = 20;
const CLUSTER: ServerSettings = { services: 1_000, replicas: 10, nodes: 100 };
const MEASURED_MS = 10_000;
const CHANGES_PER_SECOND = 10;

interface Page {
  readonly socket: WebSocket;
  bytes: number;
  messages: number;
}

/** Opens a page, and waits until it has received all data. */
async function openPage(server: Child): Promise<Page> {
  const url = await server.ask<string>({ kind: 'link' } satisfies ServerQuestion);
  const { origin } = new URL(url);
  const entered = await fetch(url);
  const cookie = entered.headers.get('set-cookie')?.split(';')[0] ?? '';
  const socket = new WebSocket(`${origin.replace('http', 'ws')}/live`, { headers: { cookie, origin } });
  const page = { socket, bytes: 0, messages: 0 };
  await new Promise<void>((resolve, reject) => {
    socket.once('error', reject);
    socket.on('message', (data: Buffer) => {
      page.bytes += data.length;
      page.messages += 1;
      // The first message is a greeting, the second contains all data.
      if (page.messages === 2) resolve();
    });
  });
  return page;
}

function figures(server: Child, watchesTurns = false): Promise<ServerFigures> {
  return server.ask({ kind: 'figures', watchesTurns } satisfies ServerQuestion);
}

async function watch(server: Child, what: string): Promise<void> {
  await figures(server);
  await pause(MEASURED_MS);
  const { processorMs, residentMb } = await figures(server);
  const share = ((100 * processorMs) / MEASURED_MS).toFixed(2);
  console.log(`  ${what}: ${share} % of a processor, ${residentMb.toFixed(0)} MB`);
}

async function change(server: Child, perSecond: number): Promise<void> {
  await server.ask({ kind: 'change', perSecond } satisfies ServerQuestion);
}

/** Prints the processor time of a manager without and with pages, and without and with changes of tasks. */
export async function benchDashboard(): Promise<void> {
  const { services, replicas } = CLUSTER;
  console.log(`${PAGES} pages of a cluster of ${services} services and ${services * replicas} tasks`);
  const server = await startChild('../dashboard/server-process', CLUSTER);
  try {
    await watch(server, 'no pages, no changes');
    await change(server, CHANGES_PER_SECOND);
    await watch(server, `no pages, ${CHANGES_PER_SECOND} changes per second`);
    await change(server, 0);
    await figures(server, true);
    const pages: Page[] = [];
    for (let count = 0; count < PAGES; count++) pages.push(await openPage(server));
    const { processorMs, longestTurnMs } = await figures(server);
    const megabytes = ((pages[0]?.bytes ?? 0) / 1024 ** 2).toFixed(1);
    console.log(
      `  opening all pages in sequence: ${processorMs.toFixed(0)} ms of processor time, longest event loop turn ${longestTurnMs.toFixed(0)} ms, ${megabytes} MB each`,
    );
    await watch(server, 'open pages, no changes');
    await change(server, CHANGES_PER_SECOND);
    await watch(server, `open pages, ${CHANGES_PER_SECOND} changes per second`);
    for (const { socket } of pages) socket.terminate();
  } finally {
    await server.end();
  }
}
