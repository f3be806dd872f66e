import { fromByteString, paddingFor, renamedHeader, TAR_END } from './core/tar-codec.ts';
import { readTar } from './tar-reader.ts';

/** Small pieces are joined to this size, because a write for each header would be slow. */
const PIECE_BYTES = 256 * 1024;

/** Files that the node adds to every running container. */
const INJECTED_FILES: readonly string[] = ['etc/hosts', 'etc/hostname', 'etc/resolv.conf', '.dockerenv'];
const SYSTEM_FOLDERS: readonly string[] = ['dev', 'proc', 'sys'];

function relative(name: string): string {
  return name.replace(/^(?:\.?\/)+/, '').replace(/^\.$/, '');
}

async function* parts(
  archive: AsyncIterable<Uint8Array>,
  mountTargets: readonly string[],
): AsyncGenerator<Buffer> {
  const mounted = [...SYSTEM_FOLDERS, ...mountTargets.map(relative)].map((folder) =>
    folder.replace(/\/+$/, ''),
  );
  for await (const { member, data, header, records } of readTar(archive)) {
    const name = relative(member.name);
    const text = fromByteString(name);
    const isMounted = mounted.some((folder) => text.startsWith(`${folder}/`) && text !== `${folder}/`);
    if (name === '' || isMounted || INJECTED_FILES.includes(text)) continue;
    // The target of a hard link ('1') is the name of another member, so it is changed in the same way.
    const linkName = member.type === '1' ? relative(member.linkName) : member.linkName;
    yield renamedHeader(header, records, { name, linkName });
    yield* data;
    yield paddingFor(member.sizeBytes);
  }
  yield TAR_END;
}

/**
 * Converts the archive of a container's root for an export. Strips `./` from names, leaves mount points empty, and
 * omits the files that the node added. Everything else is unchanged, including extended attributes.
 */
export async function* exportArchive(
  archive: AsyncIterable<Uint8Array>,
  mountTargets: readonly string[],
): AsyncGenerator<{ readonly data: Uint8Array }> {
  let pending: Buffer[] = [];
  let pendingBytes = 0;
  for await (const part of parts(archive, mountTargets)) {
    pending.push(part);
    pendingBytes += part.length;
    if (pendingBytes < PIECE_BYTES) continue;
    yield { data: Buffer.concat(pending) };
    pending = [];
    pendingBytes = 0;
  }
  yield { data: Buffer.concat(pending) };
}
