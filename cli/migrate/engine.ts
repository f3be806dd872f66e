import { Agent, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { type ErrorCode, SkepError, tryOr } from '../../lib/errors.ts';
import { duplexOf } from '../../platform/duplex.ts';
import type { Server } from '../commands/cluster/servers.ts';
import { type Program, start } from './shell.ts';

/** Without a host, the client could follow a context that leads to Skep. */
export const DOCKER = ['docker', '--host', 'unix:///var/run/docker.sock'];

const TIMEOUT_MS = 60_000;
const CODES: Readonly<Record<number, ErrorCode>> = {
  404: 'NOT_FOUND',
  409: 'ALREADY_EXISTS',
  500: 'UNAVAILABLE',
  503: 'UNAVAILABLE',
};

/** The API of a Docker Engine, in its newest version, so that no field is missing from an answer. */
export interface Engine {
  get<Answer>(path: string, filters?: Readonly<Record<string, readonly string[]>>): Promise<Answer>;
  post<Answer>(path: string, body: object): Promise<Answer>;
  remove(path: string): Promise<void>;
  close(): void;
}

export function openEngine(server: Server): Engine {
  let program: Program | undefined;
  const agent = Object.assign(new Agent({ keepAlive: true, maxSockets: 1 }), {
    createConnection() {
      program?.kill();
      program = start(server, 'reach Docker', `exec ${DOCKER.join(' ')} system dial-stdio`);
      const socket = duplexOf(program.output, program.input);
      // The end of a connection without a request is no error.
      socket.on('error', () => undefined).once('end', () => socket.destroy());
      return Object.assign(socket, { ref: () => socket });
    },
    keepSocketAlive: () => true,
  });
  async function call<Answer>(method: string, path: string, body?: object): Promise<Answer> {
    const options = {
      agent,
      method,
      path,
      headers: { 'Content-Type': 'application/json' },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    };
    const { status, content } = await new Promise<IncomingMessage>((resolve, reject) => {
      request(options, resolve)
        .on('error', reject)
        .end(body && JSON.stringify(body));
    })
      .then(async (answer) => ({ status: answer.statusCode ?? 0, content: await text(answer) }))
      .catch(() => {
        throw new SkepError('UNAVAILABLE', `Docker on ${server.name} does not answer`, {
          help: 'check that docker info works there',
        });
      });
    if (status < 300) return JSON.parse(content || '{}');
    throw new SkepError(
      CODES[status] ?? 'FAILED_PRECONDITION',
      `Docker on ${server.name}: ${tryOr(() => JSON.parse(content).message, content)}`,
    );
  }
  return {
    get: (path, filters) =>
      call('GET', filters ? `${path}?filters=${encodeURIComponent(JSON.stringify(filters))}` : path),
    post: (path, body) => call('POST', path, body),
    remove: (path) => call('DELETE', path),
    close: () => program?.kill(),
  };
}
