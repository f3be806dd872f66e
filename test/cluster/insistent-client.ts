// `ADDRESSES PORTS`, each separated by commas: tries all of them over TCP and UDP until its input ends. For each line
// of the input, it prints the attempts and the answers since the last one.
import { createSocket } from 'node:dgram';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';

const ROUND_MS = 20;
const SILENCE_MS = 500;

const [hosts = [], ports = []] = process.argv.slice(2).map((list) => list.split(','));
let attempts = 0;
let answers = new Set<string>();

const udp = createSocket('udp4').on('message', (_, from) => answers.add(`${from.address}:${from.port}/udp`));
setInterval(() => {
  for (const host of hosts) {
    for (const port of ports.map(Number)) {
      attempts += 2;
      udp.send('hello', port, host, () => {});
      const socket = connect({ host, port, timeout: SILENCE_MS }, () => {
        answers.add(`${host}:${port}/tcp`);
        socket.destroy();
      });
      socket.on('error', () => {}).on('timeout', () => socket.destroy());
    }
  }
}, ROUND_MS);

for await (const _ of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify({ attempts, answers: [...answers].sort() }));
  attempts = 0;
  answers = new Set();
}
process.exit(0);
