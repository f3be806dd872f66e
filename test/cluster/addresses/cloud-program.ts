// Runs on the client: Hetzner's API, which routes the floating IP to the server that has it. It is slow, and lines of
// JSON on standard input change its state.
// usage: cloud-program PORT FLOATING-IP SERVER-IP...

import { execFileSync } from 'node:child_process';
import { createServer } from 'node:http';
import { createInterface } from 'node:readline';
import { hetznerStandIn } from '../../manager/operations/addresses/stand-ins.ts';

const [port, address = '', ...privateIps] = process.argv.slice(2);
const { handler, state } = hetznerStandIn({
  address,
  servers: privateIps.map((privateIp, place) => ({
    id: place + 1,
    name: `h${place + 1}`,
    privateIp,
    ipv4: `198.51.100.${place + 1}`,
  })),
  onAssigned: (server) => {
    const route = server === undefined ? ['unreachable', address] : [address, 'via', server.privateIp ?? ''];
    execFileSync('ip', ['route', 'replace', ...route]);
  },
});
Object.assign(state, { delayMs: 50, actionMs: 300 });
createServer(handler).listen(Number(port), () => console.log('listening'));
createInterface(process.stdin).on('line', (line) => Object.assign(state, JSON.parse(line)));
