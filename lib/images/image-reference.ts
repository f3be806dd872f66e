import { invalidArgument, tryOr } from '../errors.ts';
import { parseAddress6 } from '../network/ip-address.ts';

/** A parsed image reference. `domain` is `docker.io` if the text names no registry. */
export interface ImageReference {
  readonly domain: string;
  /** `library/web` for a bare `web` of the default registry. */
  readonly path: string;
  /** Null only for a reference with a digest and without a tag. */
  readonly tag: string | null;
  /** `sha256:…`. */
  readonly digest: string | null;
}

const DEFAULT_DOMAIN = 'docker.io';
const DEFAULT_NAMESPACE = 'library/';
const DEFAULT_TAG = 'latest';
/** Limits of distribution/reference: 255 characters for a name without its registry, 128 for a tag. */
const MAX_NAME_LENGTH = 255;
/** A host name has at most 253 characters (RFC 1035, 2.3.4), and a port may follow. */
const MAX_DOMAIN_LENGTH = 253 + ':65535'.length;
const MAX_TAG_LENGTH = 128;
const DIGEST_LENGTH = 'sha256:'.length + 64;
const MAX_REFERENCE_LENGTH = MAX_DOMAIN_LENGTH + 1 + MAX_NAME_LENGTH + 1 + MAX_TAG_LENGTH + 1 + DIGEST_LENGTH;

const DIGEST = /^sha256:[0-9a-f]{64}$/;
const BARE_ID = /^[0-9a-f]{64}$/;
const TAG = /^[A-Za-z0-9_][A-Za-z0-9_.-]*$/;
const PATH_PART = /^[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*$/;
const DOMAIN_PART = /^(?:[A-Za-z0-9]|[A-Za-z0-9][A-Za-z0-9-]*[A-Za-z0-9])$/;
/** A host name or an IPv6 address in brackets, with an optional port. */
const DOMAIN = /^(\[[^\]]*\]|[^:]*)(?::(.*))?$/s;
const PORT = /^[0-9]{1,5}$/;

function refuse(text: string, reason: string): never {
  const shown = text.length > 80 ? `${text.slice(0, 80)}…` : text;
  throw invalidArgument(`invalid image reference ${JSON.stringify(shown)}: ${reason}`, {
    help: 'use [registry/]name[:tag][@sha256:digest], with a lowercase name',
  });
}

/** Reports whether `text` is a complete `sha256:…` digest. */
export function isDigest(text: string): boolean {
  return DIGEST.test(text);
}

/** Reports whether `text` is a complete image ID without `sha256:`. */
export function isBareImageId(text: string): boolean {
  return BARE_ID.test(text);
}

function looksLikeDomain(part: string): boolean {
  return /[.:A-Z]/.test(part) || part === 'localhost';
}

function checkDomain(text: string, domain: string): void {
  const [, host = '', port] = DOMAIN.exec(domain) ?? [];
  if (port !== undefined && !PORT.test(port)) refuse(text, 'invalid registry port');
  if (domain.length > MAX_DOMAIN_LENGTH) refuse(text, 'the registry is too long for a host name');
  if (host.startsWith('[')) {
    // Zones and embedded IPv4 addresses are not allowed.
    if (host.includes('.') || parseAddress6(host.slice(1, -1)) === undefined)
      refuse(text, 'the registry is not an IPv6 address');
  } else if (!host.split('.').every((part) => DOMAIN_PART.test(part))) {
    refuse(text, 'the registry is not a host name');
  }
}

function splitDomain(text: string, name: string): { domain: string; path: string } {
  const slash = name.indexOf('/');
  const first = slash < 0 ? '' : name.slice(0, slash);
  if (first === '' || !looksLikeDomain(first)) {
    return { domain: DEFAULT_DOMAIN, path: name.includes('/') ? name : DEFAULT_NAMESPACE + name };
  }
  checkDomain(text, first);
  const domain = first === 'index.docker.io' ? DEFAULT_DOMAIN : first;
  const path = name.slice(slash + 1);
  return { domain, path: domain === DEFAULT_DOMAIN && !path.includes('/') ? DEFAULT_NAMESPACE + path : path };
}

function splitTag(text: string, beforeDigest: string): { name: string; tag: string | null } {
  const colon = beforeDigest.lastIndexOf(':');
  // A colon before the last slash belongs to the registry's port.
  if (colon < 0 || colon < beforeDigest.lastIndexOf('/')) return { name: beforeDigest, tag: null };
  const tag = beforeDigest.slice(colon + 1);
  if (tag === '') refuse(text, 'the tag is empty');
  if (tag.length > MAX_TAG_LENGTH) refuse(text, `the tag is longer than ${MAX_TAG_LENGTH} characters`);
  if (!TAG.test(tag))
    refuse(text, 'a tag consists of letters, digits, "_", "." and "-", and cannot start with "." or "-"');
  return { name: beforeDigest.slice(0, colon), tag };
}

/**
 * Parses `[registry[:port]/]path[:tag][@sha256:…]` and adds the default tag: `web` is `web:latest`. IPv6 addresses of
 * registries need brackets: `[::1]:5000/web`. Throws INVALID_ARGUMENT with the reason. Grammar: distribution/reference.
 */
export function parseReference(text: string): ImageReference {
  if (text === '') refuse(text, 'it is empty');
  if (text.length > MAX_REFERENCE_LENGTH)
    refuse(text, `it is longer than ${MAX_REFERENCE_LENGTH} characters`);
  const at = text.indexOf('@');
  const digest = at < 0 ? null : text.slice(at + 1);
  if (digest !== null && !isDigest(digest))
    refuse(text, 'the digest must be sha256: and 64 hexadecimal digits');
  const { name, tag } = splitTag(text, at < 0 ? text : text.slice(0, at));
  if (name === '') refuse(text, 'the name is empty');
  if (BARE_ID.test(text)) refuse(text, 'a name of 64 hexadecimal digits would be read as an image ID');
  const { domain, path } = splitDomain(text, name);
  const written = domain === DEFAULT_DOMAIN && !name.includes('/') ? name : path;
  if (written.length > MAX_NAME_LENGTH) refuse(text, `the name is longer than ${MAX_NAME_LENGTH} characters`);
  for (const part of path.split('/')) {
    if (part === '') refuse(text, 'the name has an empty component');
    if (part !== part.toLowerCase()) refuse(text, 'repository name must be lowercase');
    if (!PATH_PART.test(part)) {
      refuse(text, `${JSON.stringify(part)} must be letters and digits, separated by ".", "_", "__" or "-"`);
    }
  }
  return { domain, path, tag: tag ?? (digest === null ? DEFAULT_TAG : null), digest };
}

export function parseReferenceOrNull(text: string): ImageReference | null {
  return tryOr(() => parseReference(text), null);
}

/** Returns the name without tag and digest, as users write it: `web`, `registry:5000/team/web`. */
export function repositoryOf(reference: ImageReference): string {
  if (reference.domain !== DEFAULT_DOMAIN) return `${reference.domain}/${reference.path}`;
  // A repository of the default registry may look like a host: then only the full name is unambiguous.
  const [first = '', ...rest] = reference.path.split('/');
  if (rest.length > 0 && looksLikeDomain(first)) return `${DEFAULT_DOMAIN}/${reference.path}`;
  return reference.path.startsWith(DEFAULT_NAMESPACE) &&
    !reference.path.slice(DEFAULT_NAMESPACE.length).includes('/')
    ? reference.path.slice(DEFAULT_NAMESPACE.length)
    : reference.path;
}

/** Returns the shortest text that parses to the same reference, always with the tag: `web:latest`. */
export function formatReference(reference: ImageReference): string {
  const tag = reference.tag === null ? '' : `:${reference.tag}`;
  const digest = reference.digest === null ? '' : `@${reference.digest}`;
  return `${repositoryOf(reference)}${tag}${digest}`;
}

/** Removes the digest for lists: `web:1@sha256:…` is `web:1`. A text that is only a digest is unchanged. */
export function imageWithoutDigest(image: string): string {
  const at = image.indexOf('@');
  return at <= 0 || isDigest(image) ? image : image.slice(0, at);
}
