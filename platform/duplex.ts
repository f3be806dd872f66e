import { Duplex, type Readable, type Writable } from 'node:stream';

/** Joins two streams. Node.js documents this form of `Duplex.from`, but its types only allow a pair of web streams. */
export function duplexOf(readable: Readable, writable: Writable): Duplex {
  const pair: unknown = { readable, writable };
  return Duplex.from(pair as Parameters<typeof Duplex.from>[0]);
}
