import { createHash, X509Certificate } from 'node:crypto';
import { invalidArgument } from '../../lib/errors.ts';

export function fingerprintOf(certificatePem: string): string {
  return `sha256:${createHash('sha256').update(new X509Certificate(certificatePem).raw).digest('hex')}`;
}

/** Also reads the form that openssl and browsers show, with colons and capitals. `source` names the text in errors. */
export function parseFingerprint(text: string, source: string): string {
  const digits = text
    .trim()
    .toLowerCase()
    .replace(/^sha256:/, '')
    .replaceAll(':', '');
  if (/^[0-9a-f]{64}$/.test(digits)) return `sha256:${digits}`;
  throw invalidArgument(`${source} is ${digits === '' ? 'set, but empty' : 'not a fingerprint'}`, {
    help: 'use the line that skep dashboard ca --fingerprint prints',
  });
}
