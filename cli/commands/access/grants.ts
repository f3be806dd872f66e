import { allows, describePlace, describeRight, ROLES } from '../../../lib/access/rights.ts';
import type { Grant, Grantee, Share } from '../../../lib/domain/objects.ts';
import type { GrantRequest, ShareRequest } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { agoColumn, type Column, type FilterTests, filterRows, formatList } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { addListCommand, addListOption } from '../options.ts';
import { addPlaceOptions, addTerminalOption, rightsFor } from './rights.ts';

const GRANTEE_HELP = 'a user, or group:NAME, token:NAME or context:NAME';
const SHARE_KINDS: readonly Share['kind'][] = [
  'network',
  'domain',
  'port',
  'image',
  'volume',
  'secret',
  'config',
];

function parseGrantee(text: string): Grantee {
  const [, prefix = 'user', name = ''] = /^(?:([^:]*):)?(.*)$/s.exec(text) ?? [];
  const kind = (['user', 'group', 'token', 'context'] as const).find((known) => known === prefix);
  if (kind === undefined)
    throw new UsageError(`unknown kind "${prefix}" in "${text}"`, `name ${GRANTEE_HELP}`);
  return { kind, name };
}

function formatGrantee({ kind, name }: Grantee): string {
  return kind === 'user' ? name : `${kind}:${name}`;
}

const grantFilters: FilterTests<Grant> = {
  name: ({ grantee }, value) => formatGrantee(grantee).includes(value),
  role: ({ right }, value) => right.role === value,
  stack: ({ right }, value) => right.stack === value,
};

function grantColumns(nowMs: number): readonly Column<Grant>[] {
  return [
    { title: 'NAME', field: 'Name', cell: ({ grantee }) => formatGrantee(grantee) },
    { title: 'ROLE', field: 'Role', cell: ({ right }) => right.role },
    { title: 'FOR', field: 'For', cell: ({ right }) => describePlace(right) },
    { title: 'TERMINAL', field: 'Terminal', cell: ({ right }) => (allows(right, 'terminal') ? 'yes' : 'no') },
    agoColumn('CREATED', 'CreatedAt', nowMs, ({ createdAtMs }) => createdAtMs),
  ];
}

function addGrant(program: SkepCommand, context: Context): void {
  const { terminal } = context;
  const parent = program.command('grant').description('Manage who has which role, for the swarm or a stack');
  const command = (name: string, description: string, act: (request: GrantRequest) => Promise<unknown>) =>
    addPlaceOptions(
      parent
        .command(name)
        .description(description)
        .argument('<who>', GRANTEE_HELP)
        .argument('<role>', ROLES.join(', ')),
    ).action(async (who: string, role: string, flags: Flags) => {
      const grantee = parseGrantee(who);
      for (const right of rightsFor(role, flags)) {
        await act({ grantee, right });
        terminal.writeOut(
          `${formatGrantee(grantee)}: ${name === 'rm' ? 'no longer ' : ''}${describeRight(right)}\n`,
        );
      }
    });
  addTerminalOption(
    command('add', 'Give a role, in place of the one for the same stack, service or swarm', (request) =>
      context.control().addGrant(request),
    ),
  );
  addListCommand(parent, 'List grants', async (options) => {
    const { grants } = await context.control().listGrants({});
    const nameOf = ({ grantee }: Grant) => formatGrantee(grantee);
    const rows = [...filterRows(grants, options.filter ?? [], grantFilters)].sort((left, right) =>
      nameOf(left).localeCompare(nameOf(right), 'en'),
    );
    terminal.writeOut(formatList(grantColumns(terminal.nowMs()), rows, options, nameOf));
  });
  command('rm', 'Take a role away, and end the connections that use it', (request) =>
    context.control().removeGrant(request),
  ).alias('remove');
}

const shareFilters: FilterTests<Share> = {
  name: ({ name }, value) => name.includes(value),
  kind: ({ kind }, value) => kind === value,
  stack: ({ stack }, value) => stack === value,
};

function addShare(program: SkepCommand, context: Context): void {
  const { terminal } = context;
  const parent = program.command('share').description('Manage what deployers may use outside of their stack');
  const command = (word: string, description: string, act: (request: ShareRequest) => Promise<unknown>) => {
    const added = parent.command(word).description(description);
    addListOption(added, '--stack <name>', 'The stack (required)');
    return added
      .argument('<kind>', SHARE_KINDS.join(', '))
      .argument('<name>')
      .action(async (text: string, name: string, flags: Flags) => {
        const kind = SHARE_KINDS.find((known) => known === text);
        if (kind === undefined)
          throw new UsageError(`unknown kind "${text}"`, `use one of ${SHARE_KINDS.join(', ')}`);
        const stacks = listFlag(flags, 'stack');
        if (stacks.length === 0) throw new UsageError('a share needs --stack');
        for (const stack of stacks)
          await act({ kind, name, stack, ...(flags.force === true ? { force: true } : {}) });
        terminal.writeOut(`${name}\n`);
      });
  };
  command('add', 'Let the deployers of a stack use something', (request) =>
    context.control().addShare(request),
  );
  addListCommand(parent, 'List shares', async (options) => {
    const { shares } = await context.control().listShares({});
    const columns: readonly Column<Share>[] = [
      { title: 'KIND', field: 'Kind', cell: ({ kind }) => kind },
      { title: 'NAME', field: 'Name', cell: ({ name }) => name },
      { title: 'STACK', field: 'Stack', cell: ({ stack }) => stack },
      agoColumn('CREATED', 'CreatedAt', terminal.nowMs(), ({ createdAtMs }) => createdAtMs),
    ];
    const rows = filterRows(shares, options.filter ?? [], shareFilters);
    terminal.writeOut(formatList(columns, rows, options, ({ name }) => name));
  });
  command('rm', 'End a share', (request) => context.control().removeShare(request))
    .alias('remove')
    .option('-f, --force', 'End it although services of the stack use it, which keep it');
}

function addOwner(program: SkepCommand, context: Context): void {
  program
    .command('owner')
    .description('Manage to which stack volumes and images belong')
    .command('set')
    .description('Hand over an image, or a volume with its snapshots and backups')
    .argument('<kind>', 'volume, image')
    .argument('<name>')
    .option('--stack <name>', 'Give it to this stack')
    .option('--operators', 'Keep it from all deployers that have no share')
    .option('--everyone', 'Let every deployer use the image')
    .action(async (of: string, name: string, flags: Flags) => {
      if (of !== 'volume' && of !== 'image')
        throw new UsageError(`unknown kind "${of}"`, 'use volume or image');
      const [stack, isCommon] = [textFlag(flags, 'stack'), flags.everyone === true];
      if ([stack, flags.operators, isCommon].filter(Boolean).length !== 1)
        throw new UsageError('an owner needs one of --stack, --operators and --everyone');
      await context.control().setOwner({ of, name, isCommon, ...(stack && { stack }) });
      context.terminal.writeOut(`${name}\n`);
    });
}

export function addGrants(program: SkepCommand, context: Context): void {
  addGrant(program, context);
  addShare(program, context);
  addOwner(program, context);
}
