import { failedPrecondition, SkepError, systemCodeOf } from '../errors.ts';
import { nftFinding } from './firewall-check.ts';
import type { DiskFacts } from './host-facts.ts';
import { versionFinding } from './kernel-check.ts';

/** What the daemon needs of a machine. */
export interface StartFacts {
  readonly kernelRelease: string;
  /** Null when nft cannot be run. */
  readonly nftVersion: string | null;
}

/** Throws FAILED_PRECONDITION when containers or networks cannot work on this machine. */
export function requireSupportedMachine({ kernelRelease, nftVersion }: StartFacts): void {
  const kernel = versionFinding(kernelRelease);
  if (kernel.state === 'fails')
    throw failedPrecondition(`the kernel ${kernel.text}`, { help: kernel.remedy });
  const nft = nftFinding(nftVersion);
  if (nft.state === 'fails') throw failedPrecondition(nft.text, { help: nft.remedy });
}

function codesOf(thrown: unknown): readonly string[] {
  const codes: string[] = [];
  for (let current = thrown; current instanceof Error && codes.length < 8; current = current.cause)
    codes.push(systemCodeOf(current));
  return codes;
}

/** Explains a failed start when a disk is the cause; returns other errors unchanged. */
export function explainStartFailure(thrown: unknown, disks: readonly DiskFacts[]): unknown {
  // Check the disks instead of the error code: a read-only disk causes various codes, such as ENOENT.
  const readOnly = disks.find(({ isReadOnly }) => isReadOnly);
  if (readOnly !== undefined) {
    return failedPrecondition(`the disk of ${readOnly.folder} is read-only`, {
      help: `dmesg may show the reason; mount -o remount,rw makes the disk writable again`,
    });
  }
  const [fullest] = disks.toSorted((left, right) => left.freeBytes - right.freeBytes);
  // A recursive mkdir of Node.js reports a lack of room as ENOENT.
  const codes = ['ENOSPC', 'EDQUOT', 'RESOURCE_EXHAUSTED', ...(fullest?.freeBytes === 0 ? ['ENOENT'] : [])];
  const isFull = codesOf(thrown).some((code) => codes.includes(code));
  if (!isFull || fullest === undefined) return thrown;
  return new SkepError('RESOURCE_EXHAUSTED', `the disk of ${fullest.folder} is full`, {
    help: `du -xh --max-depth=2 ${fullest.folder} | sort -h shows what uses the space`,
  });
}
