import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { RootAuthority } from '../../lib/domain/objects.ts';
import { failedPrecondition, SkepError, systemCodeOf } from '../../lib/errors.ts';
import type { Random } from '../../lib/seams.ts';
import { signNodeCertificate } from '../../manager/ca/sign-certificate.ts';
import { createSealer, KEY_CHECK_BYTES, newSalt, SALT_BYTES, sealerOfFile } from '../../manager/raft/seal.ts';
import { ifWritable, replaceFile } from '../../platform/files.ts';
import { createSigningRequest, type NodeIdentity, readIdentity } from './node-identity.ts';

const FOLDER = 'certificates';
/** One file for root certificates, node certificate and key, so that a crash cannot separate them. */
const FILE = 'node.pem';
const SECTION_PATTERN = /-----BEGIN ([A-Z ]+)-----[\s\S]+?-----END \1-----\n?/g;
/** The markers around an encrypted key. The base64 between them holds the salt, a key check and the encrypted PEM. */
const SEALED_BEGIN = '-----BEGIN SEALED KEY-----\n';
const SEALED_END = '\n-----END SEALED KEY-----\n';

/**
 * Writes the identity durably and atomically, readable only by its owner. The private key is encrypted with
 * `sealingKey` (32 bytes) unless `sealingKey` is null. Must not be called concurrently.
 */
export async function saveIdentity(
  dataRoot: string,
  identity: NodeIdentity,
  sealingKey: Uint8Array | null = null,
): Promise<void> {
  const folder = join(dataRoot, FOLDER);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const { keyPem, certificatePem } = identity;
  const keyText = sealingKey === null ? keyPem : sealKey(keyPem, certificatePem, sealingKey);
  await replaceFile(join(folder, FILE), identity.rootCertificatePem + certificatePem + keyText);
}

export interface StoredIdentity {
  readonly identity: NodeIdentity;
  /** True when its private key is encrypted. */
  readonly isSealed: boolean;
}

/**
 * Returns the stored identity; undefined outside a cluster. `sealingKey` decrypts the private key if necessary. Throws
 * DATA_LOSS for a damaged identity, and FAILED_PRECONDITION when the key is missing or wrong.
 */
export async function loadStoredIdentity(
  dataRoot: string,
  sealingKey: Uint8Array | null,
): Promise<StoredIdentity | undefined> {
  const path = join(dataRoot, FOLDER, FILE);
  // Remove the temporary file that a crash during a write may have left, because its permissions may be too wide.
  await ifWritable(rm(`${path}.new`, { force: true }));
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (thrown) {
    if (systemCodeOf(thrown) === 'ENOENT') return undefined;
    throw new SkepError('DATA_LOSS', `cannot read the identity of this node in ${dataRoot}`, {
      cause: thrown,
    });
  }
  const sections = text.match(SECTION_PATTERN) ?? [];
  const [certificate = '', key = ''] = sections.slice(-2);
  const roots = sections.slice(0, -2).join('');
  const isSealed = key.startsWith(SEALED_BEGIN);
  const keyPem = isSealed ? unsealKey(path, key, certificate, sealingKey) : key;
  return { identity: readIdentity(roots, certificate, keyPem), isSealed };
}

/** Encrypts the private key. The certificate is authenticated with it, so that neither can be swapped out. */
function sealKey(keyPem: string, certificatePem: string, sealingKey: Uint8Array): string {
  const sealer = createSealer(sealingKey, newSalt());
  const text = sealer.seal(Buffer.from(keyPem), Buffer.from(certificatePem));
  const base64 = Buffer.concat([sealer.salt, sealer.keyCheck, text]).toString('base64');
  return `${SEALED_BEGIN}${base64}${SEALED_END}`;
}

function unsealKey(
  path: string,
  section: string,
  certificatePem: string,
  sealingKey: Uint8Array | null,
): string {
  if (sealingKey === null) {
    throw failedPrecondition(`the key in ${path} is encrypted, but the key file of this manager is missing`, {
      help: 'restore the key file, or leave and join again: skep swarm leave --force, then skep swarm join',
    });
  }
  const base64 = section.slice(SEALED_BEGIN.length, -SEALED_END.length);
  const bytes = Buffer.from(base64, 'base64');
  const ciphertextOffset = SALT_BYTES + KEY_CHECK_BYTES;
  if (bytes.byteLength <= ciphertextOffset || bytes.toString('base64') !== base64) {
    throw new SkepError('DATA_LOSS', `the key in ${path} is damaged`, {
      help: 'leave and join again: skep swarm leave --force, then skep swarm join',
    });
  }
  const salt = bytes.subarray(0, SALT_BYTES);
  const sealer = sealerOfFile(sealingKey, path, salt, bytes.subarray(SALT_BYTES, ciphertextOffset));
  return Buffer.from(sealer.open(bytes.subarray(ciphertextOffset), Buffer.from(certificatePem))).toString();
}

export async function removeIdentity(dataRoot: string): Promise<void> {
  await rm(join(dataRoot, FOLDER), { recursive: true, force: true });
}

/** Creates the identity of the first manager, signed by the new root. */
export async function createFirstIdentity(options: {
  readonly authority: RootAuthority;
  /** All trusted root certificates in PEM; defaults to the certificate of `authority`. */
  readonly rootsPem?: string;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly nowMs: number;
  readonly expiryMs: number;
  readonly random: Random;
}): Promise<NodeIdentity> {
  const { keyPem, signingRequestPem } = await createSigningRequest();
  const { certificatePem } = await signNodeCertificate({ ...options, role: 'manager', signingRequestPem });
  return readIdentity(options.rootsPem ?? options.authority.certificatePem, certificatePem, keyPem);
}
