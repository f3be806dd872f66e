import { serverOfRepository } from '../../../../lib/access/repositories.ts';

/** The settings with which git reads a repository without asking for credentials. */
export interface GitAccess {
  /** Flags before the command. */
  readonly flags: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

export interface AccessFiles {
  readonly knownHosts: string;
  /** Contains the SSH key if the secret is one. */
  readonly key: string;
}

export interface AccessLimits {
  readonly emptyHome: string;
  /** The IP address of the server; undefined if a proxy looks it up. */
  readonly address: string | undefined;
}

const DEFAULT_PORTS: Readonly<Record<string, number>> = { http: 80, https: 443, ssh: 22, git: 9418 };

interface Pin extends Partial<GitAccess> {
  readonly sshOptions?: readonly string[];
}

/** Returns the settings with which git does not look up the server again, but still knows it by its name. */
function pinTo(address: string, url: string): Pin {
  const host = serverOfRepository(url)?.toLowerCase() ?? '';
  if (host === address || host.includes(':')) return {};
  const [, scheme = 'ssh', server = ''] = /^(\w+):\/\/([^/]+)/.exec(url) ?? [];
  const port = Number(server.split(':')[1]) || DEFAULT_PORTS[scheme];
  if (scheme === 'ssh') {
    const alias = port === DEFAULT_PORTS.ssh ? host : `[${host}]:${port}`;
    return { sshOptions: [`HostName=${address}`, `HostKeyAlias=${alias}`] };
  }
  const literal = address.includes(':') ? `[${address}]` : address;
  if (scheme !== 'git') return { flags: ['-c', `http.curloptResolve=${host}:${port}:${literal}`] };
  return {
    flags: ['-c', `url.git://${literal}:${port}/.insteadOf=git://${server}/`],
    environment: { GIT_OVERRIDE_VIRTUAL_HOST: server },
  };
}

/** These options make ssh and git fail instead of prompting, or of waiting forever for a server. */
const SSH_OPTIONS = [
  ...['BatchMode=yes', 'StrictHostKeyChecking=accept-new', 'LogLevel=ERROR'],
  ...['ConnectTimeout=20', 'ServerAliveInterval=10', 'ServerAliveCountMax=3'],
];
const FLAGS = ['-c', 'http.lowSpeedLimit=1', '-c', 'http.lowSpeedTime=30'];
/** A credential helper (gitcredentials(7)). It reads the token from the environment, because `ps` shows arguments. */
const TOKEN_HELPER = '!f() { test "$1" = get && printf "%s\\n" "$SKEP_GIT_CREDENTIALS"; }; f';

export function isSshKey(secret: string): boolean {
  return /^-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(secret.trimStart());
}

const quoted = (path: string): string => `'${path.replaceAll("'", "'\\''")}'`;

/**
 * Returns the settings for git. `secret` is an SSH key, `TOKEN` or `USER:TOKEN` for HTTP, or empty for no login. With
 * `limits`, git uses neither the files, nor the settings, keys and passwords of the manager.
 */
export function gitAccess(url: string, secret: string, files: AccessFiles, limits?: AccessLimits): GitAccess {
  const isLimited = limits !== undefined;
  const pin = limits?.address === undefined ? {} : pinTo(limits.address, url);
  // A redirect could lead to the manager's own ports.
  const flags = isLimited ? [...FLAGS, '-c', 'http.followRedirects=false', ...(pin.flags ?? [])] : FLAGS;
  const sshArgs = [...SSH_OPTIONS, ...(pin.sshOptions ?? []), `UserKnownHostsFile=${files.knownHosts}`].map(
    (option) => `-o ${quoted(option)}`,
  );
  const isKey = isSshKey(secret);
  if (isKey) sshArgs.push(`-o IdentitiesOnly=yes -i ${quoted(files.key)}`);
  // ssh finds the home folder without HOME.
  if (isLimited) sshArgs.push('-F /dev/null', `-o PubkeyAuthentication=${isKey ? 'yes' : 'no'}`);
  const environment = {
    ...(isLimited ? { HOME: limits.emptyHome, GIT_CONFIG_NOSYSTEM: '1', ...pin.environment } : {}),
    GIT_TERMINAL_PROMPT: '0',
    GIT_ASKPASS: 'true',
    GIT_ALLOW_PROTOCOL: `https:http:ssh:git${isLimited ? '' : ':file'}`,
    GIT_SSH_COMMAND: `ssh ${sshArgs.join(' ')}`,
  };
  const [, origin, user] = /^(https?:\/\/)(?:([^/@]*)@)?/.exec(url) ?? [];
  if (secret === '' || isKey || origin === undefined) return { flags, environment };
  const host = new URL(url).host;
  // The user name defaults to `git`, because most servers accept any name with a token.
  const [, name = 'git', token = secret.trim()] = /^([^:\s]+):(\S+)$/.exec(secret.trim()) ?? [];
  const userLine = user === undefined ? [`username=${name}`] : [];
  // Only the server of the repository gets the token, not a server that it redirects to.
  const helper = ['-c', `credential.${origin}${host}.helper=${TOKEN_HELPER}`];
  return {
    flags: [...flags, '-c', 'credential.helper=', ...helper],
    environment: { ...environment, SKEP_GIT_CREDENTIALS: [...userLine, `password=${token}`].join('\n') },
  };
}
