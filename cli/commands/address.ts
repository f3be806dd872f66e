import { setTimeout as sleep } from 'node:timers/promises';
import { SkepError } from '../../lib/errors.ts';
import { shortList } from '../../lib/lists.ts';
import { isSameData } from '../../lib/same-data.ts';
import type { AddressRow } from '../../proto/messages.ts';
import type { Context } from '../context.ts';
import { type Flags, listFlag, textFlag } from '../flag-values.ts';
import { type Column, type FilterTests, filterRows, formatList, isTable } from '../format/list.ts';
import { type SkepCommand, UsageError } from '../usage.ts';
import { readNamedFile, readPasswordInput } from '../user-file.ts';
import { actOnEach } from './each.ts';
import { addListCommand, addListOption } from './options.ts';

const TIMEOUT_MS = 120_000;
const POLL_MS = 250;

const COLUMNS: readonly Column<AddressRow>[] = [
  { title: 'ADDRESS', field: 'Address', cell: ({ address }) => address },
  { title: 'PROVIDER', field: 'Provider', cell: ({ spec }) => spec.provider },
  { title: 'NODE', field: 'Node', cell: ({ nodeNames }) => nodeNames.join(', ') },
  { title: 'STANDBY', field: 'Standby', cell: ({ standbyNames }) => shortList(standbyNames) },
  { title: 'STATE', field: 'State', cell: ({ state }) => state },
  { title: 'REASON', field: 'Reason', cell: ({ reason }) => reason },
];

const SETTINGS: readonly Column<AddressRow>[] = [
  { title: 'CONSTRAINTS', field: 'Constraints', cell: ({ spec }) => spec.constraints.join(', ') },
  { title: 'INTERFACE', field: 'Interface', cell: ({ spec }) => spec.link },
];

const FILTERS: FilterTests<AddressRow> = {
  node: ({ nodeIds, nodeNames }, value) => [...nodeIds, ...nodeNames].includes(value),
  state: ({ state }, value) => state === value,
};

async function untilArrived(context: Context, first: AddressRow): Promise<AddressRow> {
  const { terminal } = context;
  const deadlineMs = terminal.nowMs() + TIMEOUT_MS;
  let row: AddressRow | undefined = first;
  while (row?.state === 'moving' && terminal.nowMs() < deadlineMs) {
    await sleep(POLL_MS);
    row = (await context.control().listAddresses({})).addresses.find(
      ({ address }) => address === first.address,
    );
  }
  if (row === undefined) throw new SkepError('NOT_FOUND', `${first.address} was removed in the meantime`);
  if (row.state === 'ready' || row.state === 'at-risk') return row;
  throw new SkepError('FAILED_PRECONDITION', `${row.address} has not arrived: ${row.reason}`, {
    help: 'the swarm still looks after it; see skep address ls',
  });
}

function printArrival({ terminal }: Context, { address, nodeNames, state, reason }: AddressRow): void {
  terminal.writeOut(`${address} leads to ${shortList(nodeNames)}\n`);
  if (state === 'at-risk') terminal.writeError(`warning: ${reason}\n`);
}

function parseOption(text: string): readonly [string, string] {
  const [, key, value = ''] = /^([\w.-]+)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) throw new UsageError(`invalid --opt "${text}"`, 'use KEY=VALUE');
  return [key, value];
}

async function readCredential({ terminal }: Context, path: string): Promise<string> {
  const readInput = () =>
    terminal.inputIsTerminal ? terminal.readSecret('Token: ') : readPasswordInput(terminal);
  const credential = (await (path === '-' ? readInput() : readNamedFile(path, 'credential file'))).trim();
  if (credential === '') throw new UsageError('the credential is empty');
  return credential;
}

async function add(context: Context, name: string, flags: Flags): Promise<void> {
  const path = textFlag(flags, 'credentialFile');
  const request = {
    name,
    constraints: listFlag(flags, 'constraint'),
    link: textFlag(flags, 'interface') ?? '',
    provider: textFlag(flags, 'provider') ?? '',
    options: Object.fromEntries(listFlag(flags, 'opt').map(parseOption)),
    credential: path === undefined ? '' : await readCredential(context, path),
    force: flags.force === true,
  };
  const row = await context.control().addAddress(request, { timeoutMs: TIMEOUT_MS });
  printArrival(context, await untilArrived(context, row));
  if (!row.address.includes(':')) return;
  const { networks } = await context.control().listNetworks({});
  if (networks.some(({ spec, subnet6 }) => spec.ingress && !subnet6))
    context.terminal.writeError(
      'warning: it serves domains, but published ports need an ingress network with --ipv6\n',
    );
}

async function move(context: Context, name: string, flags: Flags): Promise<void> {
  const ordered = await context.control().moveAddress({ name, toNode: textFlag(flags, 'to') ?? '' });
  const row = await untilArrived(context, ordered);
  if (isSameData(row.nodeIds, ordered.chosenNodeIds)) return printArrival(context, row);
  throw new SkepError(
    'FAILED_PRECONDITION',
    `the node did not take ${name}, which leads to ${shortList(row.nodeNames)}`,
    {
      help: 'see skep address ls, and the log of that node',
    },
  );
}

export function addAddress(program: SkepCommand, context: Context): void {
  const parent = program.command('address').description('Manage addresses that survive the loss of a node');
  const adding = parent
    .command('add')
    .description('Keep an IP address or a domain on nodes that can serve, or replace its settings')
    .argument('<address>')
    .option(
      '--provider <name>',
      'hetzner, digitalocean, cloudflare or your own (default announce it on the LAN)',
    )
    .option('--credential-file <file>', 'File with the token of the provider; - for standard input')
    .option('--interface <name>', 'Network interface (default the one with the subnet of the address)')
    .option('-f, --force', 'Add it although a machine outside the swarm has it');
  addListOption(adding, '--constraint <expression>', 'Only use nodes that satisfy this');
  addListOption(adding, '-o, --opt <key=value>', 'Option of the provider');
  adding.action((name: string, flags: Flags) => add(context, name, flags));
  addListCommand(parent, 'List addresses with their nodes', async (options) => {
    const { addresses } = await context.control().listAddresses({});
    const rows = filterRows(addresses, options.filter ?? [], FILTERS);
    context.terminal.writeOut(
      formatList(
        [...COLUMNS, ...(isTable(options) ? [] : SETTINGS)],
        rows,
        options,
        ({ address }) => address,
      ),
    );
  });
  parent
    .command('move')
    .description('Move an IP address to another node')
    .argument('<address>')
    .option('--to <node>', 'The node (default any other)')
    .action((name: string, flags: Flags) => move(context, name, flags));
  const remove = parent
    .command('rm')
    .alias('remove')
    .description('Take an address off the nodes; a provider keeps its last state')
    .argument('<address...>');
  actOnEach(remove, context, (reference) => context.control().removeAddress({ reference }));
}
