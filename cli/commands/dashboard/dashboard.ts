import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import type { DashboardUserSummary } from '../../../proto/messages.ts';
import { type Context, isOverTls, type Terminal } from '../../context.ts';
import { booleanFlag, type Flags, textFlag } from '../../flag-values.ts';
import { agoColumn, type Column, type FilterTests, filterRows, formatList } from '../../format/list.ts';
import { fingerprintOf } from '../../remote/fingerprint.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { ADD_USER_TIMEOUT_MS, readNewPassword } from '../access/accounts.ts';
import { actOnEach } from '../each.ts';
import { addListCommand, type ListOptions } from '../options.ts';

async function open(context: Context, flags: Flags): Promise<void> {
  const { terminal } = context;
  const readOnly = booleanFlag(flags, 'readOnly') === true;
  const isLoginPage = isOverTls(context.host());
  if (isLoginPage && readOnly) throw new UsageError('--read-only needs a link, and there are none over TLS');
  const url = await context.localUrl(
    isLoginPage ? '' : (await context.local().openDashboard({ readOnly })).url,
  );
  terminal.writeOut(`${url}\n`);
  if (terminal.outputIsTerminal && hasDesktop(terminal)) await openBrowser(url);
}

async function printRoot(context: Context, flags: Flags): Promise<void> {
  if (booleanFlag(flags, 'rotate') === true) await context.control().rotateDashboardRoot({});
  const { authorityPem } = await context.control().listDashboardUsers({});
  if (authorityPem === '') {
    throw new SkepError('FAILED_PRECONDITION', 'the dashboard has no root certificate yet', {
      help: 'it is created with the first user: skep dashboard user add NAME',
    });
  }
  context.terminal.writeOut(
    booleanFlag(flags, 'fingerprint') === true ? `${fingerprintOf(authorityPem)}\n` : authorityPem,
  );
}

export function addDashboard(program: SkepCommand, context: Context): void {
  const parent = program.command('dashboard').description('Open the cluster dashboard in a browser');
  parent.option('--read-only', 'Make the link read-only').action((flags: Flags) => open(context, flags));
  addDashboardUser(parent, context);
  parent
    .command('ca')
    .description('Print the root certificate of the dashboard in PEM format')
    .option('--fingerprint', 'Print its fingerprint, for SKEP_FINGERPRINT and skep cluster login')
    .option('--rotate', 'Replace it first; browsers and clients that trust the old one need the new one')
    .action((flags: Flags) => printRoot(context, flags));
}

/** The time that a browser gets to start and read the file before the file is removed. */
const BROWSER_START_MS = 5_000;

function hasDesktop({ environment }: Pick<Terminal, 'environment'>): boolean {
  if (process.platform === 'darwin') return environment.SSH_CONNECTION === undefined;
  return (environment.DISPLAY ?? '') !== '' || (environment.WAYLAND_DISPLAY ?? '') !== '';
}

/**
 * Opens a file in the browser. Resolves with false when xdg-open fails, and with true after BROWSER_START_MS. It does
 * not wait for xdg-open to exit, because xdg-open may run as long as the browser.
 */
function openFile(file: string): Promise<boolean> {
  return new Promise((resolve) => {
    const child = spawn(process.platform === 'darwin' ? 'open' : 'xdg-open', [file], {
      stdio: 'ignore',
      detached: true,
    });
    child.unref();
    const timer = setTimeout(() => resolve(true), BROWSER_START_MS);
    const fail = () => {
      clearTimeout(timer);
      resolve(false);
    };
    child.once('error', fail);
    child.once('exit', (code) => {
      if (code !== 0) fail();
    });
  });
}

/**
 * Opens a login link in the user's browser; returns false when there is no browser. The link is passed in a private
 * file, because it logs in whoever opens it first, and all users of a machine can see program arguments.
 */
export async function openBrowser(url: string): Promise<boolean> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-'));
  try {
    const file = join(folder, 'dashboard.html');
    await writeFile(file, `<!doctype html><meta http-equiv="refresh" content="0;url=${url}">\n`, {
      mode: 0o600,
    });
    return await openFile(file);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function userColumns(nowMs: number): readonly Column<DashboardUserSummary>[] {
  return [
    { title: 'NAME', field: 'Name', cell: ({ name }) => name },
    { title: 'ROLE', field: 'Role', cell: ({ role }) => role },
    agoColumn('CREATED', 'CreatedAt', nowMs, ({ createdAtMs }) => createdAtMs),
  ];
}

const userFilters: FilterTests<DashboardUserSummary> = {
  name: ({ name }, value) => name.includes(value),
  role: ({ role }, value) => role === value,
};

async function add(context: Context, name: string, flags: Flags): Promise<void> {
  const role = textFlag(flags, 'role') ?? 'viewer';
  if (role !== 'viewer' && role !== 'operator')
    throw new UsageError(`unknown role "${role}"`, 'use viewer or operator');
  const password = await readNewPassword(context);
  await context.control().addDashboardUser({ name, role, password }, { timeoutMs: ADD_USER_TIMEOUT_MS });
  context.terminal.writeOut(`${name}\n`);
}

async function list(context: Context, options: ListOptions): Promise<void> {
  const { users } = await context.control().listDashboardUsers({});
  const matching = filterRows(users, options.filter ?? [], userFilters);
  const columns = userColumns(context.terminal.nowMs());
  context.terminal.writeOut(formatList(columns, matching, options, ({ name }) => name));
}

function addDashboardUser(program: SkepCommand, context: Context): void {
  const parent = program.command('user').description('Manage dashboard users for skepd --dashboard');
  parent
    .command('add')
    .description('Add a user; the password is entered or read from standard input')
    .argument('<name>')
    .option('--role <role>', 'viewer can read, operator can also make changes (default viewer)')
    .action((name: string, flags: Flags) => add(context, name, flags));

  addListCommand(parent, 'List dashboard users', (options) => list(context, options));

  const removeCommand = parent.command('rm').alias('remove').description('Remove a dashboard user');
  actOnEach(removeCommand.argument('<name...>'), context, (reference) =>
    context.control().removeDashboardUser({ reference }),
  );
}
