import { spawn } from 'node:child_process';
import type { NetlinkAnswer } from '../../../agent/containers/executor/executor.ts';
import type { SendNetlink } from '../../../agent/network/kernel-port.ts';
import type { NetlinkMessage } from '../../../lib/network/netlink-message.ts';

/** Encodes messages for the input of the sender. */
export function sendFrames(messages: readonly NetlinkMessage[]): Uint8Array {
  return Buffer.concat(messages.flatMap(frame));
}

function frame(message: NetlinkMessage): Uint8Array[] {
  const head = new Uint32Array([
    message.protocol,
    message.namespaceOffset ?? 0xffffffff,
    message.bytes.length,
  ]);
  return [new Uint8Array(head.buffer), message.bytes];
}

/** Parses the response at an offset of the output. Returns undefined if it is incomplete. */
export function answerAt(
  output: Buffer,
  start: number,
): { readonly answer: NetlinkAnswer; readonly end: number } | undefined {
  let end = start + 8;
  if (output.length < end) return undefined;
  const messages: Uint8Array[] = [];
  for (let left = output.readUInt32LE(start + 4); left > 0; left--) {
    if (output.length < end + 4) return undefined;
    const dataStart = end + 4;
    end = dataStart + output.readUInt32LE(end);
    if (output.length < end) return undefined;
    messages.push(new Uint8Array(output.subarray(dataStart, end)));
  }
  return { answer: { errno: output.readUInt32LE(start), messages }, end };
}

interface Batch {
  readonly count: number;
  readonly answers: NetlinkAnswer[];
  resolve(answers: readonly NetlinkAnswer[]): void;
  reject(cause: Error): void;
}

/** Starts a permanent sender of netlink messages, because a process for each message would take much longer. */
export function startSender(argv: readonly string[]): { readonly send: SendNetlink; close(): void } {
  const [program = '', ...args] = argv;
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const waiting: Batch[] = [];
  let output: Buffer = Buffer.alloc(0);
  child.stdout.on('data', (chunk: Buffer) => {
    output = Buffer.concat([output, chunk]);
    let read = 0;
    for (let found = answerAt(output, 0); found !== undefined; found = answerAt(output, read)) {
      read = found.end;
      const [batch] = waiting;
      batch?.answers.push(found.answer);
      if (batch?.answers.length === batch?.count) waiting.shift()?.resolve(batch?.answers ?? []);
    }
    output = output.subarray(read);
  });
  const rejectAll = (cause: Error): void => {
    for (const { reject } of waiting.splice(0)) reject(cause);
  };
  child.on('error', rejectAll);
  child.on('close', () => rejectAll(new Error('the sender of netlink messages has exited')));
  child.stdin.on('error', () => undefined);
  return {
    send: (messages) =>
      new Promise((resolve, reject) => {
        if (messages.length === 0) return resolve([]);
        if (child.exitCode !== null || child.signalCode !== null)
          return reject(new Error('the sender of netlink messages has exited'));
        waiting.push({ count: messages.length, answers: [], resolve, reject });
        child.stdin.write(sendFrames(messages));
      }),
    close: () => void child.kill('SIGKILL'),
  };
}
