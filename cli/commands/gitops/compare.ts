import { createHash } from 'node:crypto';
import { readdir, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Service } from '../../../lib/domain/objects.ts';
import { type ErrorFields, errorFieldsOf, SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { mainContainerOf, sidecarsOf } from '../../../lib/services/sidecars.ts';
import type { ComparedStack, GitopsResult } from '../../../proto/gitops-result.ts';
import type { DeployStackRequest } from '../../../proto/messages.ts';
import type { DesiredStack } from '../../../stack/desired/objects.ts';
import { requireInCheckout } from '../../checkout.ts';
import type { Context, Terminal } from '../../context.ts';
import { booleanFlag, type Flags, textFlag, wordFlag } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { stackFileIn, warnOfOtherStackFiles } from '../deploy/deploy.ts';
import { withCommit } from '../git/with-commit.ts';
import { withImages } from '../stack/build-images.ts';
import {
  addDeployOptions,
  changesText,
  compareStack,
  deployOptionsOf,
  deployStack,
  loadStack,
  stackRequest,
} from '../stack/deploy.ts';
import { StackFileErrors, warnOfOverrideFile } from '../stack/read-files.ts';

/** Longer diffs are truncated, because the managers store them in the status of the repository. */
const MAX_DIFFERENCES_LENGTH = 16_384;
const MAX_WARNINGS = 20;
const MAX_WARNING_LENGTH = 500;

type CheckoutContext = Context & { readonly checkout: string };

/** Returns the stack file at `path` in the repository. `path` names either the file or its directory. */
async function findStackFile(context: CheckoutContext, path: string): Promise<string> {
  const absolutePath = join(context.checkout, path);
  await requireInCheckout(context.checkout, absolutePath);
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

/** Returns the images that services and sidecars with a build section have now, because a comparison builds none. */
function currentImages(services: readonly Service[], stack: DesiredStack): ReadonlyMap<string, string> {
  const built = stack.builds.map(({ service }) => `${stack.name}_${service}`);
  const containers = services.flatMap(({ spec }) => [
    { name: spec.name, container: mainContainerOf(spec.task) },
    ...sidecarsOf({ spec: spec.task }).map(({ name, container }) => ({
      name: `${stack.name}_${name}`,
      container,
    })),
  ]);
  return new Map(
    containers.flatMap(({ name, container: { imageId } }): [string, string][] =>
      imageId === undefined || !built.includes(name) ? [] : [[name, imageId]],
    ),
  );
}

async function compare(context: CheckoutContext, name: string, flags: Flags): Promise<ComparedStack> {
  const file = await findStackFile(context, textFlag(flags, 'path') ?? '');
  await warnOfOverrideFile(context, file);
  const stack = await loadStack(context, name, { files: [file] });
  const request = await stackRequest(context, { resolveImage: 'changed' }, stack);
  const images = currentImages((await context.control().listServices({})).services, stack);
  // No registry has an image that is yet to be built.
  const resolveImage = images.size < stack.builds.length ? 'never' : 'changed';
  const plan = (prune: boolean) => compareStack(context, { resolveImage, prune }, withImages(stack, images));
  // Orphans are no differences, unless they are in the way.
  const { changes, warnings } = await plan(false).catch((thrown: unknown) => {
    if (booleanFlag(flags, 'prune') !== true) throw thrown;
    return plan(true);
  });
  for (const warning of warnings) context.onWarning?.(warning);
  const orphans = changes.filter(({ outcome }) => outcome === 'left');
  // Two stacks may define the same backups, and would then heal each other's settings without end.
  const differences = changesText(
    changes.filter(({ kind, outcome }) => outcome !== 'left' && kind !== 'backup'),
  );
  return {
    file,
    fingerprint: fingerprintOf(request, stack.builds.length === 0 ? '' : (textFlag(flags, 'commit') ?? '')),
    serviceCount: stack.services.length,
    builtServices: stack.builds.length === 0 ? [] : stack.services.map(({ spec }) => spec.name),
    differences:
      differences.length > MAX_DIFFERENCES_LENGTH
        ? `${differences.slice(0, MAX_DIFFERENCES_LENGTH)}\n…\n`
        : differences,
    orphans: orphans.map(({ kind, name: part }) => `${kind} ${part}`),
  };
}

async function deploy(context: Context, name: string, flags: Flags): Promise<undefined> {
  const repository = {
    fingerprint: textFlag(flags, 'fingerprint') ?? '',
    failedVersions: wordFlag(flags, 'failedVersions', ['retry', 'skip', 'refuse']) ?? 'refuse',
  };
  const options = { ...deployOptionsOf(flags), isDetached: true, isQuiet: true, withRegistryAuth: true };
  await deployStack(
    withCommit(context, { commit: textFlag(flags, 'commit') ?? '', repository }),
    name,
    options,
  );
}

/** Runs a command in the checkout of `--root`, and prints its result as JSON. Other output goes to standard error. */
async function printResult(
  caller: Context,
  flags: Flags,
  run: (context: CheckoutContext) => Promise<ComparedStack | undefined>,
): Promise<void> {
  const checkout = await realpath(textFlag(flags, 'root') ?? '.');
  const warnings: string[] = [];
  const print = (errors: readonly ErrorFields[], compared?: ComparedStack): void => {
    const result: GitopsResult = {
      ...compared,
      errors: errors.map((error) => ({ ...error, message: error.message.replaceAll(`${checkout}/`, '') })),
      warnings: shownWarnings(warnings, checkout),
    };
    caller.terminal.writeOut(`${JSON.stringify(result)}\n`);
  };
  const terminal: Terminal = Object.assign(Object.create(caller.terminal), {
    writeOut: (text: string) => caller.terminal.writeError(text),
  });
  try {
    print([], await run({ ...caller, terminal, checkout, onWarning: (text) => warnings.push(text) }));
  } catch (thrown) {
    print(thrown instanceof StackFileErrors ? thrown.errors : [errorFieldsOf(thrown)]);
    throw thrown;
  }
}

export function addCompare(parent: SkepCommand, context: Context): void {
  const deployCommand = parent
    .command('deploy')
    .description('Deploy the files of a commit; managers run this command');
  addDeployOptions(deployCommand.argument('<stack>'));
  deployCommand
    .option('--root <folder>', 'Folder with the files of the commit')
    .option('--commit <id>', 'The commit')
    .option('--fingerprint <hash>', 'The fingerprint that gitops compare printed')
    .option('--failed-versions <action>', 'For versions that have failed: retry, skip or refuse (default)')
    .action((name: string, flags: Flags) =>
      printResult(context, flags, (inside) => deploy(inside, name, flags)),
    );

  const command = parent
    .command('compare')
    .description('Compare a stack with the files of a commit; managers run this command');
  command
    .argument('<stack>')
    .option('--root <folder>', 'Folder with the files of the commit')
    .option('--path <path>', 'Stack file or its folder, relative to the files of the commit')
    .option('--commit <id>', 'The commit')
    .option('--prune', 'The deploy will remove services that are no longer in the files');
  command.action((name: string, flags: Flags) =>
    printResult(context, flags, (inside) => compare(inside, name, flags)),
  );
}
