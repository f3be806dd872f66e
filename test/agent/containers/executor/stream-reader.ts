import type { ContainerStream, StreamedExec } from '../../../../agent/containers/executor/executor.ts';

/** The default options of a streamed exec. */
export const plainExec: StreamedExec = {
  env: ['PATH=/bin'],
  workdir: '/',
  user: '',
  tty: false,
  stdin: false,
  privileged: false,
};

export interface ReadStream {
  readonly stdout: string;
  readonly stderr: string;
  readonly exitCode: number | null;
}

/** Reads until the end of the stream. */
export async function readAll(stream: ContainerStream): Promise<ReadStream> {
  const parts = { stdout: [] as Uint8Array[], stderr: [] as Uint8Array[] };
  for await (const { stream: name, data } of stream.output) parts[name].push(data);
  return {
    stdout: Buffer.concat(parts.stdout).toString(),
    stderr: Buffer.concat(parts.stderr).toString(),
    exitCode: await stream.ended,
  };
}

/** Reads until the text contains `wanted`, and returns it. The rest remains in the stream. */
export async function readUntil(stream: ContainerStream, wanted: string): Promise<string> {
  let text = '';
  const pieces = stream.output[Symbol.asyncIterator]();
  while (!text.includes(wanted)) {
    const next = await pieces.next();
    if (next.done === true) throw new Error(`the stream ended before ${JSON.stringify(wanted)}: ${text}`);
    text += Buffer.from(next.value.data).toString();
  }
  return text;
}

export function writeText(stream: ContainerStream, text: string): Promise<void> {
  return stream.write(new TextEncoder().encode(text));
}
