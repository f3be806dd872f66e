import {
  createCipheriv,
  createDecipheriv,
  createECDH,
  createPrivateKey,
  createPublicKey,
  hkdfSync,
  type KeyObject,
  randomBytes,
  X509Certificate,
} from 'node:crypto';
import type { RegistryLogin } from '../lib/domain/image.ts';
import { failedPrecondition, SkepError } from '../lib/errors.ts';
import { messageCodec } from './codec.ts';
import { skep } from './generated/skep.js';
import type { SealedLogin } from './messages.ts';

const loginCodec = messageCodec<RegistryLogin>(skep.v1.RegistryLogin);

/** ECIES: ECDH on P-256 with an ephemeral key, HKDF-SHA256, AES-256-GCM; authenticates the task's ID. */
const CURVE = 'prime256v1';
const CIPHER = 'aes-256-gcm';
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** An uncompressed point: 4, x and y. */
const POINT_BYTES = 65;
const PURPOSE = 'skep registry login 1';

function pointOf(key: KeyObject): Buffer {
  const { crv, x, y } = key.export({ format: 'jwk' });
  if (crv !== 'P-256' || x === undefined || y === undefined) {
    throw failedPrecondition("the node's certificate has no key on the curve P-256");
  }
  return Buffer.concat([Buffer.of(4), Buffer.from(x, 'base64url'), Buffer.from(y, 'base64url')]);
}

function keyOf(secret: Uint8Array, ephemeral: Uint8Array, recipient: Uint8Array): Uint8Array {
  const salt = Buffer.concat([ephemeral, recipient]);
  return new Uint8Array(hkdfSync('sha256', secret, salt, PURPOSE, KEY_BYTES));
}

/** Encrypts a login for a task on the certificate's node. Throws FAILED_PRECONDITION without a P-256 key. */
export function sealLogin(login: RegistryLogin, taskId: string, certificateDer: Uint8Array): SealedLogin {
  const recipient = pointOf(new X509Certificate(certificateDer).publicKey);
  const ephemeral = createECDH(CURVE);
  const ephemeralKey = ephemeral.generateKeys();
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(
    CIPHER,
    keyOf(ephemeral.computeSecret(recipient), ephemeralKey, recipient),
    nonce,
  );
  cipher.setAAD(Buffer.from(taskId));
  const ciphertext = Buffer.concat([
    cipher.update(loginCodec.encode(login)),
    cipher.final(),
    cipher.getAuthTag(),
  ]);
  return { ephemeralKey, nonce, ciphertext };
}

/** Decrypts a login with the node's key. Throws DATA_LOSS if it is for another key or task, or was tampered with. */
export function openLogin(sealed: SealedLogin, taskId: string, keyPem: string): RegistryLogin {
  const { ephemeralKey, nonce, ciphertext } = sealed;
  try {
    if (ephemeralKey.byteLength !== POINT_BYTES || ciphertext.byteLength < TAG_BYTES)
      throw new SkepError('DATA_LOSS', 'it is truncated');
    const privateKey = createPrivateKey(keyPem);
    const recipient = pointOf(createPublicKey(privateKey));
    const nodeKey = createECDH(CURVE);
    nodeKey.setPrivateKey(Buffer.from(privateKey.export({ format: 'jwk' }).d ?? '', 'base64url'));
    const key = keyOf(nodeKey.computeSecret(ephemeralKey), ephemeralKey, recipient);
    const decipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES });
    decipher.setAAD(Buffer.from(taskId));
    const end = ciphertext.byteLength - TAG_BYTES;
    decipher.setAuthTag(ciphertext.subarray(end));
    return loginCodec.decode(Buffer.concat([decipher.update(ciphertext.subarray(0, end)), decipher.final()]));
  } catch (cause) {
    throw new SkepError('DATA_LOSS', 'cannot decrypt the login from a manager with the key of this node', {
      help: 'the node certificate may have just been renewed; the next attempt requests the login again',
      cause,
    });
  }
}
