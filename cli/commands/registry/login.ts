import type { RegistryLogin } from '../../../lib/domain/image.ts';
import { hasCode } from '../../../lib/errors.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import { DEFAULT_REGISTRY, registryHost, registryKey } from '../../registry/core/docker-config.ts';
import { loginFor, removeLogin, storeLogin } from '../../registry/credentials.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readPasswordInput } from '../../user-file.ts';

/** Registries may be slow to issue a token. */
const CHECK_TIMEOUT_MS = 60_000;

function serverOf(text: string | undefined): string {
  const server = text === undefined ? DEFAULT_REGISTRY : registryHost(text);
  if (!/^(?:[A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(?::\d{1,5})?$/.test(server)) {
    throw new UsageError(`invalid registry address "${text ?? ''}"`, 'use HOST or HOST:PORT');
  }
  return server;
}

function checkFlags(flags: Flags): void {
  if (flags.passwordStdin !== true) return;
  if (textFlag(flags, 'password') !== undefined) {
    throw new UsageError('conflicting options: cannot specify both --password and --password-stdin');
  }
  if (textFlag(flags, 'username') === undefined) throw new UsageError('--password-stdin needs --username');
}

/** Prompts for the missing credentials. */
async function askForLogin(
  context: Context,
  server: string,
  savedUsername: string,
  flags: Flags,
): Promise<RegistryLogin> {
  const { terminal } = context;
  let username = textFlag(flags, 'username');
  let password = textFlag(flags, 'password');
  if (flags.passwordStdin === true) password = await readPasswordInput(terminal);
  if ((username === undefined || password === undefined) && !terminal.inputIsTerminal) {
    throw new UsageError(
      'cannot prompt for the password: standard input is not a terminal',
      'use --username and --password-stdin',
    );
  }
  if (username === undefined) {
    const typed = (
      await terminal.readLine(savedUsername === '' ? 'Username: ' : `Username (${savedUsername}): `)
    ).trim();
    username = typed === '' ? savedUsername : typed;
  }
  if (username === '') throw new UsageError('the username is missing');
  password ??= await terminal.readSecret('Password: ');
  if (password === '') throw new UsageError('password is empty');
  return { server, username, password, identityToken: '' };
}

async function isAccepted(context: Context, login: RegistryLogin): Promise<boolean> {
  try {
    await context.images().checkLogin({ login }, { timeoutMs: CHECK_TIMEOUT_MS });
    return true;
  } catch (thrown) {
    if (hasCode(thrown, 'UNAUTHENTICATED')) return false;
    throw thrown;
  }
}

async function login(context: Context, text: string | undefined, flags: Flags): Promise<void> {
  const { terminal } = context;
  checkFlags(flags);
  const server = serverOf(text);
  if (textFlag(flags, 'password') !== undefined) {
    terminal.writeError('WARNING! Using --password via the CLI is insecure. Use --password-stdin.\n');
  }
  const hasNoCredentialFlags =
    textFlag(flags, 'username') === undefined && textFlag(flags, 'password') === undefined;
  const saved = hasNoCredentialFlags ? await loginFor(server, terminal.environment) : null;
  if (saved !== null) {
    terminal.writeError('Authenticating with existing credentials...\n');
    if (await isAccepted(context, saved)) return terminal.writeOut('Login Succeeded\n');
    terminal.writeError('The stored credentials are no longer valid.\n');
  }
  const entered = await askForLogin(context, server, saved?.username ?? '', flags);
  await context.images().checkLogin({ login: entered }, { timeoutMs: CHECK_TIMEOUT_MS });
  const path = await storeLogin(entered, terminal.environment);
  if (path !== undefined) {
    terminal.writeError(`WARNING! Your password will be stored unencrypted in ${path}.\n`);
    terminal.writeError('Configure a credential helper to remove this warning (docs/run/images.md).\n');
  }
  terminal.writeOut('Login Succeeded\n');
}

async function logout(context: Context, text: string | undefined): Promise<void> {
  const server = serverOf(text);
  const key = registryKey(server);
  const wasLoggedIn = await removeLogin(server, context.terminal.environment);
  context.terminal.writeOut(
    wasLoggedIn ? `Removing login credentials for ${key}\n` : `Not logged in to ${key}\n`,
  );
}

export function addLogin(program: SkepCommand, context: Context): void {
  const loginCommand = program.command('login').description('Log in to a registry');
  loginCommand
    .argument('[server]', 'host or host:port of the registry')
    .option('-u, --username <name>', 'Username')
    .option('-p, --password <password>', 'Password or token; --password-stdin is safer')
    .option('--password-stdin', 'Take the password from standard input');
  loginCommand.action((server: string | undefined, flags: Flags) => login(context, server, flags));
  const logoutCommand = program.command('logout').description('Log out from a registry');
  logoutCommand.argument('[server]', 'host or host:port of the registry');
  logoutCommand.action((server: string | undefined) => logout(context, server));
}
