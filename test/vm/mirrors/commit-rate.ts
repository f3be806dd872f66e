// Compares the commits a second of PostgreSQL on three kinds of storage of one guest.

import assert from 'node:assert/strict';
import { connectionTo, IMAGE, query } from '../../cluster/database/database.ts';
import { DATA_FOLDER } from '../../cluster/database/processes.ts';
import type { Guest } from './guest.ts';
import { SKEP, type Swarm } from './swarm.ts';

const ROUNDS = 25;
const SECONDS = 2;
const FIRST_PORT = 7000;

const COUNT_COMMITS = `do $$ declare stop timestamptz := clock_timestamp() + '${SECONDS} s'; begin
  truncate counted;
  while clock_timestamp() < stop loop insert into counted values (1); commit; end loop;
end $$`;

/** DRBD with its defaults and protocol C, on loop files with direct I/O. */
async function mirrorByHand(primary: Guest, secondary: Guest): Promise<void> {
  for (const [guest, peer] of [
    [primary, secondary],
    [secondary, primary],
  ] as const) {
    await guest.sh(`fallocate -l 256m /data.img; fallocate -l 2m /meta.img
      data=$(losetup -f --show --direct-io=on /data.img); meta=$(losetup -f --show --direct-io=on /meta.img)
      drbdmeta --force 99 v08 $meta flex-external create-md
      drbdsetup new-resource hand; drbdsetup new-minor hand 99 0; drbdsetup attach 99 $data $meta flexible
      drbdsetup connect hand ${guest.address}:7999 ${peer.address}:7999 --protocol=C`);
  }
  await primary.sh(`until grep -q '99: cs:Connected' /proc/drbd; do sleep 1; done
    drbdsetup new-current-uuid 99 --clear-bitmap; drbdsetup primary 99
    mkfs.ext4 -q -b 4096 -E nodiscard,lazy_itable_init=0 /dev/drbd99; mkdir /hand; mount /dev/drbd99 /hand`);
}

/** `ordinary` is a volume of `g1` with a database that is not running. */
export async function compareCommitRates(swarm: Swarm, ordinary: string): Promise<void> {
  const { cluster } = swarm;
  await swarm.skep('volume create measured --copies 2 --size 256m --node g1');
  const { primary, secondary } = await swarm.pairOf('measured');
  await mirrorByHand(primary, secondary);
  await primary.sh(
    `cd /var/lib/skep/volumes; cp -a ${ordinary}/data /hand/; cp -a ${ordinary}/data/. measured/data/; sync`,
  );
  const servers = [ordinary, '/hand/data', 'measured'].map((source, place) => ({
    source,
    port: FIRST_PORT + place,
    counts: [] as number[],
  }));
  const ask = (port: number, statement: string) =>
    query(cluster, connectionTo(cluster, primary.name, port), statement);
  for (const { source, port } of servers) {
    await primary.sh(
      `${SKEP} run -d --no-healthcheck --name c${port} -p ${port}:5432 -v ${source}:${DATA_FOLDER} ${IMAGE}`,
    );
    await ask(port, 'create table counted (one int) with (autovacuum_enabled = off)');
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const { port, counts } of round % 2 === 0 ? servers : servers.toReversed()) {
      await ask(port, COUNT_COMMITS);
      counts.push(Number([...(await ask(port, 'select count(*) from counted'))][0]));
    }
  }
  const [plain = 0, byHand = 0, ofSkep = 0] = servers.map(
    ({ counts }) => (counts.sort((left, right) => left - right)[(ROUNDS - 1) / 2] ?? 0) / SECONDS,
  );
  console.log(
    `commits a second: ordinary ${plain.toFixed()}, DRBD by hand ${byHand.toFixed()}, replicated ${ofSkep.toFixed()}; ratio ${(ofSkep / byHand).toFixed(2)}`,
  );
  await assert.rejects(swarm.skep('volume rm measured'), /in use/);
  await primary.sh(`${SKEP} rm -f ${servers.map(({ port }) => `c${port}`).join(' ')}; umount /hand`);
  await swarm.skep('volume rm measured');
  for (const guest of swarm.guests) await guest.sh('drbdsetup down hand');
}
