import { createHash } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { sidecarsOf } from '../../../lib/services/sidecars.ts';
import type { DeployStackRequest } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag, wordFlag } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { stackFileIn, warnOfOtherStackFiles } from '../deploy/deploy.ts';
import { withCommit } from '../git/with-commit.ts';
import { withImages } from '../stack/build-images.ts';
import {
  addDeployOptions,
  changesText,
  compareStack,
  deployStack,
  requireNoFolders,
  stackRequest,
} from '../stack/deploy.ts';
import { warnOfOverrideFile } from '../stack/read-files.ts';

/** Longer diffs are truncated, because the managers store them in the status of the repository. */
const MAX_DIFFERENCES_LENGTH = 16_384;
const MAX_WARNINGS = 20;
const MAX_WARNING_LENGTH = 500;

/** Returns the stack file at `path` in the repository. `path` names either the file or its directory. */
async function findStackFile(context: Context, root: string, path: string): Promise<string> {
  const absolutePath = join(root, path);
  const shown = path === '' || path === '.' ? 'the repository' : path;
  try {
    if (!(await stat(absolutePath)).isDirectory()) return absolutePath;
  } catch (thrown) {
    if (!['ENOENT', 'ENOTDIR'].includes(systemCodeOf(thrown))) throw thrown;
    throw new SkepError('NOT_FOUND', `the repository has no ${path}`, { help: 'set the path with --path' });
  }
  const names = await readdir(absolutePath);
  warnOfOtherStackFiles(context, names);
  const file = stackFileIn(names);
  if (file !== undefined) return join(absolutePath, file);
  throw new SkepError('NOT_FOUND', `${shown} has no stack file (compose.yaml, stack.yml, …)`, {
    help: 'set its path with --path',
  });
}

/** Returns a hash of the stack. `commit` is set if the stack builds images, because any commit may change them. */
function fingerprintOf(request: DeployStackRequest, commit: string): string {
  const text = JSON.stringify([request, commit], (_, value: unknown) =>
    value instanceof Uint8Array ? Buffer.from(value).toString('base64') : value,
  );
  return createHash('sha256').update(text).digest('hex');
}

/** Limits the warnings, and removes the folder of the checkout from them. */
function shownWarnings(warnings: readonly string[], root: string): readonly string[] {
  const all = [...new Set(warnings)].map((text) =>
    text.replaceAll(`${root}/`, '').slice(0, MAX_WARNING_LENGTH),
  );
  if (all.length <= MAX_WARNINGS) return all;
  return [
    ...all.slice(0, MAX_WARNINGS),
    `and ${all.length - MAX_WARNINGS} more, which skep stack diff shows`,
  ];
}

async function compare(caller: Context, name: string, flags: Flags): Promise<void> {
  const fileWarnings: string[] = [];
  const context: Context = { ...caller, onWarning: (text) => fileWarnings.push(text) };
  const root = resolve(textFlag(flags, 'root') ?? '.');
  const file = await findStackFile(context, root, textFlag(flags, 'path') ?? '');
  const { services } = await context.control().listServices({});
  const stackFlags = { composeFile: [file], resolveImage: 'changed', refusesHostAddresses: true };
  await warnOfOverrideFile(context, file);
  const planFlags = { ...stackFlags };
  let fingerprint = '';
  let serviceCount = 0;
  const { changes, warnings } = await compareStack(context, name, planFlags, async (stack) => {
    requireNoFolders(root, stack);
    const commit = stack.builds.length === 0 ? '' : (textFlag(flags, 'commit') ?? '');
    fingerprint = fingerprintOf(await stackRequest(context, stackFlags, stack), commit);
    serviceCount = stack.services.length;
    // A comparison builds no images, so services with a build section are compared with their current image.
    const built = stack.builds.map(({ service }) => `${stack.name}_${service}`);
    const containers = services.flatMap(({ spec }) => [
      { name: spec.name, container: spec.task.container },
      ...sidecarsOf({ spec: spec.task }).map(({ name, container }) => ({
        name: `${stack.name}_${name}`,
        container,
      })),
    ]);
    const current = containers.flatMap(({ name, container: { imageId } }): [string, string][] =>
      imageId === undefined || !built.includes(name) ? [] : [[name, imageId]],
    );
    // No registry has an image that is yet to be built.
    if (current.length < built.length) planFlags.resolveImage = 'never';
    return withImages(stack, new Map(current));
  });
  const orphans = changes.filter(({ outcome }) => outcome === 'left');
  const differences = changesText(changes.filter(({ outcome }) => outcome !== 'left'));
  const result = {
    file,
    fingerprint,
    serviceCount,
    differences:
      differences.length > MAX_DIFFERENCES_LENGTH
        ? `${differences.slice(0, MAX_DIFFERENCES_LENGTH)}\n…\n`
        : differences,
    orphans: orphans.map(({ kind, name: part }) => `${kind} ${part}`),
    warnings: shownWarnings([...fileWarnings, ...warnings], root),
  };
  context.terminal.writeOut(`${JSON.stringify(result)}\n`);
}

function deploy(context: Context, name: string, flags: Flags): Promise<void> {
  const repository = {
    fingerprint: textFlag(flags, 'fingerprint') ?? '',
    failedVersions: wordFlag(flags, 'failedVersions', ['retry', 'skip', 'refuse']) ?? 'refuse',
  };
  const stackFlags = { ...flags, detach: true, quiet: true, withRegistryAuth: true };
  return deployStack(
    withCommit(context, { commit: textFlag(flags, 'commit') ?? '', repository }),
    name,
    stackFlags,
  );
}

export function addCompare(parent: SkepCommand, context: Context): void {
  const deployCommand = parent
    .command('deploy')
    .description('Deploy the files of a commit; managers run this command');
  addDeployOptions(deployCommand.argument('<stack>'));
  deployCommand
    .option('--commit <id>', 'The commit')
    .option('--fingerprint <hash>', 'The fingerprint that gitops compare printed')
    .option('--failed-versions <action>', 'For versions that have failed: retry, skip or refuse (default)')
    .action((name: string, flags: Flags) => deploy(context, name, flags));

  const command = parent
    .command('compare')
    .description('Compare a stack with the files of a commit; managers run this command');
  command
    .argument('<stack>')
    .option('--root <folder>', 'Folder with the files of the commit')
    .option('--path <path>', 'Stack file or its folder, relative to the files of the commit')
    .option('--commit <id>', 'The commit');
  command.action((name: string, flags: Flags) => compare(context, name, flags));
}
