import { invalidArgument } from '../lib/errors.ts';

/** The minor version of the newest supported API, 1.x. */
export const MAX_API_VERSION = 47;
export const MIN_API_VERSION = 24;

export function formatApiVersion(version: number): string {
  return `1.${version}`;
}

/** Parses `1.47`. Throws INVALID_ARGUMENT with Docker's message for unsupported versions. */
export function requireApiVersion(text: string): number {
  const [, major = '', minor = ''] = /^(\d{1,4})\.(\d{1,4})$/.exec(text) ?? [];
  let version = Number(minor);
  if (major !== '1') version = Number(major) > 1 ? Number.POSITIVE_INFINITY : -1;
  if (version > MAX_API_VERSION) {
    const newest = formatApiVersion(MAX_API_VERSION);
    throw invalidArgument(`client version ${text} is too new. Maximum supported API version is ${newest}`);
  }
  if (version < MIN_API_VERSION) {
    const oldest = formatApiVersion(MIN_API_VERSION);
    throw invalidArgument(
      `client version ${text} is too old. Minimum supported API version is ${oldest}, please upgrade your client to a newer version`,
    );
  }
  return version;
}
