import { spawn } from 'node:child_process';

const ADDRESS_BYTES = 4;

/** A process that sends ICMP echo requests. It ends with the daemon. */
export interface Echoes {
  send(addresses: readonly string[]): void;
  /** Returns the addresses that have answered since the last call. */
  takeAnswers(): ReadonlySet<string>;
  /** Empty if the process has reported none. */
  error(): string;
  close(): void;
}

export function startEchoes(keeperBinaryPath: string): Echoes {
  const child = spawn(keeperBinaryPath, ['--echo'], { argv0: 'skep-echo', env: {} });
  let answers = new Set<string>();
  let rest = Buffer.alloc(0);
  let error = '';
  const noteError = (cause: Error | Buffer) => {
    error ||= String(cause).trim();
  };
  child.on('error', noteError);
  child.stdin.on('error', () => undefined);
  child.stderr.on('data', noteError);
  child.stdout.on('data', (piece: Buffer) => {
    rest = Buffer.concat([rest, piece]);
    for (; rest.length >= ADDRESS_BYTES; rest = rest.subarray(ADDRESS_BYTES))
      answers.add(rest.subarray(0, ADDRESS_BYTES).join('.'));
  });
  return {
    send(addresses) {
      const parts = addresses.map((address) => address.split('.').map(Number));
      child.stdin.write(Buffer.from(parts.filter(({ length }) => length === ADDRESS_BYTES).flat()));
    },
    takeAnswers() {
      const taken = answers;
      answers = new Set();
      return taken;
    },
    error: () => error,
    close: () => void child.kill('SIGKILL'),
  };
}
