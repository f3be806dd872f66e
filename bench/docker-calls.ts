import { Agent, type IncomingMessage, request } from 'node:http';

/** Sends a request to an engine, and returns the body of the response. */
export type DockerCall = (method: string, path: string, body?: unknown) => Promise<string>;

/** Sends requests over persistent connections: bytes as an archive, everything else as JSON. */
export function callsOver(socketPath: string): DockerCall {
  const agent = new Agent({ keepAlive: true });
  return (method, path, body) =>
    new Promise((resolve, reject) => {
      const isArchive = body instanceof Uint8Array;
      const bytes = body === undefined ? undefined : isArchive ? body : Buffer.from(JSON.stringify(body));
      const headers =
        bytes === undefined
          ? {}
          : {
              'content-type': isArchive ? 'application/x-tar' : 'application/json',
              'content-length': bytes.length,
            };
      const receive = (response: IncomingMessage): void => {
        const pieces: Buffer[] = [];
        response.on('data', (piece: Buffer) => pieces.push(piece));
        response.on('end', () => {
          const text = Buffer.concat(pieces).toString();
          if ((response.statusCode ?? 500) < 400) resolve(text);
          else reject(new Error(`${method} ${path}: ${response.statusCode} ${text}`));
        });
      };
      request({ socketPath, agent, method, path: `/v1.41${path}`, headers }, receive)
        .on('error', reject)
        .end(bytes);
    });
}
