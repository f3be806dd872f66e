/** The measured resources, in the order of the table. */
export const RESOURCES = [
  'daemon memory',
  'keeper memory',
  'daemon descriptors',
  'keeper descriptors',
  'nft elements',
  'mounts',
  'control groups',
  'links',
  'files',
  'data',
] as const;
export type Resource = (typeof RESOURCES)[number];

/** The resources of one host. Memory and data are in KB. */
export type HostAccount = Readonly<Record<Resource, number>>;

/** The resources of each host by name. */
export type Accounts = ReadonlyMap<string, HostAccount>;

interface Allowance {
  /** Tasks move between hosts with their resources, so only the total of all hosts is constant. */
  readonly of: 'each host' | 'all hosts';
  /** The relative and absolute growth that does not indicate a leak. */
  readonly share: number;
  readonly slack: number;
}

const EXACT: Allowance = { of: 'all hosts', share: 0, slack: 0 };
const ALLOWANCES: Readonly<Record<Resource, Allowance>> = {
  // The heap of a daemon grows until a garbage collection is worthwhile.
  'daemon memory': { of: 'each host', share: 0.25, slack: 16 * 1024 },
  // The C library frees the memory of the five keepers in steps.
  'keeper memory': { of: 'all hosts', share: 0.1, slack: 5 * 1024 },
  // The leader has connections to all nodes and managers.
  'daemon descriptors': { of: 'each host', share: 0, slack: 32 },
  'keeper descriptors': EXACT,
  'nft elements': EXACT,
  mounts: EXACT,
  'control groups': EXACT,
  links: EXACT,
  // Segments of the logs of managers and containers.
  files: { of: 'all hosts', share: 0.05, slack: 50 },
  // A manager keeps 16 MiB of its log before the last snapshot, and all later entries.
  data: { of: 'all hosts', share: 0.1, slack: 80 * 1024 },
};

/** Returns the total of all hosts. */
export function total(accounts: Accounts, resource: Resource): number {
  return [...accounts.values()].reduce((sum, account) => sum + account[resource], 0);
}

/** Returns the resources that grew between two measurements of a cluster with the same services. */
export function growth(first: Accounts, last: Accounts): readonly string[] {
  return RESOURCES.flatMap((resource) => {
    const { of, share, slack } = ALLOWANCES[resource];
    const grown = (where: string, before: number, after: number) =>
      after > before * (1 + share) + slack ? [`${resource} of ${where} grew from ${before} to ${after}`] : [];
    if (of === 'all hosts') return grown(of, total(first, resource), total(last, resource));
    return [...last].flatMap(([host, account]) =>
      grown(host, first.get(host)?.[resource] ?? 0, account[resource]),
    );
  });
}

/** Formats two measurements as a table with a line for each resource. */
export function growthTable(first: Accounts, last: Accounts): string {
  const hosts = [...last.keys()];
  const row = (name: string, cells: readonly string[]) =>
    name.padEnd(20) + cells.map((cell) => cell.padStart(18)).join('');
  return [
    row('', [...hosts, 'all hosts']),
    ...RESOURCES.map((resource) => {
      const cells = hosts.map((host) => `${first.get(host)?.[resource]} → ${last.get(host)?.[resource]}`);
      return row(resource, [...cells, `${total(first, resource)} → ${total(last, resource)}`]);
    }),
  ].join('\n');
}
