import { execFile, spawn } from 'node:child_process';
import { accessSync, constants, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import type { PlaygroundState } from '../../playground/playground.ts';
import { makeFolder } from '../harness/folder.ts';

const run = promisify(execFile);

function isInstalled(program: string): boolean {
  return (process.env.PATH ?? '').split(delimiter).some((folder) => {
    try {
      accessSync(join(folder, program), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/** Returns the reason to skip tests with a real registry, or false. */
export function reasonToSkip(): string | false {
  const missing = ['docker-registry', 'skopeo', 'tar'].filter((program) => !isInstalled(program));
  return missing.length === 0 ? false : `${missing.join(' and ')} not installed`;
}

export const USERNAME = 'bob';
export const PASSWORD = 'open sesame';
/** The hash of PASSWORD in the format of docker-registry. */
export const HTPASSWD = `${USERNAME}:$2b$04$/NUmAGyOcs/7V8Sj085Adu1ItxY3H454u.lGT/.4l4eA9Y7SPrBZi\n`;

export interface TokenAuth {
  readonly realm: string;
  readonly issuer: string;
  readonly service: string;
  readonly certificatePath: string;
}

export interface TestRegistry {
  /** The address and port, by default on 127.0.0.1. */
  readonly host: string;
  close(): Promise<void>;
}

function configuration(folder: string, auth: 'none' | 'password' | TokenAuth, address: string): string {
  const lines = [
    'version: 0.1',
    'log: { level: info }',
    `storage: { filesystem: { rootdirectory: ${folder}/data }, delete: { enabled: true } }`,
    `http: { addr: "${address}:0" }`,
  ];
  if (auth === 'password') lines.push(`auth: { htpasswd: { realm: test, path: ${folder}/htpasswd } }`);
  else if (auth !== 'none') {
    const { realm, service, issuer, certificatePath } = auth;
    lines.push(
      `auth: { token: { realm: "${realm}", service: ${service}, issuer: ${issuer}, rootcertbundle: ${certificatePath} } }`,
    );
  }
  return `${lines.join('\n')}\n`;
}

/** Starts an empty docker-registry on a free port: on loopback, or on the client host of a playground. */
export async function startRegistry(
  auth: 'none' | 'password' | TokenAuth = 'none',
  playground?: PlaygroundState,
): Promise<TestRegistry> {
  const client = playground?.hosts.find(({ role }) => role === 'client');
  const address = client?.address ?? '127.0.0.1';
  const enter = client === undefined ? [] : ['nsenter', `--net=/proc/${client.pid}/ns/net`];
  const folder = makeFolder();
  writeFileSync(join(folder, 'htpasswd'), HTPASSWD);
  writeFileSync(join(folder, 'config.yml'), configuration(folder, auth, address));
  const child = spawn('env', [...enter, 'docker-registry', 'serve', join(folder, 'config.yml')], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { PATH: process.env.PATH, OTEL_TRACES_EXPORTER: 'none' },
  });
  const ended = new Promise((resolve) => child.on('exit', resolve));
  const output: string[] = [];
  const host = await new Promise<string>((resolve, reject) => {
    const lines = createInterface({ input: child.stderr });
    lines.on('line', (line) => {
      const port = /listening on [0-9.]+:([0-9]+)/.exec(line)?.[1];
      if (port !== undefined) resolve(`${address}:${port}`);
      else if (output.length < 20) output.push(line);
    });
    lines.on('close', () => reject(new Error(`docker-registry did not start: ${output.join('\n')}`)));
  });
  return {
    host,
    async close() {
      child.kill();
      await ended;
    },
  };
}

/** Runs skopeo and returns its output. */
export async function skopeo(...words: readonly string[]): Promise<string> {
  const { stdout } = await run('skopeo', ['--insecure-policy', ...words]);
  return stdout;
}
