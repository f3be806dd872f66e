import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { DeployRecord, ServiceSpec } from '../lib/domain/objects.ts';
import { messageCodec } from './codec.ts';
import { skep } from './generated/skep.js';

const codec = messageCodec(skep.v1.ServiceSpec);

/** Compresses a specification and encodes it in base64. This saves memory, and most revisions are rarely read. */
export function packSpec(spec: ServiceSpec): string {
  return deflateRawSync(codec.encode(spec)).toString('base64');
}

export function unpackSpec(packed: string): ServiceSpec {
  return codec.decode(inflateRawSync(Buffer.from(packed, 'base64')));
}

const recordCodec = messageCodec(skep.v1.DeployRecord);

export function packRecord(record: DeployRecord): string {
  return deflateRawSync(recordCodec.encode(record)).toString('base64');
}

export function unpackRecord(packed: string): DeployRecord {
  return recordCodec.decode(inflateRawSync(Buffer.from(packed, 'base64')));
}
