import { type Command, CommanderError } from 'commander';
import { describeError, systemCodeOf } from '../lib/errors.ts';
import { clientVersion, hasDaemon } from '../platform/project.ts';
import { UnreachableDaemon } from '../proto/local/local-call.ts';
import { addCalledCommands, type CommandPart } from './command-parts.ts';
import { BUILDER_PARTS } from './commands/builder/builder.ts';
import { CONTAINER_PARTS } from './commands/container/container.ts';
import { IMAGE_PARTS } from './commands/image/image.ts';
import { addNetwork } from './commands/network/network.ts';
import { addService } from './commands/service/service.ts';
import { addStack } from './commands/stack/stack.ts';
import { type Context, createContext, DEFAULT_HOST, type Terminal } from './context.ts';
import { chooseDaemon } from './daemon-choice.ts';
import { processTerminal } from './terminal.ts';
import {
  commandPath,
  FAILURE_EXIT_CODE,
  INTERRUPTED_EXIT_CODE,
  InterruptedError,
  SkepCommand,
  USAGE_EXIT_CODE,
  UsageError,
} from './usage.ts';

function buildProgram(terminal: Terminal, exitWith: (code: number) => void) {
  const program = new SkepCommand('skep');
  const context = createContext(terminal, chooseDaemon(program, terminal), exitWith);
  program
    .description('Skep runs services on a swarm of hosts.')
    .option('-v, --version', 'Print the version')
    .on('option:version', () => {
      terminal.writeOut(`Skep version ${clientVersion()}\n`);
      throw new CommanderError(0, 'commander.version', '');
    })
    .option(
      '-H, --host <address>',
      `Daemon: a unix socket, ssh://USER@HOST or https://HOST:PORT (default SKEP_HOST, or ${DEFAULT_HOST})`,
    )
    .enablePositionalOptions();
  return { program, context };
}

/** Returns the program with all commands loaded, without running any. */
export async function wholeProgram(terminal: Terminal): Promise<SkepCommand> {
  const { program, context } = buildProgram(terminal, () => undefined);
  await addCommands(program, context, []);
  return program;
}

/** Makes every command throw instead of ending the process or printing errors. */
function throwErrors(command: SkepCommand, terminal: Terminal, onRun: (command: SkepCommand) => void): void {
  command.exitOverride();
  command.configureOutput({
    writeOut: (text) => terminal.writeOut(text),
    writeErr: () => undefined,
    getOutHelpWidth: () => terminal.columns(),
  });
  command.hook('preSubcommand', (_, called) => onRun(called as SkepCommand));
  for (const child of command.commands) throwErrors(child as SkepCommand, terminal, onRun);
}

function hintFor(command: SkepCommand): string {
  return `see '${commandPath(command)} --help'`;
}

/** Prints an error in one line and returns the exit code. */
function reportError(thrown: unknown, context: Context, called: SkepCommand): number {
  if (thrown instanceof InterruptedError) return INTERRUPTED_EXIT_CODE;
  const exitCode = printError(thrown, context, called);
  return exitCode === 0 ? 0 : (called.customExitCode(thrown) ?? exitCode);
}

function adviceFor({ cause }: UnreachableDaemon, host: string): string {
  if (systemCodeOf(cause) === 'EACCES') return 'Only root and members of the group skep have access.';
  if (host !== DEFAULT_HOST || hasDaemon()) return 'Is skepd running?';
  return 'This is only the client: choose servers with skep cluster up, skep cluster use, or --host ssh://USER@HOST.';
}

function printError(thrown: unknown, context: Context, called: SkepCommand): number {
  const { terminal } = context;
  if (thrown instanceof CommanderError) {
    if (thrown.exitCode === 0) return 0;
    if (thrown.code === 'commander.help') {
      if (called.parent === null) {
        terminal.writeOut(called.helpInformation());
        return 0;
      }
      terminal.writeError(`Error: ${commandPath(called)} needs a command (${hintFor(called)})\n`);
      return USAGE_EXIT_CODE;
    }
    const message = thrown.message.replace(/^error: /, '').replaceAll(/\s*\n\s*/g, ' ');
    terminal.writeError(`Error: ${message} (${hintFor(called)})\n`);
    return USAGE_EXIT_CODE;
  }
  if (thrown instanceof UsageError) {
    const hint = thrown.help === '' ? ` (${hintFor(called)})` : '';
    terminal.writeError(`Error: ${describeError(thrown)}${hint}\n`);
    return USAGE_EXIT_CODE;
  }
  if (thrown instanceof UnreachableDaemon) {
    const why = adviceFor(thrown, context.host());
    terminal.writeError(`Error: Cannot connect to the Skep daemon at ${context.host()}. ${why}\n`);
    return FAILURE_EXIT_CODE;
  }
  terminal.writeError(`Error: ${describeError(thrown)}\n`);
  return FAILURE_EXIT_CODE;
}

/**
 * Runs a command line, given without the program name. Returns the exit code: 0 success, 1 error, 2 invalid usage, 130
 * interrupted. `run`, `exec` and similar commands return the exit code of the container. Errors are printed in one line
 * to standard error.
 */
export async function runCommandLine(
  argv: readonly string[],
  terminal: Terminal,
  onAction: (command: Command) => void = () => undefined,
): Promise<number> {
  let exitCode = 0;
  const { program, context } = buildProgram(terminal, (code) => {
    exitCode = code;
  });
  await addCommands(program, context, argv);
  arrangeHelp(program);
  program.hook('preAction', (_, command) => onAction(command));
  let called = program;
  throwErrors(program, terminal, (command) => {
    called = command;
  });
  try {
    await program.parseAsync([...argv], { from: 'user' });
    return exitCode;
  } catch (thrown) {
    return reportError(thrown, context, called);
  }
}

/** The commands that change nothing, and whose exit code says nothing beyond their output. */
const SHOWING_COMMANDS =
  `audit config df events explain get history images info inspect logs ls nodes port ps runs search
  services silences snapshots stats status tasks top version whoami`.split(/\s+/);

/** Runs the command line of this process. Called by start.ts. */
export async function main(): Promise<void> {
  let onlyShows = true;
  const terminal = processTerminal(() => onlyShows);
  // Setting exitCode lets pipes drain before the process ends.
  process.exitCode = await runCommandLine(process.argv.slice(2), terminal, (command) => {
    onlyShows = SHOWING_COMMANDS.includes(command.name());
  });
}

export const COMMAND_GROUPS: readonly CommandPart[] = [
  ...CONTAINER_PARTS,
  { names: ['swarm'], load: async () => (await import('./commands/swarm/swarm.ts')).addSwarm },
  { names: ['node'], load: async () => (await import('./commands/node/node.ts')).addNode },
  { names: ['service'], load: async () => addService },
  { names: ['task'], load: async () => (await import('./commands/task/task.ts')).addTask },
  { names: ['stack'], load: async () => addStack },
  { names: ['cluster'], load: async () => (await import('./commands/cluster/cluster.ts')).addCluster },
  { names: ['machine'], load: async () => (await import('./commands/cluster/machine.ts')).addMachine },
  { names: ['deploy'], load: async () => (await import('./commands/deploy/deploy.ts')).addDeployFolder },
  { names: ['git'], load: async () => (await import('./commands/git/git.ts')).addGit },
  { names: ['gitops'], load: async () => (await import('./commands/gitops/gitops.ts')).addGitops },
  {
    names: ['compose'],
    load: async () => (await import('./commands/compose/compose.ts')).addCompose,
  },
  {
    names: ['secret', 'config'],
    load: async () => (await import('./commands/secret/secret.ts')).addSecret,
  },
  {
    names: ['dashboard'],
    load: async () => (await import('./commands/dashboard/dashboard.ts')).addDashboard,
  },
  { names: ['ingress'], load: async () => (await import('./commands/ingress/ingress.ts')).addIngress },
  {
    names: ['certificate'],
    load: async () => (await import('./commands/certificate/certificate.ts')).addCertificate,
  },
  { names: ['context'], load: async () => (await import('./commands/context/context.ts')).addContext },
  { names: ['address'], load: async () => (await import('./commands/address.ts')).addAddress },
  { names: ['migrate'], load: async () => (await import('./migrate/migrate.ts')).addMigrate },
  { names: ['alert'], load: async () => (await import('./commands/alert/alert.ts')).addAlert },
  { names: ['audit'], load: async () => (await import('./commands/audit/audit.ts')).addAudit },
  {
    names: ['user', 'token', 'whoami'],
    load: async () => (await import('./commands/access/accounts.ts')).addAccounts,
  },
  {
    names: ['grant', 'share', 'owner'],
    load: async () => (await import('./commands/access/grants.ts')).addGrants,
  },
  { names: ['sso'], load: async () => (await import('./commands/access/sign-on.ts')).addSignOn },
  { names: ['network'], load: async () => addNetwork },
  ...IMAGE_PARTS,
  ...BUILDER_PARTS,
  { names: ['search'], load: async () => (await import('./commands/registry/search.ts')).addSearch },
  { names: ['login', 'logout'], load: async () => (await import('./commands/registry/login.ts')).addLogin },
  { names: ['volume'], load: async () => (await import('./commands/volume/volume.ts')).addVolume },
  {
    names: ['system', 'info', 'events', 'version'],
    load: async () => (await import('./commands/system/system.ts')).addSystem,
  },
  { names: ['playground'], load: async () => (await import('./commands/playground.ts')).addPlayground },
];

/** The sections of `skep --help`; other commands come last. */
const HELP_SECTIONS: readonly (readonly [title: string, names: readonly string[]])[] = [
  [
    'Common Commands:',
    [
      'service',
      'stack',
      'deploy',
      'git',
      'gitops',
      'node',
      'run',
      'exec',
      'ps',
      'logs',
      'top',
      'build',
      'pull',
      'push',
      'images',
    ],
  ],
  [
    'Swarm Commands:',
    [
      'cluster',
      'machine',
      'migrate',
      'swarm',
      'task',
      'secret',
      'config',
      'ingress',
      'address',
      'certificate',
      'alert',
      'dashboard',
      'context',
    ],
  ],
  ['Access Commands:', ['user', 'token', 'grant', 'share', 'owner', 'sso', 'whoami', 'audit']],
  [
    'Management Commands:',
    ['container', 'image', 'network', 'volume', 'compose', 'builder', 'system', 'playground'],
  ],
];
const OTHER_COMMANDS = 'Commands:';

/** Arranges the help of `skep` in sections, with one line per command and without its arguments. */
function arrangeHelp(program: SkepCommand): void {
  const order = HELP_SECTIONS.flatMap(([, names]) => names);
  const positionOf = (command: Command) =>
    order.includes(command.name()) ? order.indexOf(command.name()) : order.length;
  for (const command of program.commands) {
    const section = HELP_SECTIONS.find(([, names]) => names.includes(command.name()));
    command.helpGroup(section?.[0] ?? OTHER_COMMANDS);
  }
  const arranged = program.commands.toSorted((left, right) => positionOf(left) - positionOf(right));
  (program.commands as Command[]).splice(0, arranged.length, ...arranged);
  program.configureHelp({ subcommandTerm: (command) => [command.name(), ...command.aliases()].join('|') });
}

/** Global flags with a value. */
const VALUE_FLAGS: readonly string[] = ['-H', '--host'];

const VERSION_FLAGS: readonly string[] = ['-v', '--version'];

/** Returns the command line after the global flags. */
function calledWords(argv: readonly string[]): readonly string[] {
  for (let index = 0; index < argv.length; index++) {
    const word = argv[index] ?? '';
    if (VALUE_FLAGS.includes(word)) index++;
    else if (!word.startsWith('-')) return argv.slice(index);
  }
  return [];
}

export async function addCommands(
  program: SkepCommand,
  context: Context,
  argv: readonly string[],
): Promise<void> {
  const words = calledWords(argv);
  if (words.length === 0 && argv.some((word) => VERSION_FLAGS.includes(word))) return;
  await addCalledCommands(COMMAND_GROUPS, program, context, words);
}
