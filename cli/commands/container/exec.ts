import { parseDetachKeys } from '../../../lib/containers/detach-keys.ts';
import { SkepError } from '../../../lib/errors.ts';
import { readEnvironment } from '../../../lib/specification/environment.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { addListOption } from '../options.ts';
import { readInputs } from '../read-inputs.ts';
import { programFailureExitCode, signalExitCode } from './exit-codes.ts';
import { checkInputDevice, runStream } from './stream-session.ts';

export async function execIn(
  context: Context,
  reference: string,
  argv: readonly string[],
  flags: Flags,
): Promise<void> {
  const { terminal } = context;
  const detach = flags.detach === true;
  const tty = flags.tty === true;
  const stdin = flags.interactive === true && !detach;
  const detachKeys = parseDetachKeys(textFlag(flags, 'detachKeys'));
  checkInputDevice(terminal, stdin, tty);
  const inputs = await readInputs(context, flags);
  const env = readEnvironment(listFlag(flags, 'envFile'), listFlag(flags, 'env'), inputs);
  const end = await runStream(terminal, {
    call: (inputs, settings) => context.containers().exec(inputs, settings),
    header: {
      exec: {
        reference,
        argv,
        env,
        workdir: textFlag(flags, 'workdir') ?? '',
        user: textFlag(flags, 'user') ?? '',
        tty,
        stdin,
        privileged: flags.privileged === true,
        detach,
      },
    },
    tty,
    stdin,
    stdout: true,
    stderr: true,
    detachKeys,
  });
  if (end.kind === 'exited') context.exitWith(end.exitCode);
  else if (end.kind === 'interrupted') context.exitWith(signalExitCode(end.signal));
  else if (end.kind === 'detached') terminal.writeError('read escape sequence\n');
  else if (!detach) {
    throw new SkepError('UNAVAILABLE', `lost the connection to ${argv[0]} in ${reference}`);
  }
}

/** Adds the options shared by `exec` of containers and of Compose services. */
export function addProgramOptions(command: SkepCommand): void {
  command
    .option('-u, --user <user>', 'Username or UID (format: name|uid[:group|gid])')
    .option('-w, --workdir <path>', 'Working directory inside the container')
    .option('--privileged', 'Give extended privileges to the command');
}

export function addExec(parent: SkepCommand, context: Context): void {
  const command = parent.command('exec').description('Execute a command in a running container');
  command
    .argument('<container>')
    .argument('<command...>', 'command and its arguments')
    .option('-d, --detach', 'Detached mode: run the command in the background')
    .option('-i, --interactive', 'Keep standard input open even if not attached')
    .option('-t, --tty', 'Allocate a terminal');
  addProgramOptions(command);
  command.option('--detach-keys <keys>', 'Key sequence for detaching (default ctrl-p,ctrl-q)');
  addListOption(command, '-e, --env <KEY=value>', 'Set environment variables');
  addListOption(command, '--env-file <file>', 'Read environment variables from a file');
  command.endFlagsAtOperand().failWith(programFailureExitCode);
  command.action((reference: string, argv: string[], flags: Flags) =>
    execIn(context, reference, argv, flags),
  );
}
