import { existsSync } from 'node:fs';
import { chmod, writeFile } from 'node:fs/promises';
import { homedir, userInfo } from 'node:os';
import { join } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { requireName } from '../../../lib/text/names.ts';
import { runGit, tryGit } from '../../../platform/git.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { addServiceFlags, SERVICE_FLAGS } from '../deploy/deploy.ts';
import { pushUrl } from './core/pushed-refs.ts';

/**
 * The pre-receive hook, which git runs before it accepts a push. A lock allows only one deploy per repository at a
 * time. Git updates the branch after the hook exits, so a background process holds the lock until git has finished.
 */
const HOOK = `#!/bin/sh
# Written by skep git init, which replaces this file.
exec 9> skep.lock
if ! flock --nonblock 9; then
  echo "Waiting for the deploy of another push"
  flock --timeout 3600 9 || { echo "Error: the other deploy takes more than an hour"; exit 1; }
fi
skep git receive
code=$?
( tries=0
  while kill -0 "$PPID" && [ $tries -lt 600 ]; do sleep 0.1; tries=$((tries + 1)); done
) < /dev/null > /dev/null 2>&1 &
exit $code
`;

const EXAMPLES = `
Examples:
  ssh root@node1 skep git init shop
  ssh root@node1 skep git init shop --domain shop.example.com
`;

/** Stores the service flags in the git configuration. They are used when the first push creates the service. */
async function writeSettings(folder: string, flags: Flags): Promise<void> {
  const git = ['--git-dir', folder, 'config'];
  await tryGit([...git, '--remove-section', 'skep']);
  for (const flag of SERVICE_FLAGS) {
    for (const value of [textFlag(flags, flag) ?? listFlag(flags, flag)].flat()) {
      await runGit([...git, '--add', `skep.${flag}`, value]);
    }
  }
}

async function init(context: Context, name: string, flags: Flags): Promise<void> {
  requireName('application', name);
  // Fails early on a node that is not a manager, because only managers can deploy.
  await context.control().getCluster({ withoutTokens: true });
  const folder = join(homedir(), `${name}.git`);
  const isNew = !existsSync(folder);
  // For the address `HOST:NAME`, git would use a repository in ~/NAME instead of ~/NAME.git.
  const shadowingFolder = join(homedir(), name);
  if (existsSync(join(shadowingFolder, '.git')) || existsSync(join(shadowingFolder, 'HEAD'))) {
    throw new SkepError('ALREADY_EXISTS', `${shadowingFolder} is another git repository`, {
      help: 'choose another name, or move that repository',
    });
  }
  await runGit(['init', '--quiet', '--bare', '--initial-branch=main', folder]);
  // Accepts pushes from shallow clones, which CI servers often use.
  await runGit(['--git-dir', folder, 'config', 'receive.shallowUpdate', 'true']);
  await runGit(['--git-dir', folder, 'config', 'receive.denyDeleteCurrent', 'ignore']);
  await writeSettings(folder, flags);
  const hook = join(folder, 'hooks', 'pre-receive');
  await writeFile(hook, HOOK);
  await chmod(hook, 0o755);
  const { advertiseAddress } = await context.local().info({});
  const url = pushUrl(name, {
    user: userInfo().username,
    connection: context.terminal.environment.SSH_CONNECTION ?? '',
    nodeAddress: advertiseAddress.replace(/:\d+$/, ''),
  });
  context.terminal.writeOut(
    `${isNew ? 'Created' : 'Updated'} ${folder}. To deploy, run in the repository of your application:\n\n` +
      `  git remote add skep ${url}\n  git push skep main\n`,
  );
}

export function addInit(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('init')
    .description('Create a repository on this node that deploys what is pushed to it');
  command.argument('<name>', 'name of the repository, and of its service or stack');
  addServiceFlags(command);
  command.addHelpText('after', EXAMPLES);
  command.action((name: string, flags: Flags) => init(context, name, flags));
}
