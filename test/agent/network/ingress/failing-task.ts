// A task that fails as the path of a request says, with HTTP/1.1 on port 8080 and HTTP/2 on 8081.
// Usage: failing-task ADDRESS. `/count` answers with the number of POSTs since the last such question.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { constants, createServer as createH2cServer, type ServerHttp2Stream } from 'node:http2';

const [address] = process.argv.slice(2);
let posts = 0;

const plain = createServer((request, response) => {
  const { method, url = '', socket } = request;
  if (method === 'POST') posts += 1;
  if (url === '/unread') return void socket.resetAndDestroy();
  if (url === '/stalled') return;
  if (url === '/refused') return void response.writeHead(403, { connection: 'close' }).end('refused');
  if (url === '/early') return void response.writeHead(413).end('too large');
  if (url === '/port') return void request.resume().on('end', () => response.end(`${socket.remotePort} `));
  request.resume().on('end', () => {
    if (url.startsWith('/hints')) response.writeEarlyHints({ link: '</a.css>; rel=preload' });
    if (url.endsWith('/close')) socket.end();
    else if (url === '/reset') socket.resetAndDestroy();
    else if (url === '/begun')
      socket.write('HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nab', () => socket.resetAndDestroy());
    else if (url === '/count') {
      response.end(String(posts));
      posts = 0;
    } else if (!url.endsWith('/silent')) setTimeout(() => response.end(), 5);
  });
});
plain.on('upgrade', (_request, socket) => {
  socket.on('error', () => undefined);
  socket.end('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n');
});

const h2c = createH2cServer().on('stream', (stream: ServerHttp2Stream, headers) => {
  if (headers[':method'] === 'POST') posts += 1;
  const [, kind, code = '0', messages = '1'] = (headers[':path'] ?? '').split('/');
  const head = { ':status': 200, 'content-type': 'application/grpc' };
  stream.on('error', () => undefined).resume();
  if (kind === 'unread') return stream.session?.destroy();
  stream.on('end', async () => {
    if (stream.destroyed) return;
    if (kind === 'close') return stream.session?.destroy();
    if (kind === 'reset') return stream.close(constants.NGHTTP2_INTERNAL_ERROR);
    if (kind === 'headers') return stream.respond({ ...head, 'grpc-status': code }, { endStream: true });
    stream.respond(head, { waitForTrailers: kind === 'trailers' });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': code, 'grpc-message': 'as asked' }));
    for (let sent = 0; sent < Number(messages); sent++)
      await new Promise((resolve) => stream.write(Buffer.alloc(1_000), resolve));
    stream.end();
  });
});

await Promise.all(
  [plain.listen(8080, address), h2c.listen(8081, address)].map((one) => once(one, 'listening')),
);
process.stdout.write('listening\n');
process.stdin.resume().on('end', () => process.exit(0));
