import { SkepError } from '../../../../lib/errors.ts';
import type { IdMap, IdRange } from '../executor.ts';

/** The contents of the node's subuid(5), subgid(5), passwd(5) and group(5). */
export interface AccountFiles {
  readonly subuid: string;
  readonly subgid: string;
  readonly passwd: string;
  readonly group: string;
}

interface Account {
  readonly name: string;
  readonly id: string;
}

/** The user of `--userns-remap=default`. */
export const DEFAULT_REMAP_USER = 'skepmap';

function linesOf(text: string): readonly (readonly string[])[] {
  return text
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => line.trim().split(':'));
}

/** Finds an account in the text of `passwd` or `group`, whose lines begin with name, password and ID. */
function findAccount(text: string, nameOrId: string): Account | undefined {
  const found = linesOf(text).find(([name, , id]) => name === nameOrId || id === nameOrId);
  return found === undefined ? undefined : { name: found[0] ?? '', id: found[2] ?? '' };
}

function parseId(text: string | undefined): number {
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : Number.NaN;
}

/** Returns an owner's ID ranges in file order, mapped to consecutive container IDs. Ignores invalid lines. */
function rangesOf(text: string, owner: Account): readonly IdRange[] {
  const ranges: IdRange[] = [];
  let inside = 0;
  for (const [name, start, length] of linesOf(text)) {
    if (name !== owner.name && name !== owner.id) continue;
    const outside = parseId(start);
    const count = parseId(length);
    if (!(outside > 0 && count > 0)) continue;
    ranges.push({ inside, outside, count });
    inside += count;
  }
  return ranges;
}

function missingRange(file: string, name: string): SkepError {
  return new SkepError('FAILED_PRECONDITION', `--userns-remap: no ID range for ${name} in ${file}`, {
    help: `add a line to it, for example ${name}:100000:65536`,
  });
}

/**
 * Returns the ID map for `--userns-remap=USER[:GROUP]` or `default`. A container's root is the first ID of the first
 * range, and the ranges follow each other, as in Docker. Throws FAILED_PRECONDITION if an account or range is missing.
 */
export function remapOf(option: string, files: AccountFiles): IdMap {
  const [user = '', group = user] = (option === 'default' ? DEFAULT_REMAP_USER : option).split(':');
  const owner = findAccount(files.passwd, user);
  if (owner === undefined) {
    const help = `create a user without login: useradd --system --no-create-home --shell /usr/sbin/nologin ${user}`;
    throw new SkepError('FAILED_PRECONDITION', `--userns-remap: no user ${user} on this node`, { help });
  }
  // A group with the user's name need not exist, because /etc/subgid is then searched for the user.
  const groupAccount = findAccount(files.group, group);
  if (groupAccount === undefined && group !== user) {
    throw new SkepError('FAILED_PRECONDITION', `--userns-remap: no group ${group} on this node`);
  }
  const users = rangesOf(files.subuid, owner);
  const groups = rangesOf(files.subgid, group === user ? owner : (groupAccount ?? owner));
  if (users.length === 0) throw missingRange('/etc/subuid', owner.name);
  if (groups.length === 0) throw missingRange('/etc/subgid', group === user ? owner.name : group);
  return { users, groups };
}

/** Returns root's ID ranges, if any. Containers that request a user namespace use them without `--userns-remap`. */
export function rootIdMap(files: AccountFiles): IdMap | undefined {
  const root: Account = { name: 'root', id: '0' };
  const users = rangesOf(files.subuid, root);
  const groups = rangesOf(files.subgid, root);
  return users.length === 0 || groups.length === 0 ? undefined : { users, groups };
}
