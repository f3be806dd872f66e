import { hasCode, SkepError, UsageError } from '../../../lib/errors.ts';
import { counted, formatByteSize } from '../../../lib/text/units.ts';
import type { VolumeProgress } from '../../../proto/backup-messages.ts';
import type { Context } from '../../context.ts';
import type { Flags } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';

/** Returns what happens to the containers of a volume during a copy: `--pause`, `--stop`, or undefined for neither. */
export function duringFlag({ pause, stop }: Flags): 'pause' | 'stop' | undefined {
  if (pause === true && stop === true) throw new UsageError('choose either --pause or --stop');
  if (pause === true) return 'pause';
  return stop === true ? 'stop' : undefined;
}

export function addDuringOptions(command: SkepCommand): void {
  command
    .option('--pause', 'Pause the containers that use the volume during the copy')
    .option('--stop', 'Stop the services that use the volume during the copy, and start them again');
}

/** Returns how much is copied: `copying, 45% of 1.2GB`. */
export function copiedLine(doing: string, copiedBytes: number, totalBytes: number): string {
  if (totalBytes === 0) return doing;
  const percent = Math.min(100, Math.floor((copiedBytes / totalBytes) * 100));
  return `${doing}, ${percent}% of ${formatByteSize(totalBytes)}`;
}

const AFTER_INTERRUPTION =
  'the volume has either its old or its new content, and stopped services start again; repeat the command';

/** Prints the progress on standard error when it changes, and returns the result. Throws if there is none. */
export async function untilDone<
  Step extends Pick<VolumeProgress, 'doing' | 'copiedBytes' | 'totalBytes' | 'warning'>,
>({ terminal }: Context, steps: AsyncIterable<Step>, help = AFTER_INTERRUPTION): Promise<Step> {
  let shown = '';
  try {
    for await (const step of steps) {
      if (step.warning !== undefined) terminal.writeError(`Warning: ${step.warning}\n`);
      if (step.doing === 'done') return step;
      const line = copiedLine(step.doing, step.copiedBytes, step.totalBytes);
      if (line !== shown) terminal.writeError(`${line}\n`);
      shown = line;
    }
  } catch (thrown) {
    if (shown === '' || !(hasCode(thrown, 'UNAVAILABLE') || hasCode(thrown, 'NOT_LEADER'))) throw thrown;
    throw new SkepError(thrown.code, `interrupted: ${thrown.message}`, {
      help,
      cause: thrown,
    });
  }
  throw new SkepError('UNAVAILABLE', 'interrupted: the leader did not report a result', {
    help,
  });
}

/** Prints the name of the restored volume, and tells the user which volume holds the previous content. */
export function printRestored({ terminal }: Context, result: VolumeProgress): void {
  terminal.writeOut(`${result.volume}\n`);
  if (result.backupId !== '') {
    terminal.writeError(
      `Restored backup ${result.backupId.slice(0, 8)}, with ${counted(result.fileCount, 'file')}.\n`,
    );
  }
  if (result.former === '') return;
  terminal.writeError(
    `The previous content is in volume ${result.former}; to remove it: skep volume rm ${result.former}\n`,
  );
}
