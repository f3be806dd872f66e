import { writeFile } from 'node:fs/promises';
import { textOrNull } from './host-facts/text-or-null.ts';

const PATH = '/proc/self/oom_score_adj';
/** The kernel can still end a process that takes half of the machine's memory. */
const OWN_SCORE = -500;

/**
 * Makes the kernel kill this process last, and the programs that it starts from now on. A score that an admin has set
 * stays. Without CAP_SYS_RESOURCE it stays at 0, which is still below that of containers.
 */
export async function lowerOwnKillScore(): Promise<void> {
  if (Number(await textOrNull(PATH)) === 0) await writeFile(PATH, String(OWN_SCORE)).catch(() => undefined);
}
