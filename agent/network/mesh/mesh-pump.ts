import { type SendNetlink, sendAll } from '../kernel-port.ts';
import { MESH_FAMILIES, type MeshFamily } from './core/mesh-family.ts';
import { readListing, replacementPlan } from './core/mesh-listing.ts';
import { counterName, type FamilyPlan, type MeshPlan, serviceOfCounter } from './core/mesh-plan.ts';
import {
  differenceSize,
  type ElementDifference,
  elementDifference,
  haveSameRules,
  MESH_TABLE,
  renderDifference,
  renderRemoval,
  renderTable,
} from './core/mesh-ruleset.ts';
import { encodeDifferences } from './core/nft-codec.ts';
import { dumpCounters, parseCounters, readCounter } from './counter-codec.ts';
import { hasMeshTable } from './mesh-table.ts';
import type { RunNft } from './nft-command.ts';

export interface MeshPort {
  readonly send: SendNetlink;
  readonly runNft: RunNft;
  /** False when the kernel has no IPv6, and so only one table. */
  readonly hasIpv6: () => Promise<boolean>;
}

/** A change in one transaction: netlink for a few elements, an nft script for everything else. */
export type MeshChange =
  | { readonly kind: 'none' }
  | { readonly kind: 'batch'; readonly differences: Readonly<Record<MeshFamily, ElementDifference>> }
  | { readonly kind: 'script'; readonly script: string };

const NO_DIFFERENCE: ElementDifference = { gone: [], added: [] };

export function meshChange(before: MeshPlan, after: MeshPlan, families: readonly MeshFamily[]): MeshChange {
  const rebuilt = families.filter((family) => !haveSameRules(before[family], after[family]));
  const difference = (family: MeshFamily) =>
    families.includes(family) && !rebuilt.includes(family)
      ? elementDifference(before[family].elements, after[family].elements)
      : NO_DIFFERENCE;
  return changeOf(
    { ip: difference('ip'), ip6: difference('ip6') },
    rebuilt.map((family) => after[family]),
  );
}

export function changeSize(change: MeshChange): number {
  switch (change.kind) {
    case 'none':
      return 0;
    case 'batch':
      return MESH_FAMILIES.reduce((sum, family) => sum + differenceSize(change.differences[family]), 0);
    case 'script':
      return change.script.split('\n').length - 1;
  }
}

/** Applies a change in one transaction. On failure, rejects with INTERNAL and changes nothing. */
export async function applyMeshChange({ send, runNft }: MeshPort, change: MeshChange): Promise<void> {
  if (change.kind === 'none') return;
  if (change.kind === 'script') {
    await runNft(['-f', '-'], change.script);
    return;
  }
  const message = encodeDifferences(change.differences);
  if (message !== null) await sendAll(send, [message]);
  else await runNft(['-f', '-'], renderDifferences(change.differences));
}

/** Returns the change that repairs the tables in the kernel. A table whose rules differ from the plan is replaced. */
export async function compareMesh(port: MeshPort, plan: MeshPlan): Promise<MeshChange> {
  const families = await meshFamilies(port);
  const differences = { ip: NO_DIFFERENCE, ip6: NO_DIFFERENCE };
  const rebuilt: FamilyPlan[] = [];
  for (const family of families) {
    const found = await tableDifference(port, plan[family]);
    if ('elements' in found) rebuilt.push(found);
    else differences[family] = found;
  }
  return changeOf(differences, rebuilt);
}

/** Returns the number of connections by service ID, counted since the service or the table appeared on this node. */
export async function readServiceConnections(
  port: Pick<MeshPort, 'send' | 'hasIpv6'>,
  serviceIds?: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  const families = await meshFamilies(port);
  const requests = serviceIds?.flatMap((id) =>
    families.map((family) => readCounter(family, counterName(id))),
  );
  const answers = await sendAll(port.send, requests ?? families.map(dumpCounters));
  const connections = new Map<string, number>();
  for (const { messages } of answers) {
    for (const [name, count] of parseCounters(messages)) {
      const serviceId = serviceOfCounter(name);
      if (serviceId !== null) connections.set(serviceId, (connections.get(serviceId) ?? 0) + count);
    }
  }
  return connections;
}

/** Returns the families for which the kernel can have tables. */
export async function meshFamilies({ hasIpv6 }: Pick<MeshPort, 'hasIpv6'>): Promise<readonly MeshFamily[]> {
  return (await hasIpv6()) ? MESH_FAMILIES : ['ip'];
}

/** Removes the tables, whether or not they exist. */
export async function removeMesh(port: MeshPort): Promise<void> {
  const families = await meshFamilies(port);
  await port.runNft(['-f', '-'], families.map(renderRemoval).join(''));
}

function changeOf(
  differences: Readonly<Record<MeshFamily, ElementDifference>>,
  rebuilt: readonly FamilyPlan[],
): MeshChange {
  if (rebuilt.length > 0) {
    const tables = rebuilt.map(renderTable);
    return { kind: 'script', script: tables.join('') + renderDifferences(differences) };
  }
  const size = differenceSize(differences.ip) + differenceSize(differences.ip6);
  return size === 0 ? { kind: 'none' } : { kind: 'batch', differences };
}

function renderDifferences(differences: Readonly<Record<MeshFamily, ElementDifference>>): string {
  return MESH_FAMILIES.map((family) => renderDifference(family, differences[family])).join('');
}

/** Returns the elements to change, or the plan for a new table when the table is missing or has other rules. */
async function tableDifference(
  { send, runNft }: MeshPort,
  plan: FamilyPlan,
): Promise<ElementDifference | FamilyPlan> {
  const { family } = plan;
  if (!(await hasMeshTable(send, family))) return plan;
  const listing = await runNft(['-j', '--numeric-protocol', 'list', 'table', family, MESH_TABLE], '');
  const listed = readListing(listing, plan);
  return listed === null ? replacementPlan(listing, plan) : elementDifference(listed, plan.elements);
}
