import { failedPrecondition } from '../lib/errors.ts';
import { hasDaemon, isClone } from '../platform/project.ts';

/** Throws if this installation has only the command line. `onServer` is a way to do the same on a server. */
export function requireWholeSkep(subject: string, onServer = ''): void {
  if (hasDaemon()) return;
  const [reason, here] = isClone()
    ? ['only the command line of this clone is built', 'run npm run setup as root on Debian']
    : ['this is only its client', 'install the package skep as root on Linux (docs/start/install.md)'];
  throw failedPrecondition(`${subject} needs all of Skep on this machine, but ${reason}`, {
    help: onServer === '' ? here : `${onServer}; for this machine, ${here}`,
  });
}
