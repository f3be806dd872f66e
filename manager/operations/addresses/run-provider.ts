import { spawn } from 'node:child_process';
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, failedPrecondition, invalidArgument, tryOr } from '../../../lib/errors.ts';
import { asText, parseRecord, recordOrEmpty, textsOrEmpty } from '../../../lib/text/json-fields.ts';
import { projectRoot } from '../../../platform/project.ts';
import type { ProgramResult } from '../../../platform/run-program.ts';

export interface ProviderNode {
  readonly id: string;
  readonly hostname: string;
  /** All known addresses, including private ones. */
  readonly addresses: readonly string[];
  readonly publicAddresses: readonly string[];
}

export interface ProviderRequest {
  readonly provider: string;
  readonly operation: 'status' | 'assign';
  /** An IPv4 address, an IPv6 address or a DNS name. */
  readonly address: string;
  readonly credential: string;
  readonly options: Readonly<Record<string, string>>;
  readonly nodes: readonly ProviderNode[];
  /** Node IDs; exactly one to assign an IP address. */
  readonly wanted: readonly string[];
}

export type ProviderAnswer =
  | {
      readonly kind: 'state';
      /** The IDs of the nodes that the address leads to now. */
      readonly assigned: readonly string[];
      /** The servers or records that it leads to and that belong to no node. */
      readonly foreign: readonly string[];
      /** Why the provider cannot use a node, by node ID. */
      readonly unusable: Readonly<Record<string, string>>;
    }
  | { readonly kind: 'failed'; readonly reason: string; readonly retryAfterMs?: number };

/** Never rejects. */
export type RunProvider = (request: ProviderRequest, signal: AbortSignal) => Promise<ProviderAnswer>;

const SHIPPED = ['cloudflare', 'digitalocean', 'hetzner'];
const SHIPPED_PROGRAM = 'dist/manager/operations/addresses/providers/main.js';
const TIMEOUT_S = { status: 20, assign: 90 } as const;
const MAX_OUTPUT_CHARACTERS = 1_000_000;
const MAX_REASON_CHARACTERS = 500;
const MAX_RETRY_AFTER_MS = 3_600_000;
const INHERITED = /^(PATH|(HTTPS?|NO)_PROXY|NODE_EXTRA_CA_CERTS|NODE_USE_SYSTEM_CA|SSL_CERT_(FILE|DIR))$/i;

async function findCommand(folder: string, provider: string): Promise<readonly string[]> {
  if (!/^\w[\w.-]*$/.test(provider)) {
    throw invalidArgument(`invalid provider "${provider}": use the name of a file in ${folder}`);
  }
  const path = join(folder, provider);
  const isInstalled = await lstat(path).then(
    () => true,
    (error: NodeJS.ErrnoException) => error.code !== 'ENOENT',
  );
  if (isInstalled) return [path];
  if (SHIPPED.includes(provider)) return [process.execPath, join(projectRoot(), SHIPPED_PROGRAM)];
  throw failedPrecondition(`the provider ${path} does not exist`, {
    help: `install it on each manager, or use one of ${SHIPPED.join(', ')}`,
  });
}

/** Runs the command in its own process group, which ends with it. */
function runGroup(
  command: readonly string[],
  request: ProviderRequest,
  signal: AbortSignal,
): Promise<ProgramResult> {
  const { provider, operation } = request;
  const limitS = TIMEOUT_S[operation];
  const inherited = Object.entries(process.env).filter(([name]) => INHERITED.test(name));
  return new Promise((resolve, reject) => {
    // timeout(1) ends the group if the daemon has died in the meantime.
    const child = spawn('timeout', ['--signal=KILL', String(limitS + 2), ...command, operation], {
      env: { ...Object.fromEntries(inherited), LC_ALL: 'C' },
      cwd: '/',
      detached: true,
    });
    const killGroup = () =>
      tryOr(() => child.pid !== undefined && process.kill(-child.pid, 'SIGKILL'), false);
    const release = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', cancel);
    };
    const stop = (why: string) => {
      release();
      if (child.exitCode === null && child.signalCode === null) killGroup();
      for (const stream of [child.stdin, child.stdout, child.stderr]) stream?.destroy();
      reject(failedPrecondition(`${provider} ${operation} ${why}`));
    };
    const cancel = () => stop('was cancelled');
    const timer = setTimeout(() => stop(`did not end within ${limitS} s`), limitS * 1_000);
    signal.addEventListener('abort', cancel);
    child.once('error', (error) => stop(`cannot start: ${error.message}`));
    const outputs = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8').on('data', (text: string) => {
        outputs[name] += text;
        if (outputs[name].length > MAX_OUTPUT_CHARACTERS) stop('printed more than 1 MB');
      });
    }
    child.stdin.on('error', () => undefined).end(`${JSON.stringify(request)}\n`);
    child.once('exit', killGroup);
    child.once('close', (code, endedBy) => {
      release();
      resolve({ code, signal: endedBy, ...outputs });
    });
  });
}

/** Hides each line of the credential, also as it appears in JSON and in URLs. */
function mask(text: string, credential: string): string {
  return credential
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .flatMap((line) => [line, JSON.stringify(line).slice(1, -1), tryOr(() => encodeURIComponent(line), line)])
    .sort((one, other) => other.length - one.length)
    .reduce((masked, secret) => masked.replaceAll(secret, '***'), text)
    .replace(/\p{Cc}/gu, ' ')
    .slice(0, MAX_REASON_CHARACTERS);
}

function readFailure(
  result: ProgramResult,
  { provider, operation, credential }: ProviderRequest,
): ProviderAnswer {
  const ending = result.signal === null ? `exit code ${result.code}` : `signal ${result.signal}`;
  const line = result.stderr.trim().split('\n').at(-1) || `${provider} ${operation} ended with ${ending}`;
  const waitMs = parseRecord(result.stdout)?.retryAfterMs;
  const failure = { kind: 'failed', reason: mask(line, credential) } as const;
  if (typeof waitMs !== 'number' || waitMs <= 0) return failure;
  return { ...failure, retryAfterMs: Math.min(Math.ceil(waitMs), MAX_RETRY_AFTER_MS) };
}

function readState(
  stdout: string,
  { provider, operation, credential, nodes }: ProviderRequest,
): ProviderAnswer {
  const what = `the output of ${provider} ${operation}`;
  const state = parseRecord(stdout);
  if (state === null || !Array.isArray(state.assigned)) {
    throw invalidArgument(`${what} must be a JSON object with the list "assigned"`);
  }
  const assigned = [...new Set(textsOrEmpty(state.assigned, `each of "assigned" in ${what}`))];
  const unusable = recordOrEmpty(state.unusable, `"unusable" in ${what}`);
  const unknown = [...assigned, ...Object.keys(unusable)].find((id) => !nodes.some((node) => node.id === id));
  if (unknown !== undefined) throw invalidArgument(`${what} has "${unknown}", which is not the ID of a node`);
  return {
    kind: 'state',
    assigned,
    foreign: textsOrEmpty(state.foreign, `"foreign" in ${what}`).map((name) => mask(name, credential)),
    unusable: Object.fromEntries(
      Object.entries(unusable).map(([id, why]) => [
        id,
        mask(asText(why, `each reason in ${what}`), credential),
      ]),
    ),
  };
}

/** An executable in `folder` replaces the shipped provider of the same name. */
export function createProviders(folder = '/etc/skep/address-providers'): RunProvider {
  return async (request, signal) => {
    try {
      const command = await findCommand(folder, request.provider);
      signal.throwIfAborted();
      const result = await runGroup(command, request, signal);
      return result.code === 0 ? readState(result.stdout, request) : readFailure(result, request);
    } catch (error) {
      return { kind: 'failed', reason: mask(describeError(error), request.credential) };
    }
  };
}
