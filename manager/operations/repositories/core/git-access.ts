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
 * `emptyHome`, git uses neither the files, nor the settings, keys and passwords of the manager.
 */
export function gitAccess(url: string, secret: string, files: AccessFiles, emptyHome?: string): GitAccess {
  const isLimited = emptyHome !== undefined;
  // A redirect could lead to the manager's own ports.
  const flags = isLimited ? [...FLAGS, '-c', 'http.followRedirects=false'] : FLAGS;
  const sshArgs = [...SSH_OPTIONS, `UserKnownHostsFile=${files.knownHosts}`].map(
    (option) => `-o ${quoted(option)}`,
  );
  const isKey = isSshKey(secret);
  if (isKey) sshArgs.push(`-o IdentitiesOnly=yes -i ${quoted(files.key)}`);
  // ssh finds the home folder without HOME.
  if (isLimited) sshArgs.push('-F /dev/null', `-o PubkeyAuthentication=${isKey ? 'yes' : 'no'}`);
  const environment = {
    ...(isLimited ? { HOME: emptyHome, GIT_CONFIG_NOSYSTEM: '1' } : {}),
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
