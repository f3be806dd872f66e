import { swarmRoleOf } from '../../../lib/access/rights.ts';
import { formatAgo, parseLongDurationMs } from '../../../lib/text/units.ts';
import type { CreatedToken, TokenSummary, UserSummary } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import { agoColumn, type Column, type FilterTests, filterRows, formatList } from '../../format/list.ts';
import { fingerprintOf } from '../../remote/fingerprint.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readPasswordInput } from '../../user-file.ts';
import { actOnEach } from '../each.ts';
import { addListCommand } from '../options.ts';
import { addRightOptions, describeExpiry, describeRights, rightsColumn, rightsOfFlags } from './rights.ts';

/** The leader hashes the password, which can be slow on a busy machine. */
export const ADD_USER_TIMEOUT_MS = 60_000;
const DEFAULT_TTL = '90d';

const filters: FilterTests<UserSummary | TokenSummary> = {
  name: ({ name }, value) => name.includes(value),
  role: ({ rights }, value) => rights.some(({ role }) => role === value),
  stack: ({ rights }, value) => rights.some(({ stack }) => stack === value),
};

export async function readNewPassword({ terminal }: Context): Promise<string> {
  if (!terminal.inputIsTerminal) return readPasswordInput(terminal);
  const password = await terminal.readSecret('Password: ');
  if ((await terminal.readSecret('Retype password: ')) !== password)
    throw new UsageError('the passwords do not match', 'try again');
  return password;
}

async function readBothPasswords(context: Context) {
  const { terminal } = context;
  if (terminal.inputIsTerminal)
    return {
      currentPassword: await terminal.readSecret('Current password: '),
      password: await readNewPassword(context),
    };
  const [currentPassword = '', password, ...more] = (await readPasswordInput(terminal)).split(/\r?\n/);
  if (password !== undefined && more.length === 0) return { currentPassword, password };
  throw new UsageError('standard input needs two lines', 'give the current password, and then the new one');
}

async function changePassword(context: Context, name: string): Promise<void> {
  const { rights } = await context.control().whoAmI({});
  const passwords =
    swarmRoleOf(rights) === 'admin'
      ? { password: await readNewPassword(context) }
      : await readBothPasswords(context);
  if (/[\r\n]/.test(passwords.password))
    throw new UsageError('the password has several lines', 'an admin gives only the new one');
  await context.control().updateUser({ name, ...passwords }, { timeoutMs: ADD_USER_TIMEOUT_MS });
  context.terminal.writeOut(`${name}\n`);
}

function addUser(program: SkepCommand, context: Context): void {
  const { terminal } = context;
  const parent = program.command('user').description('Manage the people who sign in with a password');
  const add = parent
    .command('add')
    .description('Add a user; the password is entered or read from standard input')
    .argument('<name>');
  addRightOptions(add, 'default no rights').action(async (name: string, flags: Flags) => {
    const rights = rightsOfFlags(flags);
    const password = await readNewPassword(context);
    await context.control().addUser({ name, password, rights }, { timeoutMs: ADD_USER_TIMEOUT_MS });
    terminal.writeOut(`${name}\n`);
    if (rights.length === 0)
      terminal.writeError(`${name} has no rights yet; for example: skep grant add ${name} viewer\n`);
  });
  parent
    .command('password')
    .description(
      'Change a password, and end the other logins of its user; all but admins give the current one first',
    )
    .argument('<name>')
    .action((name: string) => changePassword(context, name));
  addListCommand(parent, 'List users', async (options) => {
    const { users } = await context.control().listUsers({});
    const columns: readonly Column<UserSummary>[] = [
      { title: 'NAME', field: 'Name', cell: ({ name }) => name },
      rightsColumn(({ rights }) => rights),
      agoColumn('CREATED', 'CreatedAt', terminal.nowMs(), ({ createdAtMs }) => createdAtMs),
    ];
    const rows = filterRows<UserSummary>(users, options.filter ?? [], filters);
    terminal.writeOut(formatList(columns, rows, options, ({ name }) => name));
  });
  const remove = parent
    .command('rm')
    .alias('remove')
    .description('Remove a user, with grants, tokens and sessions');
  actOnEach(remove.argument('<name...>'), context, (reference) =>
    context.control().removeUser({ reference }),
  );
}

/** Reads `90d`, a duration such as `12h`, or `never`. */
function ttlOf(text: string): { readonly ttlMs?: number } {
  if (text === 'never') return {};
  const ttlMs = parseLongDurationMs(text);
  if (ttlMs === undefined) throw new UsageError(`invalid --ttl "${text}"`, 'for example 90d, 12h or never');
  return { ttlMs };
}

function tokenColumns(nowMs: number): readonly Column<TokenSummary>[] {
  return [
    { title: 'NAME', field: 'Name', cell: ({ name }) => name },
    { title: 'OWNER', field: 'Owner', cell: ({ owner = '' }) => owner },
    rightsColumn(({ rights }) => rights),
    agoColumn('CREATED', 'CreatedAt', nowMs, ({ createdAtMs }) => createdAtMs),
    { title: 'EXPIRES', field: 'Expires', cell: ({ expiresAtMs }) => describeExpiry(expiresAtMs, nowMs) },
    {
      title: 'LAST USED',
      field: 'LastUsed',
      cell: ({ lastUsedAtMs }) => (lastUsedAtMs === undefined ? 'never' : formatAgo(lastUsedAtMs, nowMs)),
    },
  ];
}

function printToken({ terminal }: Context, { token, secret, authorityPem }: CreatedToken): void {
  terminal.writeOut(`${secret}\n`);
  const expiry = describeExpiry(token.expiresAtMs, token.createdAtMs);
  terminal.writeError(
    `Token ${token.name} is ${describeRights(token.rights)}, and expires ${expiry}. It is not shown again; clients read it from SKEP_TOKEN.\n`,
  );
  terminal.writeError(
    `If the dashboard has the swarm's own certificate, clients over TLS also need SKEP_FINGERPRINT=${fingerprintOf(authorityPem)}\n`,
  );
}

function addToken(program: SkepCommand, context: Context): void {
  const { terminal } = context;
  const parent = program.command('token').description('Manage the tokens with which machines sign in');
  const create = parent.command('create').description('Create a token, and print it once').argument('<name>');
  addRightOptions(create, 'required')
    .option('--ttl <duration>', `How long it is valid, or never (default ${DEFAULT_TTL})`)
    .action(async (name: string, flags: Flags) => {
      const rights = rightsOfFlags(flags);
      if (rights.length === 0)
        throw new UsageError('a token needs --role', 'for example --role deployer --stack shop');
      const request = { name, rights, ...ttlOf(textFlag(flags, 'ttl') ?? DEFAULT_TTL) };
      printToken(context, await context.control().createToken(request));
    });
  parent
    .command('rotate')
    .description('Replace a token by a new one with the same grants, and print it once')
    .argument('<name>')
    .option(
      '--ttl <duration>',
      'How long it is valid, or never (default as before); only admins can extend it',
    )
    .action(async (name: string, flags: Flags) => {
      const ttl = textFlag(flags, 'ttl');
      const request = { name, isEndless: ttl === 'never', ...(ttl !== undefined && ttlOf(ttl)) };
      printToken(context, await context.control().rotateToken(request));
    });
  addListCommand(parent, 'List tokens', async (options) => {
    const { tokens } = await context.control().listTokens({});
    const rows = filterRows<TokenSummary>(tokens, options.filter ?? [], filters);
    terminal.writeOut(formatList(tokenColumns(terminal.nowMs()), rows, options, ({ name }) => name));
  });
  const remove = parent.command('rm').alias('remove').description('Remove a token, and end its connections');
  actOnEach(remove.argument('<name...>'), context, (reference) =>
    context.control().removeToken({ reference }),
  );
}

export function addAccounts(program: SkepCommand, context: Context): void {
  addUser(program, context);
  addToken(program, context);
  program
    .command('whoami')
    .description('Show who you are for the swarm, and your rights')
    .action(async () => {
      const { kind, name, rights, expiresAtMs } = await context.control().whoAmI({});
      const { terminal } = context;
      const expiry =
        expiresAtMs === undefined ? '' : `; expires ${describeExpiry(expiresAtMs, terminal.nowMs())}`;
      terminal.writeOut(`${`${kind} ${name}`.trim()}: ${describeRights(rights)}${expiry}\n`);
    });
}
