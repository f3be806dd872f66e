import { mkdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { SkepError, systemCodeOf } from '../../lib/errors.ts';
import { isRecord, parseRecord } from '../../lib/text/json-fields.ts';
import { replaceFile } from '../../platform/files.ts';
import { type Environment, savedClustersPath } from './saved-clusters.ts';

/** What `skep cluster login` keeps about a manager. */
export interface SavedLogin {
  /** Absent after a logout. */
  readonly token?: string;
  /** Absent if a public authority has signed the manager's certificate. */
  readonly fingerprint?: string;
}

type SavedLogins = Readonly<Record<string, SavedLogin>>;

/** The tokens have a file of their own, because people share their list of clusters. */
function pathOf(environment: Environment): string {
  return join(dirname(savedClustersPath(environment)), 'logins.json');
}

function isLogin(value: unknown): boolean {
  return (
    isRecord(value) &&
    Object.values(value).every((field) => typeof field === 'string' && /^[!-~]+$/.test(field))
  );
}

async function readAll(environment: Environment): Promise<SavedLogins> {
  const path = pathOf(environment);
  const text = await readFile(path, 'utf8').catch((cause: unknown) =>
    ['ENOENT', 'ENOTDIR', 'EACCES'].includes(systemCodeOf(cause)) ? '{}' : '',
  );
  const logins = parseRecord(text.replace(/^\uFEFF/, ''));
  if (logins !== null && Object.values(logins).every(isLogin)) return logins as SavedLogins;
  throw new SkepError('FAILED_PRECONDITION', `cannot read the saved logins in ${path}`, {
    help: 'remove the file, and run skep cluster login again',
  });
}

export async function readLogin(environment: Environment, origin: string): Promise<SavedLogin> {
  return (await readAll(environment))[origin] ?? {};
}

/** Only the user can read the file. */
export async function saveLogin(environment: Environment, origin: string, login: SavedLogin): Promise<void> {
  const path = pathOf(environment);
  const { [origin]: _, ...others } = await readAll(environment);
  const logins = Object.keys(login).length === 0 ? others : { ...others, [origin]: login };
  try {
    await mkdir(dirname(path), { recursive: true });
    await replaceFile(path, `${JSON.stringify(logins, undefined, 2)}\n`, { mode: 0o600 });
  } catch (cause) {
    throw new SkepError('FAILED_PRECONDITION', `cannot write ${path}`, { cause });
  }
}
