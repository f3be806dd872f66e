// The soak test: `npm run soak -- [--minutes 60] [--seed N] [--size 0.4] [--interval 2000] [--rest 8000] [--heartbeat
// 3000] [--changes A,B]`. Exits with 0 if no acknowledged write was lost, no request or scheduled run failed without
// a reason, moves and autoscaling worked, and no resource grew.
import { parseArgs } from 'node:util';
import { CHANGES } from '../network-changes.ts';
import { formatReport, runTrial } from '../network-trial.ts';
import { createSoak } from './soak.ts';

/** The daemons of these hosts are never restarted, so that slow memory leaks are visible. */
const STEADY_HOSTS = ['h1', 'h5'];
/** The share of the duration before the first measurement: 5 minutes of an hour. */
const WARM_UP_SHARE = 1 / 12;
const ACCOUNT_SHARE = 1 / 6;
/** Each measurement also checks the scheduled runs, of which a service keeps at most 100. */
const MAX_ACCOUNT_MS = 60 * 60_000;
/** Trials of this duration end with five more minutes without faults, which autoscaling needs to remove tasks. */
const LONG_TRIAL_MS = 30 * 60_000;

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    seed: { type: 'string', default: String(Math.floor(Math.random() * 2 ** 32)) },
    /** The scale of the services: 1 means 60 tasks. */
    size: { type: 'string', default: '0.4' },
    /** Milliseconds between two requests of a client, and between two changes. */
    interval: { type: 'string', default: '2000' },
    rest: { type: 'string', default: '8000' },
    /** Milliseconds between heartbeats. On a shared machine, a daemon may get no processor for a second. */
    heartbeat: { type: 'string', default: '3000' },
    changes: { type: 'string', default: CHANGES.join() },
  },
});
const wanted = values.changes.split(',');
const durationMs = Number(values.minutes) * 60_000;
const startMs = Date.now();
const log = (line: string) =>
  console.log(`${((Date.now() - startMs) / 1_000).toFixed(1).padStart(6)} s  ${line}`);
const report = await runTrial({
  name: 'soak',
  seed: Number(values.seed),
  durationMs,
  changes: CHANGES.filter((change) => wanted.includes(change)),
  managers: 3,
  workers: 2,
  sparesLeader: false,
  steadyHosts: STEADY_HOSTS,
  size: Number(values.size),
  intervalMs: Number(values.interval),
  restMs: Number(values.rest),
  heartbeatMs: Number(values.heartbeat),
  companion: (trial) =>
    createSoak(trial, {
      warmUpMs: durationMs * WARM_UP_SHARE,
      accountEveryMs: Math.min(durationMs * ACCOUNT_SHARE, MAX_ACCOUNT_MS),
      awaitsScaleDown: durationMs >= LONG_TRIAL_MS,
      log,
    }),
  log,
});
console.log(formatReport(report));
process.exitCode = report.problems.length === 0 ? 0 : 1;
