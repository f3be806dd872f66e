// Matches lines in a thread: an expression can take seconds for a long line, which would delay the node's heartbeats.
import { parentPort } from 'node:worker_threads';
import type { RE2JS } from 're2js';
import { assert } from '../../../lib/errors.ts';
import { compileLogPattern } from '../../../lib/text/log-pattern.ts';

assert(parentPort !== null, 'this file runs in a worker thread');
const port = parentPort;
let last: { readonly pattern: string; readonly expression: RE2JS } | undefined;

port.on('message', ({ pattern, texts }: { readonly pattern: string; readonly texts: readonly string[] }) => {
  if (last?.pattern !== pattern) last = { pattern, expression: compileLogPattern(pattern) };
  const { expression } = last;
  port.postMessage(texts.map((text) => expression.test(text.replace(/\r?\n$/, ''))));
});
