import { specOfContainer } from '../../../../cli/commands/container/core/container-spec.ts';
import type { Flags } from '../../../../cli/flag-values.ts';
import type { LocalContainerSpec } from '../../../../lib/domain/local-container.ts';
import type { LocalContainerMessage, StreamInput, StreamOutput } from '../../../../proto/messages.ts';
import { THEN_MS } from '../../sample-objects.ts';

export const CONTAINER_ID = 'c0ffee'.padEnd(64, '0');

/** Returns the specification of `skep run` with these flags, on a node that resolves paths below /here. */
export function specOf(
  flags: Flags = {},
  args: readonly string[] = [],
  files: Record<string, string> = {},
): LocalContainerSpec {
  return specOfContainer('web:1', args, flags, {
    environment: { HOME: '/root' },
    files,
    resolvePath: (path) => (path.startsWith('/') ? path : `/here/${path.replace(/^\.\//, '')}`),
    platform: { os: 'linux', architecture: 'amd64', variant: '' },
  });
}

/** Returns a running container, as the daemon describes it. */
export function sampleContainer(
  fields: Partial<LocalContainerMessage> = {},
  flags: Flags = {},
): LocalContainerMessage {
  return {
    id: CONTAINER_ID,
    name: 'web',
    spec: specOf(flags),
    state: 'running',
    imageId: `sha256:${'ab'.repeat(32)}`,
    createdAtMs: THEN_MS - 120_000,
    startedAtMs: THEN_MS - 60_000,
    exitCode: 0,
    pid: 4_711,
    oomKilled: false,
    error: '',
    restartCount: 0,
    health: '',
    address: '10.88.0.2',
    ports: [],
    argv: ['/bin/web', '--port', '80'],
    logPath: '/var/lib/skep/web.log',
    taskId: '',
    serviceName: '',
    volumeFolders: {},
    healthLog: [],
    ...fields,
  };
}

/** Returns a message from a container's stream with default values for other fields. */
export function streamOutput(fields: Partial<StreamOutput>): StreamOutput {
  return { open: false, stream: 'stdout', data: new Uint8Array(), closed: false, ...fields };
}

/** A program in a container: reads input messages and yields output messages. */
export type Program = (
  inputs: AsyncIterable<StreamInput>,
  header: StreamInput,
) => AsyncGenerator<Partial<StreamOutput>>;

/** Returns a handler of `attach` or `exec` that runs this program. `headers` records the first messages. */
export function streamHandler(program: Program, headers: StreamInput[] = []) {
  return async function* (requests: AsyncIterable<StreamInput>): AsyncGenerator<StreamOutput> {
    const iterator = requests[Symbol.asyncIterator]();
    const header = (await iterator.next()).value as StreamInput;
    headers.push(header);
    yield streamOutput({ open: true });
    // If the program closed the requests, that would also end the response.
    const rest = { [Symbol.asyncIterator]: () => ({ next: () => iterator.next() }) };
    for await (const message of program(rest, header)) yield streamOutput(message);
  };
}

/** A program that returns its input, and exits with this code when the input ends. */
export function echo(exitCode = 0): Program {
  return async function* (inputs) {
    for await (const input of inputs) {
      if (input.data.length > 0) yield { data: input.data };
      if (input.end) break;
    }
    yield { closed: true, exitCode };
  };
}
