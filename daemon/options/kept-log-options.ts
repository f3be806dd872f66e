import type { Command } from 'commander';
import type { KeepSettings } from '../../agent/containers/logs/kept/core/retention.ts';
import { parseByteCount, parseDurationMs } from '../../lib/text/units.ts';

const MIN_BYTES = 1024 * 1024;

export function addKeptLogOptions(command: Command): Command {
  return command
    .option('--kept-logs-max-age <duration>', 'how long the log of a task is kept after its end', '168h')
    .option('--kept-logs-max-size <size>', 'size of all such logs on this node; 0 keeps none', '1g');
}

/** Exits when the options are invalid. */
export function keepSettingsOf(command: Command): KeepSettings {
  const { keptLogsMaxAge, keptLogsMaxSize } = command.opts<{
    keptLogsMaxAge: string;
    keptLogsMaxSize: string;
  }>();
  const maxAgeMs = parseDurationMs(keptLogsMaxAge);
  if (maxAgeMs === undefined)
    command.error(`--kept-logs-max-age ${keptLogsMaxAge}: expected a duration such as 72h`);
  const maxBytes = parseByteCount(keptLogsMaxSize);
  if (maxBytes === undefined || (maxBytes > 0 && maxBytes < MIN_BYTES))
    command.error(`--kept-logs-max-size ${keptLogsMaxSize}: expected 0, or a size of at least 1m`);
  return { maxAgeMs, maxBytes };
}
