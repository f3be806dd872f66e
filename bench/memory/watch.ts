import { findChildren, residentBytes } from './processes.ts';

const SAMPLE_MS = 25;

/** Samples the resident memory of a process and its children until it is stopped. */
export async function watchMemory(pid: number): Promise<{ stop(): Promise<number> }> {
  const measure = async (): Promise<number> => {
    const sizes = await Promise.all([pid, ...(await findChildren(pid))].map(residentBytes));
    return sizes.reduce((sum, bytes) => sum + bytes, 0);
  };
  const idle = await measure();
  let highest = idle;
  let ended = false;
  const sampling = (async () => {
    while (!ended) {
      highest = Math.max(highest, await measure());
      await new Promise((resolve) => setTimeout(resolve, SAMPLE_MS));
    }
  })();
  return {
    /** Returns the difference between the highest and the first sample in bytes. */
    stop: async () => {
      ended = true;
      await sampling;
      return highest - idle;
    },
  };
}
