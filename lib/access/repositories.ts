// Repositories whose commits have only the rights of a deployer of their stack.

import type { RepositorySpec } from '../domain/objects.ts';

/** A role from a later version counts as a limit. */
export function isLimitedRepository({ role }: Pick<RepositorySpec, 'role'>): boolean {
  return role !== undefined && role !== 'admin';
}

/** These forms leave no room for git and this code to disagree about the host. */
const SERVER_URLS = [
  /^(?:https?|ssh|git):\/\/(?:\w[\w.-]*@)?(?:(\w[\w.-]*)|\[([0-9a-f:]+)\])(?::\d+)?\/[\w.~+@/-]*$/,
  /^\w[\w.-]*@(\w[\w.-]*):[\w.~+@/-]+$/,
];

/** Returns the host of the server in a plain address; undefined for any other address, such as a local path. */
export function serverOfRepository(url: string): string | undefined {
  const [, name, address] = SERVER_URLS.map((pattern) => pattern.exec(url)).find((found) => found) ?? [];
  return name ?? address;
}
