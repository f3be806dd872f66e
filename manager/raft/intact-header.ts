import { crc32 } from 'node:zlib';

const CHECKSUM_BYTES = 4;

/**
 * Reports whether the bytes begin with `magic`, and the checksum at `checksumAt` matches all bytes before the checksum.
 */
export function isIntactHeader(bytes: Buffer, magic: Buffer, checksumAt: number): boolean {
  return (
    bytes.byteLength >= checksumAt + CHECKSUM_BYTES &&
    magic.compare(bytes, 0, magic.byteLength) === 0 &&
    crc32(bytes.subarray(0, checksumAt)) === bytes.readUInt32LE(checksumAt)
  );
}
