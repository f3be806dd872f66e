// The client's side of BuildKit's protocol, for faults that buildx cannot be made to commit, and for machines without it.

import { randomUUID } from 'node:crypto';
import { request } from 'node:http';
import { performServerHandshake } from 'node:http2';
import { type Duplex, pipeline } from 'node:stream';
import { callClient, frame, messagesOf } from '../../../docker-api/buildkit/grpc.ts';
import { type GeneratedMessage, messageCodec } from '../../../proto/codec.ts';
import { skep } from '../../../proto/generated/skep.js';
import type { BuildkitStatus } from '../../../proto/messages.ts';

const types = skep.v1;
const packets = messageCodec(types.BuildkitPacket);
const NO_DATA = new Uint8Array();
const MODIFIED_AT_NS = 1.7e18 + 5e6;

/** The content of a file; or what is listed about it and what is sent. */
export type OfferedFile = string | { readonly sizeBytes: number; readonly sent: string };

export interface Offer {
  /** The files of each folder, by its name. Folders have no subfolders. */
  readonly folders: Readonly<Record<string, Readonly<Record<string, OfferedFile>>>>;
  readonly secrets?: Readonly<Record<string, string>>;
  readonly options?: Readonly<Record<string, string>>;
}

function upgrade(socketPath: string, path: string, more: Record<string, string> = {}): Promise<Duplex> {
  return new Promise((resolve, reject) => {
    const headers = { Connection: 'Upgrade', Upgrade: 'h2c', ...more };
    const asked = request({ socketPath, method: 'POST', path, headers });
    asked.on('error', reject).on('upgrade', (_answer, taken, head) => {
      // The response can already contain the first data of the server.
      taken.unshift(head);
      resolve(taken.on('error', () => undefined));
    });
    asked.end();
  });
}

function serveSession(connection: Duplex, { folders, secrets = {} }: Offer, sentFiles: string[]): void {
  const session = performServerHandshake(connection).on('error', () => undefined);
  session.on('stream', async (stream, headers) => {
    let status = '0';
    stream
      .on('error', () => undefined)
      .on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status }));
    stream.respond({ ':status': 200 }, { waitForTrailers: true });
    const send = (packet: object) =>
      stream.write(frame(packets.encode({ type: 0, index: 0, data: NO_DATA, ...packet })));
    const wanted = headers.followpaths?.toString().split(', ');
    const files = Object.entries(folders[String(headers['dir-name'])] ?? {}).filter(
      ([name]) => wanted?.includes(name) ?? true,
    );
    const isFolder = headers[':path']?.endsWith('/DiffCopy');
    for (const [name, file] of files) {
      const sizeBytes = typeof file === 'string' ? file.length : file.sizeBytes;
      send({ file: { path: Buffer.from(name), mode: 0o644, sizeBytes, modifiedAtNs: MODIFIED_AT_NS } });
    }
    if (isFolder) send({});
    try {
      for await (const messages of messagesOf(stream.iterator({ destroyOnReturn: false }))) {
        for (const message of messages) {
          if (!isFolder) {
            const secret = secrets[messageCodec(types.BuildkitName).decode(message).name];
            if (secret === undefined) status = '5';
            else stream.write(frame(messageCodec(types.BuildkitBytes).encode({ data: Buffer.from(secret) })));
            continue;
          }
          const { type, index } = packets.decode(message);
          const [name, file] = files[index] ?? ['', ''];
          if (type !== 1) continue;
          sentFiles.push(name);
          const text = typeof file === 'string' ? file : file.sent;
          if (text !== '') send({ type: 2, index, data: Buffer.from(text) });
          send({ type: 2, index });
        }
      }
      stream.end();
    } catch {
      // The daemon cancels the calls that are open at the end of a build.
    }
  });
}

export interface Solved {
  readonly imageId: string;
  readonly output: string;
  readonly cachedSteps: readonly string[];
  /** The files whose content the daemon has requested. */
  readonly sentFiles: readonly string[];
}

/** Builds with the calls of buildx. Throws the error of the build. */
export async function solveOn(socketPath: string, offer: Offer): Promise<Solved> {
  const id = randomUUID();
  const sentFiles: string[] = [];
  const control = await upgrade(socketPath, '/grpc');
  const { open, output } = callClient(control);
  pipeline(output, control, () => undefined);
  const call = async <Request extends object, Response extends object>(
    method: string,
    [requestType, responseType]: readonly [GeneratedMessage<Request>, GeneratedMessage<Response>],
    message: Partial<Request>,
  ) => {
    const headers = { 'buildkit-controlapi-buildid': id };
    const stream = open(`/moby.buildkit.v1.${method}`, headers, new AbortController().signal);
    stream.send([messageCodec(requestType).encode(message as Request)]);
    stream.end();
    const responses: Response[] = [];
    for await (const messages of stream.responses)
      responses.push(...messages.map(messageCodec(responseType).decode));
    return responses;
  };
  // In the order that needs the most waiting.
  const statuses = call('Control/Status', [types.BuildkitName, types.BuildkitStatus], { name: id });
  const solved = call('frontend.LLBBridge/Solve', [types.BuildkitSolve, types.BuildkitSolved], {
    frontend: 'dockerfile.v0',
    options: { 'force-network-mode': 'none', ...offer.options },
  });
  const job = call('Control/Solve', [types.BuildkitJob, types.BuildkitJobResult], { id, sessionId: id });
  for (const pending of [statuses, solved, job]) pending.catch(() => undefined);
  const session = await upgrade(socketPath, '/session', { 'X-Docker-Expose-Session-Uuid': id });
  serveSession(session, offer, sentFiles);
  try {
    await solved;
    await call('frontend.LLBBridge/Return', [types.BuildkitReturn, types.Empty], {});
    const all: readonly BuildkitStatus[] = await statuses;
    return {
      imageId: (await job)[0]?.facts['containerimage.digest'] ?? '',
      output: Buffer.concat(all.flatMap(({ logs }) => logs.map(({ data }) => data))).toString(),
      cachedSteps: all.flatMap(({ vertexes }) =>
        vertexes.filter(({ cached }) => cached).map(({ name }) => name),
      ),
      sentFiles,
    };
  } finally {
    control.destroy();
    session.destroy();
  }
}
