import type { Labels } from '../domain/objects.ts';
import { invalid, quote, requireShortList, requireText } from './requirements.ts';

/** RFC 1035 2.3.4: a DNS label has at most 63 octets. */
export const MAX_NAME_LENGTH = 63;
/** RFC 1035 2.3.4: a whole DNS name has at most 255 octets on the wire, 253 as text. */
const MAX_HOSTNAME_LENGTH = 253;
/** Letters, digits, and between them hyphens and underscores (`stack_service`). */
const NAME_PATTERN = /^[a-zA-Z0-9](?:[a-zA-Z0-9_-]*[a-zA-Z0-9])?$/;

/** Reports whether the text is a DNS label of at most 63 characters; underscores within it are allowed. */
export function isName(text: string): boolean {
  return text.length <= MAX_NAME_LENGTH && NAME_PATTERN.test(text);
}

/** Reports whether the text consists of DNS labels joined by dots, with at most 253 characters. */
export function isHostname(text: string): boolean {
  return text.length <= MAX_HOSTNAME_LENGTH && text.split('.').every(isName);
}

/** The hint for a name that {@link isHostname} rejects. */
export const DNS_NAME_HELP =
  'use letters, digits, "-" and "_" in parts separated by dots, such as db.example.com';

/** Throws unless `name` is valid for a service or network, because the name becomes a DNS name. */
export function requireName(kind: string, name: string): void {
  if (name === '') throw invalid(kind, 'the name is missing');
  if (name.length > MAX_NAME_LENGTH) {
    throw invalid(kind, `the name ${quote(name)} is longer than ${MAX_NAME_LENGTH} characters`);
  }
  if (!isName(name)) {
    throw invalid(
      kind,
      `the name ${quote(name)} is not a valid DNS label`,
      'use letters, digits, "-" and "_", starting and ending with a letter or digit',
    );
  }
}

/** Throws unless all keys are valid and no text is too long. */
export function requireLabels(subject: string, name: string, labels: Labels): void {
  const entries = Object.entries(labels);
  requireShortList(subject, name, entries);
  for (const [key, value] of entries) {
    if (key.trim() === '') throw invalid(subject, `the ${name} contain an empty key`);
    if (/[\s=]/.test(key))
      throw invalid(subject, `the ${name} contain the key ${quote(key)}, which has a space or "="`);
    requireText(subject, name, key);
    requireText(subject, name, value);
  }
}

/** A volume name is also a directory name, which Linux limits to NAME_MAX. */
const MAX_VOLUME_NAME_LENGTH = 255;
/** Docker's rule for volume names (moby, daemon/names). The first character also excludes `.` and `..`. */
const VOLUME_NAME_PATTERN = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/;

/** Throws INVALID_ARGUMENT unless `name` is a valid volume name. */
export function requireVolumeName(subject: string, name: string): void {
  if (name.length > MAX_VOLUME_NAME_LENGTH) {
    throw invalid(
      subject,
      `the volume name ${quote(name)} is longer than ${MAX_VOLUME_NAME_LENGTH} characters`,
    );
  }
  if (VOLUME_NAME_PATTERN.test(name)) return;
  throw invalid(
    subject,
    `the volume name ${quote(name)} is not allowed`,
    'use at least two letters, digits, "_", "." and "-", starting with a letter or digit; for a host directory, use a bind mount',
  );
}
