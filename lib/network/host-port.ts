import { invalidArgument } from '../errors.ts';

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** Splits `host[:port]`. Throws INVALID_ARGUMENT for an invalid port. */
export function splitHostPort(text: string, defaultPort: number): HostPort {
  const match = /^(?<host>[^:]+)(?::(?<port>\d+))?$/.exec(text);
  const port = Number(match?.groups?.port ?? defaultPort);
  const host = match?.groups?.host;
  if (host === undefined || port < 1 || port > 65_535) {
    throw invalidArgument(`"${text}" is not a valid address`, {
      help: 'use HOST or HOST:PORT, for example 192.0.2.10:2377',
    });
  }
  return { host, port };
}
