import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { readHierarchies } from '../../playground/cgroup.ts';
import { requireCommand } from '../../playground/command.ts';
import { CGROUP_ROOT, DATA_ROOT, linkNames, RUN_ROOT } from '../../playground/core/names.ts';

/** The properties that identify a playground. */
export interface PlaygroundMarks {
  readonly name: string;
  /** The third number of its subnet 172.30.x.0/24. */
  readonly subnet: number;
}

/** Returns the lines that contain one of the marks. */
function linesWith(text: string, marks: readonly string[]): readonly string[] {
  return text
    .split('\n')
    .filter((line) => marks.some((mark) => line.includes(mark)))
    .map((line) => line.trim());
}

/** Marks the end of each command's output, and precedes its name. */
const END_MARK = '== ';

async function groups({ name }: PlaygroundMarks): Promise<readonly string[]> {
  const paths = (await readHierarchies()).map(({ mountPoint }) => join(mountPoint, CGROUP_ROOT, name));
  const found = paths.map(
    async (path): Promise<readonly string[]> =>
      stat(path).then(
        () => [`control group ${path}`],
        () => [],
      ),
  );
  return (await Promise.all(found)).flat();
}

async function folders({ name }: PlaygroundMarks): Promise<readonly string[]> {
  const found = [RUN_ROOT, DATA_ROOT].map(async (root) =>
    (await readdir(root).catch((): string[] => [])).includes(name) ? [`folder ${join(root, name)}`] : [],
  );
  return (await Promise.all(found)).flat();
}

/** Returns the result of `read`, or an empty string if the process has ended. */
function readProcess(read: () => string): string {
  try {
    return read();
  } catch {
    return '';
  }
}

/**
 * Finds processes by cgroup, command line and mounts in all namespaces. Synchronous, because promises would take longer
 * than reading hundreds of small files.
 */
function processes({ name }: PlaygroundMarks): readonly string[] {
  const namespaces = new Set<string>();
  const findOf = (pid: string): readonly string[] => {
    const read = (file: string) => readProcess(() => readFileSync(`/proc/${pid}/${file}`, 'utf8'));
    const words = read('cmdline').replaceAll('\0', ' ').trim();
    if (read('cgroup').includes(`/${CGROUP_ROOT}/${name}`)) {
      // A zombie process holds no resources.
      return /^State:\s+[ZX]/m.test(read('status')) ? [] : [`process ${pid} in its groups: ${words}`];
    }
    const isNamed = [RUN_ROOT, DATA_ROOT].some((root) => words.includes(`${root}/${name}/`));
    if (isNamed) return [`process ${pid} that names its folders: ${words}`];
    const namespace = readProcess(() => readlinkSync(`/proc/${pid}/ns/mnt`));
    if (namespace === '' || namespaces.has(namespace)) return [];
    const mounts = read('mountinfo');
    // An empty result means that the process has ended.
    if (mounts !== '') namespaces.add(namespace);
    return linesWith(mounts, [`/${name}/`]).map((line) => `mount seen by process ${pid}: ${line}`);
  };
  return readdirSync('/proc')
    .filter((entry) => /^\d+$/.test(entry))
    .flatMap(findOf);
}

async function network({ name, subnet }: PlaygroundMarks): Promise<readonly string[]> {
  const { switchName } = linkNames(name);
  const marks = [switchName, `172.30.${subnet}.`];
  // Another playground can take the subnet as soon as it is free.
  const isOfAnother = (line: string) => /\bspg[0-9a-f]{8}u\b/.test(line) && !line.includes(switchName);
  const looks = {
    'network namespace': 'ip netns list',
    link: 'ip -o link show',
    address: 'ip -o addr show',
    route: 'ip route show table all',
    'routing rule': 'ip rule show',
    neighbour: 'ip neigh show nud all',
    'nftables rule': 'nft list ruleset',
  };
  const commands = Object.entries(looks).map(([what, command]) => `${command}; echo '${END_MARK}${what}'`);
  const output = await requireCommand(['sh', '-ec', commands.join('\n')]);
  const found: string[] = [];
  let lines: string[] = [];
  for (const line of output.split('\n')) {
    if (line.startsWith(END_MARK)) {
      const what = line.slice(END_MARK.length);
      found.push(...linesWith(lines.join('\n'), marks).map((each) => `${what}: ${each}`));
      lines = [];
    } else if (!isOfAnother(line)) lines.push(line);
  }
  return found;
}

/** Returns nftables tables and links of Skep outside of playgrounds, which only a misplaced daemon would create. */
export async function machineTraces(): Promise<readonly string[]> {
  const tables = linesWith(await requireCommand(['nft', 'list', 'tables']), ['skep']);
  const links = await requireCommand(['ip', '-o', 'link', 'show']);
  return [
    ...tables,
    ...[...links.matchAll(/^\d+: (skep0|skt\w+)/gm)].map(([, link]) => `link ${link}`),
  ].sort();
}

/** Returns all traces of a playground on the machine. */
export async function findLeftovers(marks: PlaygroundMarks): Promise<readonly string[]> {
  const found = await Promise.all([groups, folders, processes, network].map((look) => look(marks)));
  return found.flat();
}
