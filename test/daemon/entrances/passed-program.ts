import { createServer } from 'node:http';
import { passedSockets } from '../../../daemon/entrances/docker-sockets.ts';
import { listenOnPassed } from '../../../platform/listen.ts';

// Returns its PID for each request, on all passed sockets.
for (const descriptor of (await passedSockets()).values()) {
  await listenOnPassed(
    createServer((_, response) => response.end(String(process.pid))),
    descriptor,
  );
}
