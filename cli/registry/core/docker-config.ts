/** An entry of `auths` in Docker's configuration. */
interface StoredLogin {
  readonly username: string;
  readonly password: string;
  readonly identityToken: string;
}

/** Docker's configuration; unknown keys are kept. */
export type DockerConfig = Readonly<Record<string, unknown>>;

function textAt(record: Readonly<Record<string, unknown>>, key: string): string {
  const value = record[key];
  return typeof value === 'string' ? value : '';
}

function recordAt(config: DockerConfig, key: string): Readonly<Record<string, unknown>> {
  const value = config[key];
  return typeof value === 'object' && value !== null && !Array.isArray(value)
    ? (value as Readonly<Record<string, unknown>>)
    : {};
}

/** Returns the credential helper for a registry, or else the default helper; undefined when neither is configured. */
export function helperFor(config: DockerConfig, server: string): string | undefined {
  const helpers = recordAt(config, 'credHelpers');
  const serverKey = Object.keys(helpers).find((key) => registryHost(key) === server);
  const name = serverKey === undefined ? textAt(config, 'credsStore') : textAt(helpers, serverKey);
  return name === '' ? undefined : name;
}

/** Returns the keys of `auths` for a registry, the standard key first. Old files use URLs with paths as keys. */
function keysFor(auths: Readonly<Record<string, unknown>>, server: string): readonly string[] {
  const keys = Object.keys(auths).filter((key) => registryHost(key) === server);
  const standardKey = registryKey(server);
  return keys.includes(standardKey) ? [standardKey, ...keys.filter((key) => key !== standardKey)] : keys;
}

function decodeEntry(entry: Readonly<Record<string, unknown>>): StoredLogin | undefined {
  const decoded = Buffer.from(textAt(entry, 'auth'), 'base64').toString('utf8');
  const colon = decoded.indexOf(':');
  const identityToken = textAt(entry, 'identitytoken');
  const username = colon < 0 ? textAt(entry, 'username') : decoded.slice(0, colon);
  // Some programs pad the text with zero bytes.
  const password = colon < 0 ? textAt(entry, 'password') : decoded.slice(colon + 1).replace(/\0+$/, '');
  if (identityToken === '' && (username === '' || password === '')) return undefined;
  return { username, password: identityToken === '' ? password : '', identityToken };
}

export function storedLogin(config: DockerConfig, server: string): StoredLogin | undefined {
  const auths = recordAt(config, 'auths');
  for (const key of keysFor(auths, server)) {
    const login = decodeEntry(recordAt(auths, key));
    if (login !== undefined) return login;
  }
  return undefined;
}

/** Reports whether the file lists a login for the registry, even if a helper stores it. */
export function knowsLogin(config: DockerConfig, server: string): boolean {
  return keysFor(recordAt(config, 'auths'), server).length > 0;
}

/** Returns the configuration with the login for `server` replaced. `login` is null when a helper stores the login. */
export function withLogin(config: DockerConfig, server: string, login: StoredLogin | null): DockerConfig {
  const { username, password, identityToken } = login ?? { username: '', password: '', identityToken: '' };
  const entry =
    login === null
      ? {}
      : {
          auth: Buffer.from(`${username}:${password}`, 'utf8').toString('base64'),
          ...(identityToken === '' ? {} : { identitytoken: identityToken }),
        };
  const auths = recordAt(withoutLogin(config, server), 'auths');
  return { ...config, auths: { ...auths, [registryKey(server)]: entry } };
}

export function withoutLogin(config: DockerConfig, server: string): DockerConfig {
  const auths = recordAt(config, 'auths');
  const removedKeys = keysFor(auths, server);
  return {
    ...config,
    auths: Object.fromEntries(Object.entries(auths).filter(([key]) => !removedKeys.includes(key))),
  };
}

export function knownServers(config: DockerConfig): readonly string[] {
  const keys = [...Object.keys(recordAt(config, 'auths')), ...Object.keys(recordAt(config, 'credHelpers'))];
  return [...new Set(keys.map(registryHost))];
}

const DEFAULT_REGISTRY_KEY = 'https://index.docker.io/v1/';
export const DEFAULT_REGISTRY = 'docker.io';

const DEFAULT_NAMES: readonly string[] = ['docker.io', 'index.docker.io', 'registry-1.docker.io'];

export function registryHost(text: string): string {
  const host = text.replace(/^https?:\/\//, '').split('/')[0] ?? '';
  return DEFAULT_NAMES.includes(host) ? DEFAULT_REGISTRY : host;
}

/** Returns the key of a registry in Docker's configuration and its helpers. */
export function registryKey(server: string): string {
  return server === DEFAULT_REGISTRY ? DEFAULT_REGISTRY_KEY : server;
}
