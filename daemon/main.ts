import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../lib/errors.ts';
import { daemonConfigFindings } from '../lib/host-check/daemon-config.ts';
import type { Log } from '../lib/seams.ts';
import { waitForDistantHosts } from '../platform/distant-hosts.ts';
import { textOrNull } from '../platform/host-facts/text-or-null.ts';
import { releaseIdleMemory, releaseOldMemory } from '../platform/idle-memory.ts';
import { lowerOwnKillScore } from '../platform/own-kill-score.ts';
import { systemClock } from '../platform/system-clock.ts';
import { createDaemonLog } from './engine/daemon-log.ts';
import { type DaemonOptions, parseDaemonOptions } from './options/options.ts';
import { type Daemon, startDaemon } from './skepd.ts';
import { feedWatchdog } from './watchdog.ts';

/** The daemon exits after this time even if its shutdown has not finished. Containers are not affected. */
const STOP_TIMEOUT_MS = 10_000;
/** Tells the supervisor not to restart the daemon; also in docs/skepd.service. */
const STOPPED_EXIT_CODE = 80;
const RESPONSE_GRACE_MS = 200;

/** Shuts the daemon down cleanly on the first signal, or when the node is stopped. Further signals are ignored. */
function stopOnSignal(daemon: Daemon, log: Log): void {
  let stopping = false;
  const stop = (message: string, fields: Readonly<Record<string, string>>, exitCode: number) => {
    if (stopping) return;
    stopping = true;
    log('info', message, fields);
    setTimeout(() => process.exit(1), STOP_TIMEOUT_MS).unref();
    daemon.close().then(
      () => process.exit(exitCode),
      (thrown: unknown) => {
        log('error', 'The daemon could not stop cleanly.', { error: describeError(thrown) });
        process.exit(1);
      },
    );
  };
  for (const signal of ['SIGTERM', 'SIGINT'] as const) {
    process.on(signal, () => stop('The daemon is stopping; containers keep running.', { signal }, 0));
  }
  void daemon.stopped.then(() => {
    // Wait a moment, so that the client gets the response to its stop request.
    setTimeout(
      () => stop('The daemon is stopping because the node was stopped.', {}, STOPPED_EXIT_CODE),
      RESPONSE_GRACE_MS,
    );
  });
}

/** Reports whether a release before 0.4.0, which had no audit log, has used the data root since the file changed. */
async function predatesUpgrade(path: string, dataRoot: string): Promise<boolean> {
  const [file, images, audit] = await Promise.all(
    [path, join(dataRoot, 'image'), join(dataRoot, 'audit')].map((each) => stat(each).catch(() => undefined)),
  );
  return images !== undefined && (file?.mtimeMs ?? 0) < (audit?.birthtimeMs ?? Number.POSITIVE_INFINITY);
}

/** Returns the options. Exits with 2 when they are invalid, or when systemd has not passed them as they are written. */
async function readOptions(): Promise<DaemonOptions> {
  // Only skepd.service sets this, so a daemon that is started by hand does not depend on the file.
  const path = process.env.SKEPD_CONFIG;
  const findings = path === undefined ? [] : daemonConfigFindings(path, (await textOrNull(path)) ?? '');
  for (const { text, remedy } of findings) process.stderr.write(`skepd: ${text} (${remedy})\n`);
  const options = parseDaemonOptions(process.argv, path);
  // A node that an earlier release has run with this very file loses nothing, and must not go down with its upgrade.
  const isFaulty = path !== undefined && findings.some(({ state }) => state === 'fails');
  if (isFaulty && !(await predatesUpgrade(path, options.dataRoot))) process.exit(2);
  return options;
}

async function main(): Promise<void> {
  const options = await readOptions();
  const log = createDaemonLog(options.logLevel, options.runRoot);
  process.on('unhandledRejection', (thrown) => {
    // The state on disk is always consistent, so a restart by the supervisor is the safest way to continue.
    log('error', 'An unhandled error ends the daemon.', { error: describeError(thrown) });
    if (thrown instanceof Error) process.stderr.write(`${thrown.stack}\n`);
    process.exit(70);
  });
  if (process.getuid?.() !== 0) {
    process.stderr.write('skepd: must be started as root to run containers and set up networks\n');
    process.exit(1);
  }
  await lowerOwnKillScore();
  waitForDistantHosts();
  const environment = { ...process.env };
  // Programs such as HAProxy must not report their own state as that of the daemon.
  delete process.env.NOTIFY_SOCKET;
  stopOnSignal(await startDaemon(options, log), log);
  feedWatchdog(environment, systemClock, log);
  releaseIdleMemory();
  releaseOldMemory(log);
}

main().catch((thrown: unknown) => {
  process.stderr.write(`skepd: ${describeError(thrown)}\n`);
  process.exit(1);
});
