import type { ContainerLogLine } from '../../proto/messages.ts';

const HEADER_BYTES = 8;
const STREAM_NUMBERS: Readonly<Record<string, number>> = { stdin: 0, stdout: 1, stderr: 2 };

/** Prefixes a chunk of output with Docker's frame header, which holds the stream number and the length. */
export function outputFrame(stream: string, data: Uint8Array): Uint8Array {
  const frame = Buffer.alloc(HEADER_BYTES + data.length);
  frame.writeUInt8(STREAM_NUMBERS[stream] ?? 1, 0);
  frame.writeUInt32BE(data.length, HEADER_BYTES / 2);
  frame.set(data, HEADER_BYTES);
  return frame;
}

/** Returns output as sent to clients; a terminal has a single stream without headers. */
export function outputPart(isTerminal: boolean, stream: string, data: Uint8Array): Uint8Array {
  return isTerminal ? data : outputFrame(stream, data);
}

const MULTIPLEXED_TYPE_SINCE_VERSION = 42;

export function outputType(isTerminal: boolean, version: number): string {
  return isTerminal || version < MULTIPLEXED_TYPE_SINCE_VERSION
    ? 'application/vnd.docker.raw-stream'
    : 'application/vnd.docker.multiplexed-stream';
}

export interface LineParts {
  readonly timestamps: boolean;
  /** The prefix of each line if the client requested `details`; otherwise empty. */
  readonly details: string;
}

export function logLine({ time, data }: ContainerLogLine, { timestamps, details }: LineParts): Uint8Array {
  const prefix = `${timestamps ? `${time} ` : ''}${details === '' ? '' : `${details} `}`;
  return prefix === '' ? data : Buffer.concat([Buffer.from(prefix), data]);
}
