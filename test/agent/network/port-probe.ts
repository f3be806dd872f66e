// Serves and tries ports in a network namespace. `serve NAME PORT…` answers each message over TCP and UDP with NAME;
// `try JSON` prints the answers to a list of attempts, `hold JSON` what happens on one connection.
import { createSocket } from 'node:dgram';
import { connect, createServer } from 'node:net';

export interface Attempt {
  readonly protocol: 'tcp' | 'udp';
  readonly host: string;
  readonly port: number;
  readonly source?: string;
}

const SILENCE_MS = 1_000;
const BEAT_MS = 20;

/** After the message `push`, the server keeps sending without being asked. */
function answerer(send: () => void): (data: Buffer) => void {
  return (data) => {
    send();
    if (String(data) === 'push') setInterval(send, BEAT_MS);
  };
}

async function serve(name: string, port: number): Promise<void> {
  const udp = createSocket('udp6').on('message', (data, from) =>
    answerer(() => udp.send(name, from.port, from.address, () => {}))(data),
  );
  const tcp = createServer((socket) => {
    socket.on('error', () => {});
    socket.on(
      'data',
      answerer(() => socket.write(name)),
    );
  });
  await new Promise<void>((resolve) => udp.bind(port, resolve));
  await new Promise<void>((resolve) => tcp.listen(port, '::', resolve));
}

function open(
  { protocol, host, port, source }: Attempt,
  onAnswer: (text: string) => void,
  onEnd: () => void,
) {
  if (protocol === 'tcp') {
    const socket = connect({ host, port, ...(source === undefined ? {} : { localAddress: source }) });
    socket.on('data', (data) => onAnswer(String(data))).on('error', onEnd);
    // The server never closes. Node.js reports a reset as an end if it finds it together with unread data.
    socket.on('end', onEnd);
    return (text: string) => socket.write(text);
  }
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  socket.on('message', (data) => onAnswer(String(data))).on('error', onEnd);
  socket.bind(0, source);
  return (text: string) => socket.send(text, port, host, () => {});
}

function tryOnce(attempt: Attempt): Promise<string> {
  return new Promise((resolve) => {
    open(attempt, resolve, () => resolve(''))('hello');
    setTimeout(() => resolve(''), SILENCE_MS);
  });
}

/** Sends each line of the input, and prints a line for each answer. The line `mark` is only printed. */
function hold(attempt: Attempt): void {
  const send = open(
    attempt,
    () => console.log('answer'),
    () => console.log('reset'),
  );
  process.stdin.on('data', (data) => {
    for (const line of String(data).trim().split('\n')) {
      if (line === 'mark') console.log(line);
      else send(line);
    }
  });
}

const [command, first = '', ...ports] = process.argv.slice(2);
if (command === 'serve') {
  for (const port of ports) await serve(first, Number(port));
  console.log('ready');
} else if (command === 'hold') hold(JSON.parse(first));
else {
  const attempts: readonly Attempt[] = JSON.parse(first);
  process.stdout.write(JSON.stringify(await Promise.all(attempts.map(tryOnce))), () => process.exit(0));
}
