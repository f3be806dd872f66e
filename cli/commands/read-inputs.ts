import { resolve } from 'node:path';
import { hashPassword } from '../../lib/ingress/password-hash.ts';
import { securityFiles } from '../../lib/specification/container-fields.ts';
import { environmentWarnings } from '../../lib/specification/environment.ts';
import type { Inputs } from '../../lib/specification/inputs.ts';
import type { Context } from '../context.ts';
import { type Flags, listFlag } from '../flag-values.ts';
import { readNamedFile } from '../user-file.ts';

export async function readInputs(context: Context, flags: Flags): Promise<Inputs> {
  const files: Record<string, string> = {};
  const warn = (sentence: string) => context.terminal.writeError(`Warning: ${sentence}\n`);
  for (const name of listFlag(flags, 'envFile')) {
    const text = await readNamedFile(name, 'environment file');
    environmentWarnings(name, text).forEach(warn);
    files[name] = text;
  }
  for (const name of listFlag(flags, 'labelFile')) files[name] = await readNamedFile(name, 'label file');
  for (const name of securityFiles(listFlag(flags, 'securityOpt')))
    files[name] = await readNamedFile(name, 'seccomp profile');
  const { environment } = context.terminal;
  return { environment, files, resolvePath: (path) => resolve(path), warn, hashPassword };
}
