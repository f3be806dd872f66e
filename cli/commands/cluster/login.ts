import { setTimeout as pause } from 'node:timers/promises';
import { describeError, failedPrecondition, hasCode, SkepError } from '../../../lib/errors.ts';
import {
  CLI_LOGIN_PATH,
  CLI_LOGOUT_PATH,
  CLI_SIGN_ON_PATH,
  type LoginAnswer,
  type LoginRequest,
  type SignOnAnswer,
} from '../../../proto/local/over-tls.ts';
import type { Context, Terminal } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import { fingerprintOf, parseFingerprint } from '../../remote/fingerprint.ts';
import { readSavedClusters, tlsAddressOf, writeSavedClusters } from '../../remote/saved-clusters.ts';
import { readLogin, saveLogin } from '../../remote/saved-logins.ts';
import { fingerprintIn } from '../../remote/tls-daemon.ts';
import {
  findManager,
  post,
  readRoot,
  type TlsManager,
  UnknownAuthority,
  verify,
} from '../../remote/tls-manager.ts';
import { UsageError } from '../../usage.ts';
import { readPasswordInput } from '../../user-file.ts';
import { describeExpiry } from '../access/rights.ts';

const MIN_INTERVAL_MS = 1_000;
const MAX_FAILED_POLLS = 3;
/** RFC 8628 asks for this. */
const SLOW_DOWN_MS = 5_000;
const MAX_WAIT_MS = 30 * 60_000;

type Granted = Extract<LoginAnswer, { readonly kind: 'token' }>;

/** Returns the manager, and asks the user about an authority that this machine does not know. */
async function trustManager(
  terminal: Terminal,
  origin: string,
  fingerprint: string | undefined,
): Promise<TlsManager> {
  const manager = await findManager(terminal.environment, origin, fingerprint);
  try {
    await verify(manager);
    return manager;
  } catch (thrown) {
    if (!(thrown instanceof UnknownAuthority) || fingerprint !== undefined) throw thrown;
  }
  const rootPem = await readRoot(origin);
  const unknown = `the certificate of ${origin} comes from the unknown authority ${fingerprintOf(rootPem)}`;
  const compare = 'skep dashboard ca --fingerprint prints the right one on a manager';
  if (!terminal.inputIsTerminal)
    throw new SkepError('UNAUTHENTICATED', unknown, { help: `${compare}; pass it with --fingerprint` });
  terminal.writeError(`T${unknown.slice(1)}\n${compare}.\n`);
  if (/^y(es)?$/i.test((await terminal.readLine('Is it the same? [y/N] ')).trim()))
    return { origin, rootPem };
  throw new SkepError('CANCELLED', 'the authority was not accepted');
}

function askToLogIn(manager: TlsManager, request: LoginRequest): Promise<LoginAnswer> {
  return post(manager, CLI_LOGIN_PATH, request) as Promise<LoginAnswer>;
}

/** Returns undefined if the swarm has no sign-on. */
async function signOn(terminal: Terminal, manager: TlsManager): Promise<LoginAnswer | undefined> {
  const begun = (await post(manager, CLI_SIGN_ON_PATH, {})) as SignOnAnswer;
  if (begun.kind !== 'code') return undefined;
  const invitation = `Open ${begun.url} in a browser, and confirm the code ${begun.userCode}`;
  terminal.writeError(`${invitation.replaceAll(/\p{C}/gu, '')}\n`);
  const endMs = terminal.nowMs() + Math.min(begun.ttlMs, MAX_WAIT_MS);
  let intervalMs = Math.min(Math.max(begun.intervalMs, MIN_INTERVAL_MS), MAX_WAIT_MS);
  let failures = 0;
  while (terminal.nowMs() < endMs) {
    await pause(intervalMs);
    const answer = await askToLogIn(manager, { deviceCode: begun.deviceCode }).catch((thrown: unknown) => {
      // The code stays valid during a short outage of the provider or the manager.
      if (!hasCode(thrown, 'UNAVAILABLE') || ++failures > MAX_FAILED_POLLS) throw thrown;
      return { kind: 'slow-down' } as const;
    });
    if (answer.kind === 'token') return answer;
    if (answer.kind === 'slow-down') intervalMs += SLOW_DOWN_MS;
  }
  throw new SkepError('DEADLINE_EXCEEDED', 'the code was not confirmed in time', { help: 'log in again' });
}

async function usePassword(
  terminal: Terminal,
  manager: TlsManager,
  user: string | undefined,
): Promise<LoginAnswer> {
  if (user === undefined && !terminal.inputIsTerminal)
    throw new UsageError(
      'a login without a terminal needs --user',
      'the password is read from standard input',
    );
  const name = user ?? (await terminal.readLine('User: ')).trim();
  const password = await (terminal.inputIsTerminal
    ? terminal.readSecret('Password: ')
    : readPasswordInput(terminal));
  return askToLogIn(manager, { name, password });
}

async function getToken(terminal: Terminal, manager: TlsManager, user: string | undefined): Promise<Granted> {
  const signedOn = user === undefined ? await signOn(terminal, manager) : undefined;
  const answer = signedOn ?? (await usePassword(terminal, manager, user));
  if (answer.kind === 'token' && typeof answer.secret === 'string') return answer;
  throw new SkepError('UNAVAILABLE', `${manager.origin} sent no token`, { help: 'check the address' });
}

/** Succeeds also if the manager no longer accepts the token. */
async function endToken(manager: TlsManager, token: string): Promise<void> {
  await verify(manager);
  await post(manager, CLI_LOGOUT_PATH, {}, token).catch((thrown: unknown) => {
    if (!hasCode(thrown, 'UNAUTHENTICATED')) throw thrown;
  });
}

/** Logs in to the manager at `origin`, and selects it as the cluster `name`. */
export async function logIn(
  { terminal }: Context,
  origin: string,
  name: string,
  flags: Flags,
): Promise<void> {
  const { environment } = terminal;
  const existing = readSavedClusters(environment).clusters[name];
  if (existing !== undefined && tlsAddressOf(existing) !== origin) {
    throw new SkepError(
      'ALREADY_EXISTS',
      `cluster ${name} already exists with different servers: ${existing.servers.join(', ')}`,
      {
        help: 'choose another name with --name',
      },
    );
  }
  const saved = await readLogin(environment, origin);
  const flag = textFlag(flags, 'fingerprint');
  const given = flag === undefined ? fingerprintIn(environment) : parseFingerprint(flag, '--fingerprint');
  const manager = await trustManager(terminal, origin, given ?? saved.fingerprint).catch(
    (thrown: unknown) => {
      if (given !== undefined || saved.fingerprint === undefined || !hasCode(thrown, 'UNAUTHENTICATED'))
        throw thrown;
      const help = `if the swarm has a new certificate, forget the old one with skep cluster rm ${name}`;
      throw new SkepError(thrown.code, thrown.message, { help });
    },
  );
  const granted = await getToken(terminal, manager, textFlag(flags, 'user'));
  const fingerprint = manager.rootPem && fingerprintOf(manager.rootPem);
  await saveLogin(environment, origin, { token: granted.secret, ...(fingerprint ? { fingerprint } : {}) });
  const clusters = { ...readSavedClusters(environment).clusters, [name]: { servers: [origin] } };
  await writeSavedClusters(environment, { current: name, clusters });
  const expiry = describeExpiry(granted.ttlMs, 0);
  terminal.writeOut(`Logged in to cluster ${name} as ${granted.name}; the login expires ${expiry}\n`);
  for (const variable of ['SKEP_HOST', 'SKEP_TOKEN']) {
    if (environment[variable] !== undefined)
      terminal.writeError(`Note: commands use ${variable} while it is set\n`);
  }
  // The earlier token is no longer stored anywhere, and expires by itself if this fails.
  if (saved.token !== undefined && saved.fingerprint === fingerprint)
    await endToken(manager, saved.token).catch(() => undefined);
}

/** Removes the token from this machine, and then from the swarm. */
export async function logOut({ terminal: { environment } }: Context, origin: string): Promise<void> {
  const { token, ...trust } = await readLogin(environment, origin);
  if (token === undefined) return;
  await saveLogin(environment, origin, trust);
  try {
    await endToken(await findManager(environment, origin, trust.fingerprint), token);
  } catch (thrown) {
    throw failedPrecondition(
      `the token is removed from this machine, but stays valid: ${describeError(thrown)}`,
      {
        help: 'it expires by itself, and an admin can remove it with skep token rm',
      },
    );
  }
}
