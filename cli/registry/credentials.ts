import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, realpath, rename, rm } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { RegistryLogin } from '../../lib/domain/image.ts';
import { failedPrecondition, type SkepError } from '../../lib/errors.ts';
import { writeNewFile } from '../../platform/files.ts';
import { readFileIfThere } from '../user-file.ts';
import {
  type DockerConfig,
  helperFor,
  knowsLogin,
  registryKey,
  storedLogin,
  withLogin,
  withoutLogin,
} from './core/docker-config.ts';

/**
 * Returns the user's login for a registry from Docker's configuration or credential helpers; null if there is none.
 * `server` is `host[:port]`. Throws FAILED_PRECONDITION if the configuration is unreadable or a helper fails.
 */
export async function loginFor(server: string, environment: Environment): Promise<RegistryLogin | null> {
  const config = await readConfig(configPath(environment));
  const helper = helperFor(config, server);
  if (helper === undefined) {
    const stored = storedLogin(config, server);
    return stored === undefined ? null : { server, ...stored };
  }
  const helperLogin = await createCredentialHelper(helper, environment).get(registryKey(server));
  if (helperLogin === null) return null;
  const { username, secret } = helperLogin;
  return username === ''
    ? { server, username, password: '', identityToken: secret }
    : { server, username, password: secret, identityToken: '' };
}

/**
 * Stores a login in the credential helper, and returns undefined. If no helper is configured, stores the login
 * unencrypted in the configuration file, and returns the path of that file.
 */
export async function storeLogin(
  login: RegistryLogin,
  environment: Environment,
): Promise<string | undefined> {
  const path = configPath(environment);
  const config = await readConfig(path);
  const helper = helperFor(config, login.server);
  if (helper === undefined) {
    await writeConfig(path, withLogin(config, login.server, login));
    return path;
  }
  const { username, password, identityToken } = login;
  const secret =
    identityToken === '' ? { username, secret: password } : { username: '', secret: identityToken };
  await createCredentialHelper(helper, environment).store(registryKey(login.server), secret);
  await writeConfig(path, withLogin(config, login.server, null));
  return undefined;
}

/** Removes the login for a registry. Returns false if there was none. */
export async function removeLogin(server: string, environment: Environment): Promise<boolean> {
  const path = configPath(environment);
  const config = await readConfig(path);
  const helper = helperFor(config, server);
  let isKnown = knowsLogin(config, server);
  if (helper !== undefined) {
    const credentialHelper = createCredentialHelper(helper, environment);
    isKnown ||= (await credentialHelper.get(registryKey(server))) !== null;
    if (isKnown) await credentialHelper.erase(registryKey(server));
  }
  if (knowsLogin(config, server)) await writeConfig(path, withoutLogin(config, server));
  return isKnown;
}

/** A helper may ask the user to unlock a key ring. */
const HELPER_TIMEOUT_MS = 60_000;
const MAX_HELPER_OUTPUT_BYTES = 64 * 1024;
/** The user name that helpers store for an identity token. */
const TOKEN_USER = '<token>';

interface HelperLogin {
  readonly username: string;
  readonly secret: string;
}

interface HelperOutcome {
  readonly exitCode: number | null;
  readonly output: string;
}

function helperError(helper: string, verb: string, reason: string, cause?: unknown): SkepError {
  return failedPrecondition(`the credential helper ${helper} failed to ${verb}: ${reason}`, {
    cause,
    help: 'it is configured by credsStore or credHelpers in the Docker configuration',
  });
}

function runHelper(
  program: string,
  verb: string,
  input: string,
  environment: Environment,
  timeoutMs: number,
): Promise<HelperOutcome> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, [verb], {
      stdio: ['pipe', 'pipe', 'inherit'],
      env: environment as NodeJS.ProcessEnv,
    });
    const pieces: Buffer[] = [];
    let bytes = 0;
    const giveUp = (reason: string, cause?: unknown) => {
      clearTimeout(timer);
      child.kill('SIGKILL');
      reject(helperError(program, verb, reason, cause));
    };
    const timer = setTimeout(() => giveUp(`no response within ${timeoutMs / 1_000} s`), timeoutMs);
    child.on('error', (cause) => giveUp('it cannot be started', cause));
    // Ignores EPIPE: when the helper exits before it reads its input, the exit code reports the failure.
    child.stdin.on('error', () => undefined);
    child.stdout.on('data', (piece: Buffer) => {
      bytes += piece.length;
      if (bytes > MAX_HELPER_OUTPUT_BYTES) giveUp('its response is too long');
      else pieces.push(piece);
    });
    child.on('close', (exitCode) => {
      clearTimeout(timer);
      resolve({ exitCode, output: Buffer.concat(pieces).toString('utf8') });
    });
    child.stdin.end(input);
  });
}

/** Returns a client for `docker-credential-NAME` on PATH, with Docker's credential helper protocol. */
export function createCredentialHelper(
  name: string,
  environment: Environment,
  timeoutMs = HELPER_TIMEOUT_MS,
) {
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(name)) {
    throw failedPrecondition(`invalid credential helper name "${name}"`, {
      help: 'for example "pass" for the program docker-credential-pass',
    });
  }
  const program = `docker-credential-${name}`;
  const callHelper = async (verb: string, input: string): Promise<string> => {
    const { exitCode, output } = await runHelper(program, verb, input, environment, timeoutMs);
    if (exitCode !== 0) throw helperError(program, verb, output.trim().split('\n')[0] ?? '');
    return output;
  };
  return {
    get: async (key: string): Promise<HelperLogin | null> => {
      const { exitCode, output } = await runHelper(program, 'get', `${key}\n`, environment, timeoutMs);
      if (exitCode !== 0) {
        // These words are part of the protocol.
        if (/credentials not found/i.test(output)) return null;
        throw helperError(program, 'get', output.trim().split('\n')[0] ?? '');
      }
      let answer: { readonly Username?: unknown; readonly Secret?: unknown };
      try {
        answer = JSON.parse(output);
      } catch {
        throw helperError(program, 'get', 'its response is not valid JSON');
      }
      const { Username: username, Secret: secret } = answer ?? {};
      if (typeof username !== 'string' || typeof secret !== 'string') {
        throw helperError(program, 'get', 'its response has no Username and Secret');
      }
      return { username: username === TOKEN_USER ? '' : username, secret };
    },
    store: async (key: string, { username, secret }: HelperLogin): Promise<void> => {
      const login = { ServerURL: key, Username: username === '' ? TOKEN_USER : username, Secret: secret };
      await callHelper('store', JSON.stringify(login));
    },
    erase: async (key: string): Promise<void> => {
      await callHelper('erase', `${key}\n`);
    },
  };
}

const FOLDER_MODE = 0o700;

export type Environment = Readonly<Record<string, string | undefined>>;

/** Returns the path of Docker's configuration: `$DOCKER_CONFIG/config.json` or `~/.docker/config.json`. */
export function configPath(environment: Environment): string {
  const folder = environment.DOCKER_CONFIG ?? '';
  return join(folder === '' ? join(environment.HOME || homedir(), '.docker') : folder, 'config.json');
}

function unreadable(path: string, cause?: unknown): SkepError {
  return failedPrecondition(`cannot read the logins in ${path}`, {
    cause,
    help: 'correct the file, or select another directory with DOCKER_CONFIG',
  });
}

/** Reads Docker's configuration; a missing file is empty. Throws FAILED_PRECONDITION when it is invalid. */
export async function readConfig(path: string): Promise<DockerConfig> {
  let text: string;
  try {
    text = (await readFileIfThere(path, 'the file')) ?? '';
  } catch (cause) {
    throw unreadable(path, cause);
  }
  if (text.trim() === '') return {};
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // Drop the parser's message, because it could quote part of a password.
    throw unreadable(path, new Error('invalid JSON'));
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw unreadable(path, new Error('expected a JSON object'));
  }
  return value as DockerConfig;
}

/** Replaces Docker's configuration atomically, readable only by its owner. A symbolic link is followed. */
export async function writeConfig(path: string, config: DockerConfig): Promise<void> {
  const temporary = `.${randomBytes(6).toString('hex')}.part`;
  await mkdir(dirname(path), { recursive: true, mode: FOLDER_MODE });
  const target = await realpath(path).catch(() => path);
  try {
    // The directory is not synced, as not every file system supports it.
    await writeNewFile(target + temporary, `${JSON.stringify(config, undefined, '\t')}\n`);
    await rename(target + temporary, target);
  } catch (cause) {
    await rm(target + temporary, { force: true });
    throw failedPrecondition(`cannot write ${path}`, { cause });
  }
}
