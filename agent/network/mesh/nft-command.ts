import { SkepError } from '../../../lib/errors.ts';
import { runUntilExit } from '../../../platform/run-program.ts';

/** The time limit for nft, because another program may hold a lock. */
const NFT_TIMEOUT_MS = 60_000;
/** The output limit, about 500,000 elements. A longer listing is truncated, so it never matches the plan. */
const MAX_OUTPUT_CHARACTERS = 64 * 1024 * 1024;

/** Resolves with the standard output. Rejects with INTERNAL and the error output. */
export type RunNft = (args: readonly string[], input: string) => Promise<string>;

/** `command` may start with another program, such as `nsenter` with its options. */
export function nftProgram(command: readonly string[] = ['nft']): RunNft {
  const [program = 'nft', ...before] = command;
  return async (args, input) => {
    const limits = { timeoutMs: NFT_TIMEOUT_MS, maxCharacters: MAX_OUTPUT_CHARACTERS };
    const end = await runUntilExit(program, [...before, ...args], { input, ...limits });
    if (end.code === 0) return end.stdout;
    const firstLines = end.stderr.split('\n').slice(0, 4).join(' ').trim();
    throw new SkepError('INTERNAL', `nft failed: ${firstLines}`);
  };
}
