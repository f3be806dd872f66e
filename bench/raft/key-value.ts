// A service with only put and get, like those of etcd, to compare the consensus alone.
import type { Codec } from '../../proto/codec.ts';
import { emptyCodec } from '../../proto/messages.ts';
import { unary } from '../../proto/rpc.ts';
import { SAMPLE_RULE } from '../../test/samples/call.ts';

export interface KeyValue {
  readonly key: string;
  readonly value: Uint8Array;
}

/** Two bytes with the length of the key, the key, and the value. */
export const keyValueCodec: Codec<KeyValue> = {
  encode: ({ key, value }) => {
    const keyBytes = Buffer.byteLength(key);
    const bytes = Buffer.allocUnsafe(2 + keyBytes + value.byteLength);
    bytes.writeUInt16LE(keyBytes);
    bytes.write(key, 2);
    bytes.set(value, 2 + keyBytes);
    return bytes;
  },
  decode: (bytes) => {
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const start = 2 + buffer.readUInt16LE();
    return { key: buffer.toString('utf8', 2, start), value: buffer.subarray(start) };
  },
};

export const keyValueMethods = {
  put: unary('/skep.bench.KeyValue/Put', keyValueCodec, emptyCodec, SAMPLE_RULE),
  /** Linearizable. The value in the request is ignored. */
  get: unary('/skep.bench.KeyValue/Get', keyValueCodec, keyValueCodec, SAMPLE_RULE),
  /** Answers at once, to measure gRPC without the consensus. */
  ignore: unary('/skep.bench.KeyValue/Ignore', keyValueCodec, emptyCodec, SAMPLE_RULE),
} as const;
