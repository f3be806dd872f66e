// How the accounts share the 1,000 connections of the dashboard's port.

import { isLimited } from '../../../lib/access/rights.ts';
import { parseAddress6 } from '../../../lib/network/ip-address.ts';
import type { Caller } from '../../../proto/messages.ts';

/** What viewers and deployers can hold together. The rest is for operators, admins and logins. */
const SHARED_CONNECTIONS = { calls: 600, pages: 180 } as const;

/** `open` has the caller of each connection. */
export function countOwn(open: readonly Caller[], { kind, name }: Caller): number {
  return open.filter((other) => other.kind === kind && other.name === name).length;
}

/** A viewer or deployer gets at most half of what the others have left, so the next one finds room too. */
export function hasRoom(
  use: keyof typeof SHARED_CONNECTIONS,
  open: readonly Caller[],
  caller: Caller,
): boolean {
  return (
    !isLimited(caller) || countOwn(open, caller) < SHARED_CONNECTIONS[use] - open.filter(isLimited).length
  );
}

/** One client has a whole /64 of IPv6. */
export function sourceOf(address: string): string {
  const address6 = address.includes('.') ? undefined : parseAddress6(address);
  return address6 === undefined ? address : String(address6 >> 64n);
}

/** Returns the oldest connection of the source that has the most. `open` is sorted by age, oldest first. */
export function connectionToEnd<Connection extends { readonly source: string }>(
  open: readonly Connection[],
): Connection | undefined {
  const counts = new Map<string, number>();
  for (const { source } of open) counts.set(source, (counts.get(source) ?? 0) + 1);
  const most = Math.max(...counts.values());
  return open.find(({ source }) => counts.get(source) === most);
}
