// The flags and columns for rights, which users, tokens, grants and contexts share.

import { describeRight, ROLES } from '../../../lib/access/rights.ts';
import type { Right } from '../../../lib/domain/objects.ts';
import { DAY_MS, formatAge, formatAgo } from '../../../lib/text/units.ts';
import { booleanFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import type { Column } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { addListOption } from '../options.ts';

export function addPlaceOptions(command: SkepCommand): SkepCommand {
  addListOption(command, '--stack <name>', 'Only for this stack (default the whole swarm)');
  addListOption(command, '--service <name>', 'Only for this service');
  return command;
}

export function addTerminalOption(command: SkepCommand): SkepCommand {
  command.option('--terminal', 'Also allow exec and cp, as for operators');
  return command;
}

export function addRightOptions(command: SkepCommand, withoutRole: string): SkepCommand {
  command.option('--role <role>', `${ROLES.join(', ')} (${withoutRole})`);
  return addTerminalOption(addPlaceOptions(command));
}

/** Returns a right for each stack and service in the flags, or else one for the swarm. */
export function rightsFor(text: string, flags: Flags): readonly Right[] {
  const role = ROLES.find((known) => known === text.toLowerCase());
  if (role === undefined) throw new UsageError(`unknown role "${text}"`, `use one of ${ROLES.join(', ')}`);
  const base = { role, ...(booleanFlag(flags, 'terminal') === true ? { terminal: true } : {}) };
  const rights = [
    ...listFlag(flags, 'stack').map((stack) => ({ ...base, stack })),
    ...listFlag(flags, 'service').map((service) => ({ ...base, service })),
  ];
  return rights.length === 0 ? [base] : rights;
}

/** Returns the rights of the flags of {@link addRightOptions}; none without `--role`. */
export function rightsOfFlags(flags: Flags): readonly Right[] {
  const role = textFlag(flags, 'role');
  if (role !== undefined) return rightsFor(role, flags);
  const stray = ['stack', 'service'].find((key) => listFlag(flags, key).length > 0);
  if (stray === undefined && booleanFlag(flags, 'terminal') !== true) return [];
  throw new UsageError(`--${stray ?? 'terminal'} needs --role`, 'for example --role deployer');
}

export function describeRights(rights: readonly Right[]): string {
  return rights.map(describeRight).join(', ') || 'none';
}

export function rightsColumn<Row>(rightsOf: (row: Row) => readonly Right[]): Column<Row> {
  return { title: 'RIGHTS', field: 'Rights', cell: (row) => describeRights(rightsOf(row)) };
}

export function describeExpiry(expiresAtMs: number | undefined, nowMs: number): string {
  if (expiresAtMs === undefined) return 'never';
  if (expiresAtMs <= nowMs) return formatAgo(expiresAtMs, nowMs);
  // Ages are rounded down, which would turn three months into two within a second.
  const days = Math.round((expiresAtMs - nowMs) / DAY_MS);
  return `in ${formatAge(days > 2 ? days * DAY_MS : expiresAtMs - nowMs).toLowerCase()}`;
}
