import { runUntilExit } from '../run-program.ts';

const PROGRAM_TIMEOUT_MS = 10_000;

/** Returns the version of `nft`, such as `1.0.6`; empty when unknown, null when it cannot run. */
export async function readNftVersion(): Promise<string | null> {
  const end = await runUntilExit('nft', ['--version'], { timeoutMs: PROGRAM_TIMEOUT_MS }).catch(() => null);
  return end === null ? null : (/\bv(\d[\d.]*)/.exec(end.stdout)?.[1] ?? '');
}
