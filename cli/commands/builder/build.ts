import { createReadStream } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { SkepError } from '../../../lib/errors.ts';
import { shortId } from '../../../lib/identifiers.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import type { BuildHeader } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import { localPlatform } from '../../local-platform.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readUserBytes } from '../../user-file.ts';
import { addListOption, addUnsupportedOptions } from '../options.ts';
import { openBuildSource } from './build-context.ts';
import { parseBuildFlags, type SecretSource } from './core/build-flags.ts';
import { outputKindOf, runBuild } from './run-build.ts';

/** Docker's size limit for a build secret. */
const MAX_SECRET_BYTES = 500 * 1024;

/** Docker's flags that Skep does not support. */
const UNSUPPORTED = [
  ...'annotation attest build-context builder cache-from cache-to cgroup-parent compress cpu-period'.split(
    ' ',
  ),
  ...'cpu-quota cpu-shares cpuset-cpus cpuset-mems disable-content-trust isolation memory memory-swap'.split(
    ' ',
  ),
  ...'metadata-file no-cache-filter output provenance push sbom security-opt shm-size squash ssh ulimit'.split(
    ' ',
  ),
] as const;

async function readSecret(
  { id, kind, name }: SecretSource,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<BuildHeader['secrets'][number]> {
  let pieces: AsyncIterable<Uint8Array>;
  if (kind === 'environment') {
    const text = ownEntry(environment, name);
    if (text === undefined) throw new UsageError(`secret ${id}: the environment variable ${name} is not set`);
    pieces = Readable.from([Buffer.from(text, 'utf8')]);
  } else {
    pieces = createReadStream(name);
  }
  try {
    return { id, value: await readUserBytes(pieces, `the secret ${id}`, MAX_SECRET_BYTES) };
  } catch (cause) {
    if (cause instanceof SkepError) throw cause;
    throw new SkepError('NOT_FOUND', `cannot read the secret ${id} from ${name}`, { cause });
  }
}

async function build(context: Context, contextPath: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  const choices = parseBuildFlags(flags, terminal.environment, localPlatform());
  const kind = outputKindOf(context, choices);
  const idFile = textFlag(flags, 'iidfile');

  const source = await openBuildSource(terminal, contextPath, textFlag(flags, 'file'));
  try {
    const secrets = await Promise.all(
      choices.secrets.map((secret) => readSecret(secret, terminal.environment)),
    );
    const { imageId, references } = await runBuild(context, choices, source, secrets);
    if (idFile !== undefined) await writeFile(idFile, imageId);
    if (kind === 'quiet') return terminal.writeOut(`${imageId}\n`);
    const names = references.map((name) => `Successfully tagged ${name}\n`).join('');
    terminal.writeError(`Successfully built ${shortId(imageId)}\n${names}`);
  } finally {
    await source.discard();
  }
}

function addBuildOptions(command: SkepCommand): void {
  command
    .option(
      '-f, --file <file>',
      'Path of the Dockerfile (default CONTEXT/Dockerfile); - reads standard input',
    )
    .option('--target <stage>', 'Target build stage to build')
    .option('--no-cache', 'Do not use cache when building the image')
    .option('--pull', 'Always attempt to pull a newer version of the image')
    .option('--network <network>', 'Network mode for RUN: default, none or host')
    .option('--platform <platform>', 'Platform of the built image, such as linux/amd64')
    .option('--progress <kind>', 'Type of progress output: auto, plain, tty or quiet')
    .option('-q, --quiet', 'Print only the image ID')
    .option('--iidfile <file>', 'Write the image ID to a file')
    .option('--load', 'No effect: the built image is always stored on the node')
    .option('--rm', 'No effect: steps leave no containers')
    .option('--force-rm', 'No effect: steps leave no containers');
  addListOption(command, '-t, --tag <name[:tag]>', 'Name of the image, optionally with a tag');
  addListOption(
    command,
    '--build-arg <name[=value]>',
    'Set build-time variables; without a value, use the environment',
  );
  addListOption(command, '--label <key=value>', 'Add a label');
  addListOption(
    command,
    '--secret <secret>',
    'Secret for RUN --mount=type=secret: id=ID,src=FILE or id=ID,env=VARIABLE',
  );
  addListOption(command, '--add-host <name:address>', 'Add a host-to-IP mapping for RUN');
  addListOption(
    command,
    '--allow <right>',
    'Allow security.insecure for RUN --security=insecure, or network.host',
  );
  addUnsupportedOptions(command, UNSUPPORTED);
}

export function addBuild(parent: SkepCommand, context: Context): void {
  const command = parent.command('build').description('Build an image from a Dockerfile');
  command.argument(
    '<context>',
    'directory or tar archive; - reads an archive or a Dockerfile from standard input',
  );
  addBuildOptions(command);
  command.action((contextPath: string, flags: Flags) => build(context, contextPath, flags));
}
