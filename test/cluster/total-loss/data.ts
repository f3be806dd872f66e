import { createDatabase, provideImage } from '../database/database.ts';
import type { Row } from '../database/verdict.ts';
import { eventually } from '../test-cluster.ts';
import type { Scene } from './scene.ts';

/** A text in the volume, which the storage must not show. */
export const ROW_MARKER = 'marker-of-a-row';
const MEGABYTES_PER_STATEMENT = 50;

/** A service that writes rows to a volume with the same name, next to data that cannot be compressed. */
export interface Data {
  readonly name: string;
  acknowledged(): Promise<readonly Row[]>;
  /** Resolves when the volume no longer changes. */
  stopWriting(): Promise<void>;
  /** Waits until the service answers on this host. */
  rows(host: string): Promise<ReadonlySet<Row>>;
  /** Reads all the other data. */
  checksum(host: string): Promise<string>;
}

export interface DataPlace {
  /** The host of the volume, and one that stays available. */
  readonly source: string;
  readonly bystander: string;
  readonly megabytes: number;
}

export type CreateData = (scene: Scene, place: DataPlace) => Promise<Data>;

export const createPostgresql: CreateData = async ({ cluster }, place) => {
  await provideImage(cluster);
  const database = await createDatabase(cluster, place, 1, []);
  const { execute, name } = database;
  // Otherwise, the log would double the size of the volume.
  await execute("alter system set max_wal_size = '64MB'");
  await execute('select pg_reload_conf()');
  await execute(`create table filler as select '${ROW_MARKER}'::bytea as content`);
  const pieces = 'select sha512(int4send(i) || int4send(j)) as piece from generate_series(1, 15) j';
  const kilobyte = `select string_agg(piece, '') from (${pieces}) pieces`;
  for (let done = 0; done < place.megabytes; done += MEGABYTES_PER_STATEMENT) {
    const last = Math.min(done + MEGABYTES_PER_STATEMENT, place.megabytes);
    const numbers = `generate_series(${done * 1_000 + 1}, ${last * 1_000})`;
    await execute(`insert into filler select (${kilobyte}) from ${numbers} i`);
    await execute('checkpoint');
  }
  await execute('vacuum analyze');
  await database.awaitWrites();
  return {
    name,
    acknowledged: async () => [...database.acknowledged],
    async stopWriting() {
      await database.stopWriters();
      const writers = "from pg_stat_activity where query like 'insert into written%'";
      await eventually('the writers have left', async () =>
        [...(await execute(`select pg_terminate_backend(pid) ${writers}`))].join(),
      );
      await execute('vacuum analyze');
      await execute('checkpoint');
    },
    rows: database.rows,
    checksum: async (host) =>
      [...(await execute("select count(*), sum(hashtext(encode(content, 'hex'))) from filler", host))].join(),
  };
};

/** Needs no image but hello-web. A row counts as acknowledged once it is in the file. */
export const createLogWriter: CreateData = async ({ run }, { source, bystander, megabytes }) => {
  const name = 'journal';
  const fill = `[ -e filler ] || head -c ${megabytes * 1_000_000} /dev/urandom > filler`;
  const write = `while :; do [ -e rest ] || echo ${ROW_MARKER}-$$-$((++i)) >> rows; sleep 0.05; done`;
  await run(bystander, `skep volume create ${name} --node ${source}`);
  await run(
    bystander,
    `skep service create --quiet --name ${name} --mount source=${name},target=/data --workdir /data ` +
      `--stop-grace-period 0s hello-web:1 sh -c '${fill}; ${write}'`,
  );
  const inTask = async (host: string, command: string): Promise<string> => {
    let output = '';
    await eventually(`${name} answers`, async () => {
      output = await run(host, `skep exec ${name}.1 ${command}`);
      return '';
    });
    return output;
  };
  const rows = async (host: string) => (await inTask(host, 'cat rows')).split('\n').slice(0, -1);
  await rows(bystander);
  return {
    name,
    acknowledged: () => rows(bystander),
    stopWriting: async () => void (await inTask(bystander, 'touch rest')),
    rows: async (host) => new Set(await rows(host)),
    checksum: (host) => inTask(host, 'busybox sha256sum filler'),
  };
};
