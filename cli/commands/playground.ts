import { DEFAULT_PLAYGROUND, linkNames } from '../../playground/core/names.ts';
import { advertisedAddress, NAT_KINDS, parseRouters } from '../../playground/core/nat.ts';
import {
  attachToHost,
  cutHost,
  cutHostPartly,
  down,
  freezeHost,
  type HostState,
  healHost,
  killHost,
  type PlaygroundState,
  pauseHost,
  playgroundNames,
  resumeHost,
  startHost,
  status,
  stopHost,
  thawHost,
  up,
} from '../../playground/playground.ts';
import type { CutDirection } from '../../playground/wires.ts';
import type { Context } from '../context.ts';
import { byteFlag, countFlag, type Flags, listFlag, textFlag } from '../flag-values.ts';
import { formatList } from '../format/list.ts';
import { type SkepCommand, UsageError } from '../usage.ts';
import { addListOption } from './options.ts';

function nameOf(flags: Flags): string {
  return textFlag(flags, 'name') ?? DEFAULT_PLAYGROUND;
}

function describeRouter({ nat, privateAddress }: HostState): string {
  return nat === undefined ? '' : `${nat}, host ${privateAddress}`;
}

function table(state: PlaygroundState): string {
  const columns = [
    { title: 'HOST', field: 'Host', cell: (host: HostState) => host.host },
    { title: 'ROLE', field: 'Role', cell: (host: HostState) => host.role },
    { title: 'ADDRESS', field: 'Address', cell: (host: HostState) => host.address },
    ...(state.nat === undefined ? [] : [{ title: 'NAT', field: 'Nat', cell: describeRouter }]),
    { title: 'STATE', field: 'State', cell: (host: HostState) => host.faults.join(', ') || host.state },
    { title: 'PID', field: 'Pid', cell: (host: HostState) => String(host.pid ?? '') },
    { title: 'SOCKET', field: 'Socket', cell: (host: HostState) => host.socket ?? '' },
  ];
  return formatList(columns, state.hosts, {}, (host) => host.host);
}

async function bringUp(context: Context, flags: Flags): Promise<void> {
  const { terminal } = context;
  const [managers, workers] = [countFlag(flags, 'managers'), countFlag(flags, 'workers')];
  const dataLimitBytes = byteFlag(flags, 'dataLimit');
  const routers = listFlag(flags, 'nat').flatMap((text) => text.split(','));
  const daemonOptions = listFlag(flags, 'daemonOption');
  const formsSwarm = flags.swarm !== false;
  const state = await up({
    name: nameOf(flags),
    formsSwarm,
    hasDisks: flags.disks === true,
    isOffline: flags.offline === true,
    ...(daemonOptions.length === 0 ? {} : { daemonOptions }),
    ...(routers.length === 0 ? {} : { nat: parseRouters(routers) }),
    ...(managers === undefined ? {} : { managers }),
    ...(workers === undefined ? {} : { workers }),
    ...(dataLimitBytes === undefined ? {} : { dataLimitBytes }),
    onProgress: (sentence) => terminal.writeOut(`${sentence}\n`),
  });
  const option = state.name === DEFAULT_PLAYGROUND ? '' : ` --name ${state.name}`;
  const next = formsSwarm ? 'node ls' : `swarm init --advertise-addr ${advertisedAddress(state, 'h1')}`;
  terminal.writeOut(`\n${table(state)}\nTry: skep playground exec${option} h1 -- skep ${next}\n`);
}

async function list(context: Context, flags: Flags): Promise<void> {
  const names = flags.name === undefined ? await playgroundNames() : [nameOf(flags)];
  const states: PlaygroundState[] = [];
  const leftovers: string[] = [];
  for (const name of names) {
    // An interrupted `up` or `down` leaves directories or groups without a configuration.
    await status(name).then(
      (state) => states.push(state),
      (thrown: unknown) => {
        if (flags.name !== undefined) throw thrown;
        leftovers.push(name);
      },
    );
  }
  const { terminal } = context;
  if (flags.json === true) {
    const entries = states.map((state) => ({ ...state, links: linkNames(state.name).switchName }));
    terminal.writeOut(`${JSON.stringify(entries, undefined, 2)}\n`);
    return;
  }
  for (const state of states) terminal.writeOut(`${state.name}\n${table(state)}`);
  for (const name of leftovers) {
    terminal.writeOut(`${name}: only leftovers; remove them with skep playground down --name ${name}\n`);
  }
  if (names.length === 0) terminal.writeOut('no playground is running\n');
}

async function exec(context: Context, host: string, argv: readonly string[], flags: Flags): Promise<void> {
  // Skip -i and -t after the host, because Docker users write `exec h1 -it -- sh`.
  const words = /^-(?:it?|ti?)$/.test(argv[0] ?? '') ? argv.slice(1) : argv;
  const command = words[0] === '--' ? words.slice(1) : words;
  if (command.length === 0) {
    throw new UsageError('the command is missing', 'skep playground exec HOST -- COMMAND');
  }
  context.exitWith(await attachToHost(nameOf(flags), host, command));
}

const HOST_ACTIONS: readonly (readonly [
  name: string,
  description: string,
  act: (name: string, host: string) => Promise<void>,
])[] = [
  ['stop', 'Power off a host', stopHost],
  ['start', 'Boot a stopped host with its data, or start its killed daemon', startHost],
  ['kill', "Kill a host's daemon until `start`; its containers keep running", killHost],
  ['pause', "Pause a host's daemon", pauseHost],
  ['resume', "Resume a host's daemon", resumeHost],
  ['heal', 'Reconnect a host to the network', healHost],
  ['freeze', "Let all writes to a host's disk hang; needs `up --disks`", freezeHost],
  ['thaw', "Let a host's disk continue", thawHost],
];

function directionOf(flags: Flags): CutDirection {
  if (flags.inbound === flags.outbound) return 'both';
  return flags.inbound === true ? 'inbound' : 'outbound';
}

function cut(host: string, flags: Flags): Promise<void> {
  const direction = directionOf(flags);
  const part = {
    peer: textFlag(flags, 'peer'),
    port: countFlag(flags, 'port'),
    lossPercent: countFlag(flags, 'loss'),
  };
  return Object.values(part).every((value) => value === undefined)
    ? cutHost(nameOf(flags), host, direction)
    : cutHostPartly(nameOf(flags), host, { direction, ...part });
}

export function addPlayground(program: SkepCommand, context: Context): void {
  const playground = program.command('playground').description('Manage local swarms of test hosts');
  const withName = (command: SkepCommand) => command.option('--name <name>', 'Name of the playground');

  const upCommand = withName(playground.command('up').description('Start a playground or its missing hosts'));
  upCommand
    .option('--managers <count>', 'Number of managers (default 1)')
    .option('--workers <count>', 'Number of workers (default 2)')
    .option('--data-limit <bytes>', "Size of each host's disk in memory, such as 64m")
    .option('--disks', 'Give each host a disk image with ext4, which can be frozen')
    .option('--offline', 'Let the hosts reach nothing outside the playground, not even a name server')
    .option('--no-swarm', 'Only start the daemons, for swarm init and swarm join by hand')
    .action((flags: Flags) => bringUp(context, flags));
  addListOption(upCommand, '--nat <host=kind>', `Put a host behind a router: ${NAT_KINDS.join(', ')}`);
  addListOption(
    upCommand,
    '--daemon-option <flag>',
    'Pass a flag to each skepd: --daemon-option=--dashboard=0.0.0.0:8443',
  );

  const listCommand = withName(playground.command('ls').description('List playgrounds and their hosts'));
  listCommand.option('--json', 'Format output as JSON').action((flags: Flags) => list(context, flags));

  const execCommand = withName(playground.command('exec').description('Execute a command on a host'));
  execCommand
    .argument('<host>')
    .argument('[command...]')
    .option('-i, --interactive', 'No effect: input is always forwarded')
    .option('-t, --tty', 'No effect: a terminal is always forwarded')
    .action((host: string, argv: string[], flags: Flags) => exec(context, host, argv, flags));
  execCommand.endFlagsAtOperand();

  for (const [name, description, act] of HOST_ACTIONS) {
    const command = withName(playground.command(name).description(description)).argument('<host>');
    command.action(async (host: string, flags: Flags) => {
      await act(nameOf(flags), host);
      context.terminal.writeOut(`${host}\n`);
    });
  }

  const cutCommand = withName(playground.command('cut').description('Disconnect a host from the network'));
  cutCommand
    .argument('<host>')
    .option('--inbound', 'Drop only inbound traffic')
    .option('--outbound', 'Drop only outbound traffic')
    .option('--peer <host>', 'Drop only the traffic with this host')
    .option('--port <number>', 'Drop only packets to this TCP or UDP port')
    .option('--loss <percent>', 'Drop only this share of the packets')
    .action(async (host: string, flags: Flags) => {
      await cut(host, flags);
      context.terminal.writeOut(`${host}\n`);
    });

  const downCommand = withName(playground.command('down').description('Stop and remove a playground'));
  downCommand.action(async (flags: Flags) => {
    await down(nameOf(flags));
    context.terminal.writeOut(`removed ${nameOf(flags)}\n`);
  });
}
