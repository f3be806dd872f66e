const MACHINES = { amd64: 62, arm64: 183 };
const [HEADER_BYTES, SEGMENT_BYTES, PT_INTERP] = [64, 56, 3];

/** Returns the headers of a 64-bit program (elf(5)), which is static unless it has a `loader`. */
export function elfProgram(architecture: keyof typeof MACHINES, loader = ''): Buffer {
  const headers = Buffer.alloc(HEADER_BYTES + SEGMENT_BYTES);
  headers.write('7f454c46020101', 'hex');
  headers.writeUInt16LE(MACHINES[architecture], 18);
  headers.writeUInt32LE(HEADER_BYTES, 32);
  headers.writeUInt16LE(SEGMENT_BYTES, 54);
  headers.writeUInt16LE(loader === '' ? 0 : 1, 56);
  headers.writeUInt32LE(PT_INTERP, HEADER_BYTES);
  headers.writeUInt32LE(headers.length, HEADER_BYTES + 8);
  return Buffer.concat([headers, Buffer.from(`${loader}\0`)]);
}
