// `node dist/test/cluster/total-loss-run.js [--megabytes 1000] [--only calm|backup|restore]` backs up three hosts with
// PostgreSQL under load to MinIO, destroys them, and restores the swarm on new hosts: once undisturbed, and once each with
// the leader killed in the middle of the backup and of the restore. Exits with 0 if everything came back each time.
// Needs psql, restic, pebble and micromamba.
import { parseArgs } from 'node:util';
import { minioStorage } from '../agent/volumes/storages.ts';
import { createPostgresql } from './total-loss/data.ts';
import { runTotalLoss, type TotalLoss } from './total-loss/total-loss.ts';

const CASES: Readonly<Record<string, Pick<TotalLoss, 'newHostCount' | 'killsLeaderIn' | 'isThorough'>>> = {
  calm: { newHostCount: 2, isThorough: true },
  backup: { newHostCount: 2, killsLeaderIn: 'backup', isThorough: false },
  restore: { newHostCount: 3, killsLeaderIn: 'restore', isThorough: false },
};

const { values } = parseArgs({
  options: { megabytes: { type: 'string', default: '1000' }, only: { type: 'string' } },
});
const megabytes = Number(values.megabytes);
if (!Number.isSafeInteger(megabytes) || megabytes < 1)
  throw new Error(`--megabytes ${values.megabytes}: must be an integer of at least 1`);
const cases = Object.entries(CASES).filter(([name]) => (values.only ?? name) === name);
if (cases.length === 0)
  throw new Error(`--only ${values.only}: must be one of ${Object.keys(CASES).join(', ')}`);

for (const [name, settings] of cases) {
  const startMs = Date.now();
  const log = (line: string) =>
    console.log(`${name} ${((Date.now() - startMs) / 1_000).toFixed(1).padStart(6)} s  ${line.trimEnd()}`);
  const shared = {
    oldHostCount: 3,
    createData: createPostgresql,
    startStorage: minioStorage,
  };
  try {
    await runTotalLoss({ ...shared, ...settings, megabytes, log });
    log('passed');
  } catch (thrown) {
    log('FAILED');
    console.error(thrown);
    process.exitCode = 1;
  }
}
