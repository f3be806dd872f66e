// Reads lines with JSON lists of visits, and prints a line with their results.
import { request as requestPlain } from 'node:http';
import { request as requestSecure } from 'node:https';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { WebSocket } from 'ws';

import type { ServerMessage } from '../../../dashboard/protocol.ts';
import type { PageCall, Seen, Visit } from './visits.ts';

const NOTHING = { headers: {}, text: '', received: [], answers: [] };

function ask({ url, path, method = 'GET', headers = {}, body = '', ca }: Visit): Promise<Seen> {
  return new Promise((resolve, reject) => {
    const send = url.startsWith('https:') ? requestSecure : requestPlain;
    const request = send(url, {
      method,
      headers,
      ...(path && { path }),
      ...(ca === undefined ? {} : { ca }),
      agent: false,
    });
    request.on('error', reject);
    request.on('response', async (response) => {
      const { statusCode = 0, headers: answered } = response;
      resolve({ ...NOTHING, status: statusCode, headers: answered, text: await text(response) });
    });
    request.end(body);
  });
}

/** Returns the responses to a call, or only the first one of an endless stream. */
function call(socket: WebSocket, number: number, { method, request, inputs = [] }: PageCall) {
  return new Promise<readonly ServerMessage[]>((resolve, reject) => {
    const answers: ServerMessage[] = [];
    const say = (message: object) => socket.send(JSON.stringify({ call: number, ...message }));
    const listen = (data: Buffer): void => {
      const message = JSON.parse(data.toString()) as ServerMessage;
      if (!('call' in message) || message.call !== number) return;
      answers.push(message);
      if (message.kind === 'item' && method === 'exec') return;
      if (message.kind === 'item') say({ kind: 'cancel' });
      socket.off('message', listen);
      socket.off('close', lose);
      resolve(answers);
    };
    socket.on('message', listen);
    const lose = (code: number) => reject(new Error(`${method}: the socket closed with ${code}`));
    socket.once('close', lose);
    say({ kind: 'call', method, request });
    for (const value of inputs) say({ kind: 'say', value });
  });
}

function openPage({ url, headers = {}, ca, calls = [] }: Visit): Promise<Seen> {
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(url.replace(/^http/, 'ws'), {
      headers,
      ...(ca === undefined ? {} : { ca }),
      // Like `request`, which takes the name for TLS from this header.
      ...(headers.host === undefined ? {} : { servername: headers.host.replace(/:\d+$/, '') }),
    });
    const received: ServerMessage[] = [];
    socket.on('unexpected-response', async (_, response) => {
      resolve({ ...NOTHING, status: response.statusCode ?? 0, text: await text(response) });
    });
    socket.on('error', reject);
    socket.on('message', async (data: Buffer) => {
      if (received.some(({ kind }) => kind === 'all')) return;
      const message = JSON.parse(data.toString()) as ServerMessage;
      received.push(message);
      if (message.kind !== 'all') return;
      const answers: (readonly ServerMessage[])[] = [];
      for (const [number, one] of calls.entries()) answers.push(await call(socket, number, one));
      socket.terminate();
      resolve({ ...NOTHING, status: 101, received, answers });
    });
  });
}

const make = (visit: Visit) => (visit.calls === undefined ? ask(visit) : openPage(visit));

for await (const line of createInterface({ input: process.stdin })) {
  const seen: Seen[] = [];
  let problem = '';
  try {
    for (const visit of JSON.parse(line) as readonly Visit[]) seen.push(await make(visit));
  } catch (thrown) {
    problem = String(thrown);
  }
  process.stdout.write(`${JSON.stringify({ seen, problem })}\n`);
}
