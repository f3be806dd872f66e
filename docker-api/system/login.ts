import type { RegistryLogin } from '../../lib/domain/image.ts';
import type { Fields } from '../json/fields.ts';

/** Addresses that clients use for Docker Hub. */
const DOCKER_HUB: ReadonlySet<string> = new Set(['', 'index.docker.io', 'registry-1.docker.io']);

/** Parses a client's login for the registry at `address`. */
export function loginAt(address: string, login: Fields): RegistryLogin {
  const [host = ''] = address.replace(/^https?:\/\//, '').split('/');
  return {
    server: DOCKER_HUB.has(host) ? 'docker.io' : host,
    username: login.text('username'),
    password: login.text('password'),
    identityToken: login.text('identitytoken'),
  };
}

/** Parses the body of `POST /auth`. */
export function loginOf(body: Fields): RegistryLogin {
  return loginAt(body.text('serveraddress'), body);
}
