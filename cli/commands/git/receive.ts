import { mkdir, readdir, realpath, rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { SkepError } from '../../../lib/errors.ts';
import { runGit, tryGit } from '../../../platform/git.ts';
import type { Context, Terminal } from '../../context.ts';
import type { Flags } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { deployFolder, findService, SERVICE_FLAGS, stackFileIn, writeDockerfile } from '../deploy/deploy.ts';
import { withRepeatedWarnings } from '../deploy/repeated-warnings.ts';
import { isAbsent, type PushedRef, parsePushedRefs, planPush } from './core/pushed-refs.ts';
import { orRollBack, type Push } from './refused-push.ts';

const CHECKOUT = 'skep-checkout';
const INDEX = 'skep-index';

/** Throws if another push has updated the branch while this push waited for the lock. */
async function requireUnchanged({ ref, before, after }: PushedRef, env: NodeJS.ProcessEnv): Promise<void> {
  const { stdout } = await tryGit(['rev-parse', '--verify', '--quiet', ref], { env });
  const current = stdout.trim();
  if (isAbsent(before) ? current === '' : current === before) return;
  if (current === after) {
    throw new SkepError('ALREADY_EXISTS', 'another push has already deployed this commit');
  }
  throw new SkepError('CONFLICT', 'another push was deployed in the meantime', {
    help: 'fetch it with git pull, then push again',
  });
}

/** Returns the settings of `skep git init`. */
async function readSettings(env: NodeJS.ProcessEnv): Promise<Flags> {
  const flags: Record<string, string | readonly string[]> = {};
  for (const flag of SERVICE_FLAGS) {
    const { stdout } = await tryGit(['config', '--null', '--get-all', `skep.${flag}`], { env });
    const values = stdout.split('\0').slice(0, -1);
    if (values.length > 0) flags[flag] = flag === 'replicas' ? (values.at(-1) ?? '') : values;
  }
  return flags;
}

async function deployCheckout(
  context: Context,
  checkout: string,
  name: string,
  settings: Flags,
): Promise<void> {
  const { terminal } = context;
  const names = await readdir(checkout);
  const stackFile = stackFileIn(names);
  if (stackFile !== undefined) {
    for (const flag of Object.keys(settings)) {
      terminal.writeError(`Warning: --${flag} of skep git init is not used; set it in ${stackFile}\n`);
    }
    return deployFolder(context, checkout, { name });
  }
  if (!names.includes('Dockerfile')) {
    const folderName = 'the repository';
    const { detectedFile, text: dockerfile } = await writeDockerfile(checkout, names, {
      folderName,
      mayCreate: true,
    });
    terminal.writeOut(
      `No Dockerfile found. Generated this one because the repository contains ${detectedFile}. To change it, commit your own.\n`,
    );
    terminal.writeOut(`\n${dockerfile.replaceAll(/^(?=.)/gm, '  ')}\n`);
  }
  // The settings only apply to a new service, so that later manual changes are kept.
  const isNew = (await findService(context, name)) === undefined;
  return deployFolder(context, checkout, { name, serviceFlags: isNew ? settings : {} });
}

/**
 * Returns a context whose commands continue when the client of the push is gone. Ending with it would leave a deploy
 * that fails without its rollback.
 */
function outlivingClient(context: Context, onLost: () => void): Context {
  const { terminal } = context;
  terminal.onOutputLost(onLost);
  terminal.onSignals(['SIGINT', 'SIGHUP'], onLost);
  const overrides: Partial<Terminal> = {
    onInterrupt: () => () => undefined,
    // These would reject without a reader.
    writeBytes: (bytes) => terminal.writeBytes(bytes).catch(onLost),
    writeErrorBytes: (bytes) => terminal.writeErrorBytes(bytes).catch(onLost),
  };
  return { ...context, terminal: Object.assign(Object.create(terminal), overrides) };
}

/** Deploys a push. Runs in the pre-receive hook, so git accepts the new commits only if this command succeeds. */
async function receive(context: Context): Promise<void> {
  const { environment } = context.terminal;
  const folder = environment.GIT_DIR;
  if (folder === undefined) throw new UsageError('git runs this command during a push', 'use git push');
  // Git sets GIT_SHALLOW_FILE for pushes from shallow clones, and git 2.39 cannot check out files while it is set.
  const { GIT_SHALLOW_FILE: _, ...others } = environment;
  const env = { ...others, LC_ALL: 'C' };
  const name = basename(await runGit(['rev-parse', '--absolute-git-dir'], { env }))
    .trim()
    .replace(/\.git$/, '');
  const { deployed, notes } = planPush(name, parsePushedRefs(await text(context.terminal.readInput())));
  for (const note of notes) context.terminal.writeOut(`${note}\n`);
  if (deployed === undefined) return;
  await requireUnchanged(deployed, env);
  const [checkout, index] = [join(await realpath(folder), CHECKOUT), resolve(folder, INDEX)];
  const clear = async () => {
    for (const path of [checkout, index, `${index}.lock`]) await rm(path, { recursive: true, force: true });
  };
  // Removes the leftovers of an earlier deploy that was killed.
  await clear();
  try {
    await mkdir(checkout);
    await runGit(['--work-tree', checkout, 'read-tree', '--reset', '-u', deployed.after], {
      env: { ...env, GIT_INDEX_FILE: index },
    });
    const settings = await readSettings(env);
    let isClientLost = false;
    const lasting = outlivingClient(context, () => {
      isClientLost = true;
    });
    const push: Push = {
      commit: deployed.after,
      requireWanted: () => {
        if (isClientLost)
          throw new SkepError('CANCELLED', 'the push was interrupted before its deploy began');
      },
      isInBranch: async (commit) =>
        (await tryGit(['merge-base', '--is-ancestor', '--end-of-options', commit, deployed.before], { env }))
          .code === 0,
    };
    await orRollBack({ ...lasting, checkout }, push, (marked) =>
      deployCheckout(marked, checkout, name, settings),
    );
  } finally {
    await clear();
  }
}

export function addReceive(parent: SkepCommand, context: Context): void {
  const command = parent.command('receive').description('Deploy a push; git runs this command');
  command.action(() => withRepeatedWarnings(context, receive));
}
