import { SkepError } from '../../../lib/errors.ts';

/** Returns the message of a refusal without quoted input and numbers. Throws all other errors, which are findings. */
export function refusalOf(error: unknown): string {
  if (!(error instanceof SkepError) || error.code !== 'INVALID_ARGUMENT') throw error;
  if (error.message.includes('\n')) throw new Error(`a refusal with several lines: ${error.message}`);
  return `refused: ${error.message.replaceAll(/"(?:[^"\\]|\\.)*"/g, '"…"').replaceAll(/\d+/g, 'N')}`;
}
