import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { projectRoot } from '../../platform/project.ts';

/** Builds skep-unpack with the address and undefined behaviour sanitizers, if its sources have changed. */
export async function buildSanitized(): Promise<void> {
  await promisify(execFile)('make', [
    '-s',
    '-C',
    join(projectRoot(), 'agent/images/store/unpack'),
    'sanitized',
  ]);
}
