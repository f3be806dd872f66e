import { invalidArgument, type SkepError } from '../errors.ts';

/** Where backups are stored. */
export type Destination =
  /** A folder on the node that has the volume. */
  | { readonly kind: 'folder'; readonly path: string }
  | {
      readonly kind: 'sftp';
      /** Empty to use the user in the node's SSH configuration. */
      readonly user: string;
      readonly host: string;
      readonly port?: number;
      readonly path: string;
    }
  /** `url` is `https://host/bucket/path`. */
  | { readonly kind: 's3'; readonly url: string };

function invalid(text: string, reason: string): SkepError {
  return invalidArgument(`invalid backup destination "${text}": ${reason}`, {
    help: 'use /folder, sftp:user@host:/folder or s3:https://host/bucket',
  });
}

/** Removes repeated and trailing slashes, so that each folder has only one address. */
function normalizePath(text: string, path: string): string {
  const parts = path.split('/').filter((part) => part !== '');
  if (parts.includes('..') || parts.includes('.')) throw invalid(text, 'its path contains . or ..');
  return `/${parts.join('/')}`;
}

function parseSftp(text: string): Destination {
  // A port is only possible after `sftp://`.
  const match =
    /^sftp:\/\/(?:([^@/]+)@)?(\[[^\]]+\]|[^:/@]+)(?::(\d+))?(\/.*)$/.exec(text) ??
    /^sftp:(?:([^@/]+)@)?(\[[^\]]+\]|[^:/@]+)():(\/.*)$/.exec(text);
  const [, user = '', host = '', port = '', path = ''] = match ?? [];
  if (match === null || path === '') throw invalid(text, 'it needs a host and an absolute path');
  if (!/^[\w.:%[\]-]+$/.test(host) || host.startsWith('-') || !/^([\w.][\w.-]*)?$/.test(user)) {
    throw invalid(text, 'its user or host contains invalid characters');
  }
  const location = { user, host: host.replace(/^\[(.*)\]$/, '$1'), path: normalizePath(text, path) };
  return { kind: 'sftp', ...location, ...(port === '' ? {} : { port: Number(port) }) };
}

function parseS3(text: string): Destination {
  const rest = text.slice('s3:'.length);
  const address = /^https?:\/\//.test(rest) ? rest : `https://${rest.replace(/^\/+/, '')}`;
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url === undefined || url.pathname === '/') throw invalid(text, 'it needs a host and a bucket');
  if (url.username !== '' || url.password !== '') {
    throw invalidArgument('the URL of a backup destination cannot have a password', {
      help: 'put AWS_ACCESS_KEY_ID=… and AWS_SECRET_ACCESS_KEY=… into a file, and name it with --credentials',
    });
  }
  return { kind: 's3', url: `${url.protocol}//${url.host}${normalizePath(text, url.pathname)}` };
}

/** Parses `/folder`, `sftp:user@host:/folder` or `s3:https://host/bucket`. Throws INVALID_ARGUMENT. */
export function parseDestination(text: string): Destination {
  if (/[\s\p{Cc}"'\\]/u.test(text)) throw invalid(text, 'it contains spaces, quotes or control characters');
  if (text.startsWith('/')) return { kind: 'folder', path: normalizePath(text, text) };
  if (text.startsWith('sftp:')) return parseSftp(text);
  if (text.startsWith('s3:')) return parseS3(text);
  throw invalid(text, 'its type is unknown');
}

/** Returns the address in the form that is stored and compared. */
export function formatDestination(destination: Destination): string {
  if (destination.kind === 'folder') return destination.path;
  if (destination.kind === 's3') return `s3:${destination.url}`;
  const { user, host, port, path } = destination;
  const location = `${user === '' ? '' : `${user}@`}${host.includes(':') ? `[${host}]` : host}`;
  return port === undefined ? `sftp:${location}:${path}` : `sftp://${location}:${port}${path}`;
}

/** Returns the volume's own restic repository below `destination`, so that volumes do not share locks. */
export function destinationOfVolume(destination: Destination, volume: string): Destination {
  if (destination.kind === 's3') return { ...destination, url: `${destination.url}/${volume}` };
  return { ...destination, path: `${destination.path === '/' ? '' : destination.path}/${volume}` };
}

/** Returns the address of a folder in the storage `to`. */
export function addressBelow(to: string, path: string): string {
  return `${to.replace(/\/$/, '')}/${path}`;
}
