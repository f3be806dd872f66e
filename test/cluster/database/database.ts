import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { execInHost, spawnInHost } from '../../../playground/playground.ts';
import { prepareExamples } from '../example-images.ts';
import { eventually, requireSkep, type TestCluster } from '../test-cluster.ts';
import { DATA_FOLDER } from './processes.ts';
import type { Row } from './verdict.ts';

export const IMAGE = 'localhost/postgresql:15';
const PASSWORD = 'secret';
const FIRST_PORT = 5500;
/** A container that reads a copy has the port of its database plus this. */
const COPY_PORT_OFFSET = 1000;
const QUERY_TIMEOUT_MS = 30_000;
const MIN_NEW_ROWS = 5;

const CREATE_TABLE = `create table if not exists written (
  id text primary key default (extract(epoch from clock_timestamp()) * 1000)::bigint || '-' || gen_random_uuid())`;

/** Prints the ID of each row after its commit. Connects again after an error, for as long as the file `$1` exists. */
const WRITER = String.raw`
while [ -e "$1" ]; do
  printf '%s\n' "insert into written default values returning id \watch $3" | psql -XqAt "$2" 2>/dev/null
  sleep 1
done`;

/** The hosts of a round. Commands and clients use the bystander, which no fault hits. */
export type Roles = Readonly<Record<'source' | 'target' | 'leader' | 'bystander', string>>;

/** A service with PostgreSQL, whose volume has the same name. */
export interface Database {
  readonly name: string;
  /** All rows that a server has acknowledged, in the order of arrival. */
  readonly acknowledged: readonly Row[];
  /** Waits until the service has acknowledged some more rows to the client outside the cluster. */
  awaitWrites(): Promise<void>;
  /** Returns the rows that the service has. `host` replaces the bystander. */
  rows(host?: string): Promise<ReadonlySet<Row>>;
  /** Returns the lines of the result. */
  execute(statement: string, host?: string): Promise<ReadonlySet<string>>;
  /** Starts another writer outside the cluster, which calls this host. */
  addWriter(host: string): Promise<void>;
  stopWriters(): Promise<void>;
  /** Starts a server on another volume, and returns its rows. */
  rowsOfCopy(host: string, volume: string): Promise<ReadonlySet<Row>>;
  remove(): Promise<void>;
}

/** Builds the image of the example, and loads it on every node. */
export async function provideImage(cluster: TestCluster): Promise<void> {
  const examples = await prepareExamples(cluster);
  await examples.fetchOne('postgresql');
  await examples.buildUnpacker();
  await examples.build('postgresql', IMAGE);
  const archive = join(cluster.folder, 'postgresql.tar');
  await requireSkep(cluster, 'h1', 'image', 'save', '--output', archive, IMAGE);
  const load = (host: string) => requireSkep(cluster, host, 'image', 'load', '--input', archive);
  await Promise.all(cluster.hosts.slice(1).map(load));
}

/** Returns the settings of a connection that ends within seconds if the other side vanishes. */
export function connectionTo({ state }: TestCluster, host: string, port: number): string {
  const address = state.hosts.find((one) => one.host === host)?.address;
  if (address === undefined) throw new Error(`no test host is called ${host}`);
  const limits = 'connect_timeout=5 tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=1';
  return `host=${address} port=${port} user=postgres password=${PASSWORD} sslmode=disable ${limits}`;
}

/** Repeats a statement until a server answers it. */
export async function query(
  cluster: TestCluster,
  connection: string,
  statement: string,
): Promise<ReadonlySet<Row>> {
  let lines: readonly string[] = [];
  await eventually(`the server answers "${statement.slice(0, 30)}"`, async () => {
    const argv = ['psql', '-XqAt', '-c', statement, connection];
    const answer = await execInHost(cluster.name, CLIENT_HOST, argv, { timeoutMs: QUERY_TIMEOUT_MS });
    lines = answer.stdout.split('\n').filter(Boolean);
    return answer.exitCode === 0 ? '' : answer.stderr.trim() || 'no answer';
  });
  return new Set(lines);
}

/** Starts a writer, which ends with its host at the latest. */
async function startWriter(
  cluster: TestCluster,
  host: string,
  words: readonly [flagFile: string, connection: string, pauseSeconds: string],
  onRow: (row: Row) => void,
): Promise<void> {
  const { stdout } = await spawnInHost(cluster.name, host, ['sh', '-c', WRITER, 'writer', ...words]);
  if (stdout === null) throw new Error('the writer has no output');
  createInterface({ input: stdout }).on('line', (line) => {
    if (line !== '') onRow(line);
  });
}

/**
 * Creates a database on the source, with two writers. One is outside the cluster. The other is on the source, so it
 * still reaches a server that is cut off.
 */
export async function createDatabase(
  cluster: TestCluster,
  {
    source,
    bystander,
    pauseSeconds = 0.1,
  }: Pick<Roles, 'source' | 'bystander'> & { readonly pauseSeconds?: number },
  number: number,
  flags: readonly string[],
): Promise<Database> {
  const name = `db${String(number).padStart(3, '0')}`;
  const port = FIRST_PORT + number;
  await requireSkep(cluster, bystander, 'volume', 'create', name, '--node', source);
  await requireSkep(
    cluster,
    bystander,
    ...['service', 'create', '--detach', '--no-resolve-image', '--name', name, '--publish', `${port}:5432`],
    ...['--env', `POSTGRES_PASSWORD=${PASSWORD}`, '--mount', `source=${name},target=${DATA_FOLDER}`],
    ...['--stop-grace-period', '3m', ...flags, IMAGE],
  );
  const connection = connectionTo(cluster, bystander, port);
  await query(cluster, connection, CREATE_TABLE);
  const flagFile = join(cluster.folder, `${name}.writing`);
  await writeFile(flagFile, '');
  const acknowledged: Row[] = [];
  let outsideCount = 0;
  const write = (from: string, to: string) =>
    startWriter(cluster, from, [flagFile, connectionTo(cluster, to, port), String(pauseSeconds)], (row) => {
      acknowledged.push(row);
      if (from === CLIENT_HOST && to === bystander) outsideCount++;
    });
  await write(CLIENT_HOST, bystander);
  await write(source, source);
  const execute = (statement: string, host = bystander) =>
    query(cluster, connectionTo(cluster, host, port), statement);
  return {
    name,
    acknowledged,
    async awaitWrites() {
      const wanted = outsideCount + MIN_NEW_ROWS;
      await eventually(`${name} accepts rows`, async () => (outsideCount >= wanted ? '' : 'it does not'));
    },
    rows: (host) => execute('select id from written', host),
    execute,
    addWriter: (host) => write(CLIENT_HOST, host),
    stopWriters: () => rm(flagFile),
    async rowsOfCopy(host, volume) {
      const [container, copyPort] = [`${name}-copy`, port + COPY_PORT_OFFSET];
      const options = [
        '--name',
        container,
        '--publish',
        `${copyPort}:5432`,
        '-v',
        `${volume}:${DATA_FOLDER}`,
      ];
      await requireSkep(cluster, host, 'run', '--detach', '--no-healthcheck', ...options, IMAGE);
      try {
        return await query(cluster, connectionTo(cluster, host, copyPort), 'select id from written');
      } finally {
        await requireSkep(cluster, host, 'rm', '--force', container);
      }
    },
    async remove() {
      await rm(flagFile);
      await requireSkep(cluster, bystander, 'service', 'rm', name);
    },
  };
}
